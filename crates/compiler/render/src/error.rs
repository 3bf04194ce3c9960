//! The errors of rendering, and how `check` reports them.

use cachewright_diagnostic::{Diagnostic, Span, builtin};
use cachewright_model::spec::SecretRef;
use cachewright_model::{Deployment, Model, NodeId, SecretDamage};
use cachewright_servers::text::Unrepresentable;

use super::artifact::SecretLocation;

/// Why a file could not be rendered. It never holds a secret's value.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{artifact}: {kind}")]
pub struct RenderError {
    /// The path of the file; `*` means every node, if the error is in something that they share.
    pub artifact: String,
    /// The directory of the deployment or set of sentinels.
    pub deployment: String,
    /// The node, if the error concerns only one.
    pub node: Option<NodeId>,
    pub kind: RenderErrorKind,
}

impl RenderError {
    /// The diagnostic, if the error is in a custom template or artifact.
    pub fn diagnostic(&self) -> Option<&Diagnostic> {
        match &self.kind {
            RenderErrorKind::Custom(diagnostic) => Some(diagnostic),
            _ => None,
        }
    }

    /// The error as a finding of `check`. It points at the setting that it is about, or else at its deployment.
    pub fn to_diagnostic(&self, model: &Model) -> Diagnostic {
        if let Some(diagnostic) = self.diagnostic() {
            return diagnostic.clone().owned_by(&self.deployment);
        }
        let (rule, subject) = match &self.kind {
            RenderErrorKind::Unrepresentable { what, .. } => (builtin::UNREPRESENTABLE, Some(what)),
            RenderErrorKind::LiteralSecret { directive } => (builtin::LITERAL_SECRET, Some(directive)),
            RenderErrorKind::NameConflict { .. }
            | RenderErrorKind::DuplicatePath
            | RenderErrorKind::ParentIsFile { .. }
            | RenderErrorKind::HostDirConflict { .. } => (builtin::DUPLICATE_NAME, None),
            _ => (builtin::UNREPRESENTABLE, None),
        };
        let deployment = model.deployments.iter().find(|deployment| deployment.dir_name() == self.deployment);
        let setting =
            deployment.zip(subject).and_then(|(deployment, name)| self.setting_span(deployment, name));
        // A file of the whole spec belongs to no deployment, so its error points at the first one.
        let name = deployment.or(model.deployments.first()).map(|deployment| deployment.name.span);
        Diagnostic::new(rule, setting.or(name).unwrap_or_default(), format!("cannot render {self}"))
    }

    /// Where the spec sets `name` for the node of this error, or for any node if the error is about all of them.
    fn setting_span(&self, deployment: &Deployment, name: &str) -> Option<Span> {
        let mut nodes =
            deployment.nodes.iter().filter(|node| self.node.as_ref().is_none_or(|id| *id == node.id));
        let setting = nodes.find_map(|node| match name.strip_prefix("sentinel ") {
            Some(name) => node.config.sentinel_directives().find(|setting| setting.name == name),
            None => node.config.setting(name),
        })?;
        setting.origin.span()
    }
}

/// What went wrong in a [`RenderError`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RenderErrorKind {
    /// The file format cannot represent the value of `what`: a directive, user or option.
    #[error("`{what}`{}: {cause}", .secret.as_ref().map_or_default(|name| format!(" (the secret {name})")))]
    Unrepresentable { what: String, secret: Option<SecretRef>, cause: Unrepresentable },
    #[error("the secret {secret} {damage}")]
    DamagedSecret { secret: SecretRef, damage: SecretDamage },
    #[error(
        "the secret {secret} is declared as hashed, but is not a SHA-256 hash: it must have 64 characters, 0 to 9 and a to f"
    )]
    InvalidHash { secret: SecretRef },
    #[error("the secret {secret} for `{location}` is missing or empty")]
    MissingSecret { secret: SecretRef, location: SecretLocation },
    #[error(
        "`{directive}` is a secret, but the spec contains its value; replace the value with a reference, such as `{{ env = \"NAME\" }}`"
    )]
    LiteralSecret { directive: String },
    #[error("`{}` cannot be the name of a file or directory; rename it in the spec", .name.escape_debug())]
    UnsafeName { name: String },
    #[error("`{first}` and `{second}` would get the same name in this file; rename one")]
    NameConflict { first: String, second: String },
    #[error("two rendered files would have this path")]
    DuplicatePath,
    #[error("`{file}` would be both a file and a directory; rename the host or deployment")]
    ParentIsFile { file: String },
    #[error(
        "`{name}` is the name of both a host and a deployment, which cannot share a directory; rename one, or use `--layout deployment`"
    )]
    HostDirConflict { name: String },
    /// An error in a custom template or artifact.
    #[error("{}", .0.title)]
    Custom(Box<Diagnostic>),
    /// An error in a built-in template, which is a bug.
    #[error("the template failed: {message}")]
    Template { message: String },
}

impl RenderErrorKind {
    /// For values that are not secrets.
    pub fn unrepresentable(what: impl Into<String>, cause: Unrepresentable) -> Self {
        RenderErrorKind::Unrepresentable { what: what.into(), secret: None, cause }
    }
}
