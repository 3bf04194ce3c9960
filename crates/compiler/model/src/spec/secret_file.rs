//! The path of a file that contains a secret.

use cachewright_diagnostic::{Diagnostic, builtin};

use super::decode::{Decode, Decoder, report_invalid, report_wrong_type};
use super::raw::{RawNode, RawValue};
use super::shape::{DescribeSyntax, Scalar, ScalarSyntax, Shape};

/// The absolute path of a file that contains a secret. A relative path would depend on the working directory, and only
/// shells expand `~`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SecretFile(pub String);

impl Decode for SecretFile {
    const EXPECTED: &'static str = "an absolute path such as \"/run/secrets/sessions\"";

    fn decode(node: &RawNode, decoder: &mut Decoder<'_>) -> Option<Self> {
        let RawValue::Text(text) = &node.value else {
            return report_wrong_type(node, Self::EXPECTED, decoder);
        };
        if text.starts_with('/') && text.contains(char::is_control) {
            return report_invalid(
                node.span,
                "the path of a secret file has a control character",
                "remove it",
                decoder,
            );
        }
        if text.len() > 1 && text.starts_with('/') {
            return Some(SecretFile(text.clone()));
        }
        let title = "the path of a secret file must be absolute";
        let help = "write its path on the hosts, such as `/run/secrets/sessions`";
        if looks_like_a_path(text) {
            return report_invalid(node.span, title, help, decoder);
        }
        // Do not show it: it may be the password itself.
        decoder.diagnostics.push(
            Diagnostic::new(builtin::LITERAL_SECRET, node.span, title)
                .help(help)
                .note("if it is the secret itself, change the password: it is no longer secret"),
        );
        None
    }
}

impl DescribeSyntax for SecretFile {
    fn shape() -> Shape {
        const FILE: &Scalar = &Scalar {
            name: "file of a secret",
            doc: "An absolute path on the hosts: `/run/secrets/sessions`.",
            forms: &[ScalarSyntax::Text(Some("^/."))],
        };
        Shape::Scalar(FILE)
    }
}

/// Whether a text was meant as a path: `pw.txt`, `~/pw`, `../pw`.
pub(super) fn looks_like_a_path(text: &str) -> bool {
    let has_extension = text.rsplit_once('.').is_some_and(|(name, extension)| {
        !name.is_empty()
            && (1..=4).contains(&extension.len())
            && extension.bytes().all(|b| b.is_ascii_lowercase())
    });
    has_extension
        || text.is_empty()
        || text == "/"
        || ["~/", "./", "../"].iter().any(|start| text.starts_with(start))
}

#[cfg(test)]
mod tests {
    use super::looks_like_a_path;

    #[test]
    fn passwords_do_not_look_like_paths() {
        for path in ["pw.txt", "secrets/pw.env", "~/pw", "../pw", "./a b", ""] {
            assert!(looks_like_a_path(path), "{path}");
        }
        for other in ["hunter2", "a/b+c==", "pass.W0rd", "~hunter2", ".x"] {
            assert!(!looks_like_a_path(other), "{other}");
        }
    }
}
