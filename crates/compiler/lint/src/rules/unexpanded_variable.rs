//! Detects a password that is the name of a variable, because nothing replaces it with the variable's value.

use cachewright_diagnostic::Diagnostic;

use crate::runtime::HostedServer;
use crate::{Context, checks, rule};

rule!("unexpanded-variable", group: Security, level: Warning, enabled: ByDefault, needs: Runtime);
checks!(Hosted(check));

fn check(cx: &Context<'_>, server: &HostedServer<'_>) {
    cx.report_all(check_server(cx, server));
}

fn check_server(cx: &Context<'_>, server: &HostedServer<'_>) -> Option<Diagnostic> {
    let (first, others) = server.runtime.start.unexpanded_passwords.split_first()?;
    let title =
        format!("a password of {server} is the name of a variable, not its value: nothing expands it here");
    let help = server.runtime.platform.advice().expand_variable.as_deref()?;
    let diagnostic = cx
        .finding(*first, title)
        .help(help)
        .note("this text is used as the password, and anyone who reads this file knows it");
    Some(others.iter().fold(diagnostic, |diagnostic, other| diagnostic.related(*other, "also not expanded")))
}
