//! Builds the commands for a server.

use cachewright_change::ServerCommand;

use super::error::StepError;
use crate::node::DeclaredNode;

/// One server command, as its binary-safe arguments.
pub(crate) type Words = Vec<Vec<u8>>;

pub(crate) fn words(words: &[&str]) -> Words {
    words.iter().map(|word| word.as_bytes().to_vec()).collect()
}

/// A command with its password filled in. `ACL SETUSER` gets the hash instead, so that the password never reaches the
/// server's slow log.
pub(crate) fn with_password(node: &DeclaredNode<'_>, command: &ServerCommand) -> Result<Words, StepError> {
    let mut words: Words = command.args.iter().map(|arg| arg.as_bytes().to_vec()).collect();
    if let Some(password) = &command.password {
        let value = node.secrets.wanted.get(&password.reference);
        let word = value.and_then(|value| match password.prefix {
            ">" => Some(format!("#{}", value.sha256()).into_bytes()),
            prefix => Some([prefix.as_bytes(), &value.plain()?.0].concat()),
        });
        words.push(word.ok_or_else(|| StepError::MissingSecret(password.reference.to_string()))?);
    }
    Ok(words)
}
