//! Detects mistakes in a container's command that the server's settings do not show.

use cachewright_diagnostic::{Diagnostic, Sources, builtin};

use super::{Container, Process};
use crate::server::server_binary;

impl Container {
    /// An error if the first item of the command cannot be the name of a program.
    pub(super) fn diagnose_program(&self) -> Option<Diagnostic> {
        let program = self.own_args().next()?;
        let (problem, help) = if program.starts_with('-') && self.entrypoint.is_some() {
            (
                "an option",
                "this command replaces the image's entrypoint, so put the server's binary first, such as `redis-server`",
            )
        } else {
            server_binary(program.split_once(' ')?.0)?;
            ("a whole command line", "make each word an item of the list")
        };
        let title =
            format!("`{}` does not start: it takes {problem} as the name of a program", self.name.as_str());
        Some(Diagnostic::new(builtin::INVALID_COMMAND, program.span(), title).help(help))
    }

    /// A warning if a script passes `--requirepass "$NAME"`, and the container has no such variable.
    pub(super) fn diagnose_unset_password(&self, server: &Process, sources: &Sources) -> Option<Diagnostic> {
        let option = server.args.iter().rposition(|arg| arg.as_str() == "--requirepass")?;
        // An unset variable expands to an empty text that is located at its name.
        let span = server.args.get(option + 1).filter(|password| password.is_empty())?.span();
        let name = sources.slice(span);
        let text = &sources.get(span.source).text;
        let before = text.get(..span.range().start)?;
        let after = text.get(span.range().end..)?;
        // Only `$NAME` and `${NAME}` count. `${NAME:-}` shows that the password is optional.
        let is_plain = before.ends_with('$') || (before.ends_with("${") && after.starts_with('}'));
        if !is_plain || !name.starts_with(char::is_alphabetic) || server.env.contains(name) {
            return None;
        }
        let title = format!(
            "`{}` runs without a password: its container does not have this variable",
            self.name.as_str()
        );
        let help = "give the password to the clients of the server, and add the variable to the container's environment";
        Some(Diagnostic::new(builtin::UNSET_VARIABLE, span, title).help(help))
    }
}
