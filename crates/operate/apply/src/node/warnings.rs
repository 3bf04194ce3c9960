//! The warnings of `check` about a node. Each install stores them, so that a later run can recognize new ones.

use cachewright_diagnostic::{Diagnostic, Owner};
use cachewright_model::sentinels_dir;

use super::DeclaredNode;
use crate::host::HostFile;

/// In a node's install directory, a line for each warning.
const WARNINGS_FILE: &str = ".warnings";

impl DeclaredNode<'_> {
    pub(crate) fn warnings_file(&self) -> HostFile {
        let path = format!("{}/{WARNINGS_FILE}", self.layout.install_dir);
        HostFile { path, mode: 0o644, bytes: self.warnings.clone().into_bytes() }
    }

    pub(crate) fn is_subject_of(&self, diagnostic: &Diagnostic) -> bool {
        match &diagnostic.owner {
            Some(Owner::Deployment(name)) => *name == self.node.group_dir(),
            Some(Owner::Sentinels(name)) => sentinels_dir(name) == self.node.group_dir(),
            None => true,
        }
    }
}
