//! Records the connection options that the user typed, so that the commands that a run suggests can repeat them.

use std::marker::PhantomData;

use clap::parser::ValueSource;
use clap::{ArgMatches, Args, Command, FromArgMatches};

/// The options of `A` that are on the command line.
///
/// This is flattened into `A` only to see the matches, and adds no option itself. It must be the first field, because
/// each of the others takes its value out of the matches.
#[derive(Debug, Clone, Default)]
pub(super) struct GivenOptions<A> {
    /// Such as `--ssh-config=FILE`. Not quoted.
    pub(super) words: Vec<String>,
    arguments: PhantomData<A>,
}

impl<A: Args> FromArgMatches for GivenOptions<A> {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let mut words = Vec::new();
        for option in A::augment_args(Command::default()).get_arguments() {
            let Some(name) = option.get_long() else { continue };
            let id = option.get_id().as_str();
            if matches.value_source(id) != Some(ValueSource::CommandLine) {
                continue;
            }
            if option.get_action().takes_values() {
                let values = matches.get_raw(id).into_iter().flatten();
                words.extend(values.map(|value| format!("--{name}={}", value.display())));
            } else {
                words.push(format!("--{name}"));
            }
        }
        Ok(GivenOptions { words, arguments: PhantomData })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

impl<A: Args> Args for GivenOptions<A> {
    fn augment_args(command: Command) -> Command {
        command
    }

    fn augment_args_for_update(command: Command) -> Command {
        command
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::apply::HostArgs;

    #[test]
    fn only_given_options_are_repeated() {
        let line = "x --via a:1=b:2 --via=@tunnels --insecure --ssh-config config --without a,b";
        let matches = HostArgs::augment_args(Command::default()).get_matches_from(line.split(' '));
        assert_eq!(
            GivenOptions::<HostArgs>::from_arg_matches(&matches).unwrap().words.join(" "),
            "--without=a --without=b --insecure --via=a:1=b:2 --via=@tunnels --ssh-config=config"
        );
    }
}
