//! Decides which reader a file needs.

use std::path::Path;

use super::ConfigKind;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum InputFormat {
    Compose,
    Kubernetes,
    HelmValues,
    Ansible,
    Dockerfile,
    Systemd,
    /// A server's own file, of any [`ConfigKind`].
    Conf,
}

impl InputFormat {
    /// Returns `None` for a spec.
    pub fn detect(path: &Path, text: &str) -> Option<Self> {
        let has_line = |start: &str| text.lines().any(|line| line.starts_with(start));
        Some(match path.extension().and_then(|extension| extension.to_str()) {
            Some("toml" | "json") => return None,
            _ if has_line("kind:") => InputFormat::Kubernetes,
            _ if has_line("services:") || has_line("include:") => InputFormat::Compose,
            Some("yaml" | "yml") if has_line("- ") => InputFormat::Ansible,
            Some("yaml" | "yml") => InputFormat::HelmValues,
            _ if has_line("ExecStart=") => InputFormat::Systemd,
            _ if has_line("FROM ") => InputFormat::Dockerfile,
            _ => ConfigKind::detect(path, text).map(|_| InputFormat::Conf)?,
        })
    }
}
