//! The user's own templates and the files rendered from them.

use crate::diagnostic::At;
use crate::spec::{ArtifactEngine, Per, TemplateFolder};

/// The user's own templates, and the additional files rendered from them.
#[derive(Debug, Clone, Default)]
pub struct OwnTemplates {
    /// The templates.
    pub folder: TemplateFolder,
    /// The files, by name.
    pub artifacts: Vec<OwnArtifact>,
    /// Some artifacts are missing because they could not be read, so a template without a use proves nothing.
    pub incomplete: bool,
}

impl OwnTemplates {
    /// Whether there are only built-in templates.
    pub fn is_empty(&self) -> bool {
        self.folder.files.is_empty()
    }
}

/// A file that the spec declares, or one for each node or deployment.
#[derive(Debug, Clone)]
pub struct OwnArtifact {
    /// Its name in the spec.
    pub name: At<String>,
    /// The template; it exists in the folder.
    pub template: At<String>,
    /// What it is rendered for.
    pub per: Per,
    /// Its path below its folder.
    pub path: At<String>,
    /// Its permissions.
    pub mode: u32,
    /// The kinds of servers that it is for; empty means all.
    pub engines: Vec<ArtifactEngine>,
    /// The deployments that it is for; `None` means all.
    pub deployments: Option<Vec<String>>,
}

impl OwnArtifact {
    /// Whether it is for this deployment or set of sentinels.
    pub fn is_for(&self, engine: ArtifactEngine, deployment: &str) -> bool {
        let named = match &self.deployments {
            None => true,
            Some(names) => engine != ArtifactEngine::Sentinel && names.iter().any(|name| name == deployment),
        };
        named && (self.engines.is_empty() || self.engines.contains(&engine))
    }
}
