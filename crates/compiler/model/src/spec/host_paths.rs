//! Paths on hosts, limited to what every rendered file can contain.

use cachewright_diagnostic::{Diagnostic, Spanned, builtin};

use super::decode::{Decode, Decoder, report_invalid, report_wrong_type};
use super::names::is_plain_path;
use super::raw::{RawNode, RawValue};
use super::shape::{DescribeSyntax, Scalar, ScalarSyntax, Shape};

/// An absolute path on a host that needs no quotes in any rendered file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HostPath(pub String);

impl HostPath {
    pub(super) fn is_valid(text: &str) -> bool {
        is_plain_path(text) && !text.split('/').any(|part| part == "..")
    }
}

impl Decode for HostPath {
    const EXPECTED: &'static str = "an absolute path such as \"/opt/redis/bin/redis-server\"";

    fn decode(node: &RawNode, decoder: &mut Decoder<'_>) -> Option<Self> {
        let RawValue::Text(text) = &node.value else {
            return report_wrong_type(node, Self::EXPECTED, decoder);
        };
        if HostPath::is_valid(text) {
            return Some(HostPath(text.clone()));
        }
        let title =
            format!("`{}` is not a plain absolute path, which the rendered files need", text.escape_debug());
        let help = "write an absolute path of letters, digits and `-_.+@:/`, without `..`";
        report_invalid(node.span, title, help, decoder)
    }
}

/// A server's data directory. It must not be a system directory, because it is given to the server's user with mode
/// 0700. Only plain files allow a relative one, which `cachewright-platforms` checks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DataDir(pub String);

/// Not allowed as data directories, although their subdirectories are.
const SYSTEM_DIRS: [&str; 19] = [
    "/", "/bin", "/boot", "/dev", "/etc", "/home", "/lib", "/lib64", "/proc", "/root", "/run", "/sbin",
    "/sys", "/tmp", "/usr", "/var", "/var/lib", "/var/log", "/var/tmp",
];

impl DataDir {
    /// The error for a path that cannot be a data directory.
    pub(crate) fn check(path: Spanned<&str>) -> Option<Diagnostic> {
        let reason = DataDir::rejection_reason(&path)?;
        let title = format!("`{}` cannot be a data directory: it is {reason}", path.escape_debug());
        let help =
            "write the absolute path of a directory that only this server uses, such as \"/srv/redis\"";
        Some(Diagnostic::new(builtin::INVALID_FIELD, path.span, title).help(help))
    }

    fn rejection_reason(text: &str) -> Option<&'static str> {
        let parts: Vec<&str> = text.split('/').filter(|part| !matches!(*part, "" | ".")).collect();
        if text.is_empty() || text.starts_with('~') {
            return Some("not a path that a server can open");
        }
        if parts.contains(&"..") {
            return Some("a path with `..`");
        }
        let is_system_dir =
            text.starts_with('/') && SYSTEM_DIRS.contains(&format!("/{}", parts.join("/")).as_str());
        is_system_dir.then_some("a system directory")
    }
}

impl Decode for DataDir {
    const EXPECTED: &'static str = "an absolute path such as \"/srv/redis\"";

    fn decode(node: &RawNode, decoder: &mut Decoder<'_>) -> Option<Self> {
        let RawValue::Text(text) = &node.value else {
            return report_wrong_type(node, Self::EXPECTED, decoder);
        };
        let Some(error) = DataDir::check(Spanned::new(text, node.span)) else {
            return Some(DataDir(text.clone()));
        };
        decoder.diagnostics.push(error);
        None
    }
}

impl DescribeSyntax for DataDir {
    fn shape() -> Shape {
        const DIR: &Scalar = &Scalar {
            name: "data directory",
            doc: "A path without `..` to a directory that only this server uses, not `/`, `/etc`, `/var` or another system directory. It must be absolute, except in plain files.",
            forms: &[ScalarSyntax::Text(Some("^(/.*[^/.]|[^/~])"))],
        };
        Shape::Scalar(DIR)
    }
}

impl DescribeSyntax for HostPath {
    fn shape() -> Shape {
        const PATH: &Scalar = &Scalar {
            name: "path on hosts",
            doc: "An absolute path of letters, digits and `-_.+@:/`, without `..`.",
            forms: &[ScalarSyntax::Text(Some(r"^/([A-Za-z0-9_.+@:/-]|\$\{deployment\})+$"))],
        };
        Shape::Scalar(PATH)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn data_dirs_are_not_system_dirs() {
        for good in
            ["data", "/srv/redis", "/data", "/srv", "/srv/redis data/50%", "/var/lib/redis", "/etc/..a"]
        {
            assert_eq!(DataDir::rejection_reason(good), None, "{good}");
        }
        for bad in ["", "/", "//", "/./", "/etc/", "/usr/.", "/var", "/home", "/tmp", "/srv/../etc"] {
            assert!(DataDir::rejection_reason(bad).is_some(), "{bad}");
        }
    }

    #[test]
    fn host_paths_are_absolute_and_need_no_quoting() {
        for good in ["/usr/bin/redis-server", "/opt/redis-7.2.6/bin/redis-server", "/etc/cachewright/..a"] {
            assert!(HostPath::is_valid(good), "{good}");
        }
        for bad in ["", "redis-server", "/", "/usr/../bin/x", "/a b", "/a$b", "/a%b", "/a\n", "/ä"] {
            assert!(!HostPath::is_valid(bad), "{bad}");
        }
    }
}
