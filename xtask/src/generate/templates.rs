//! Generates the reference part of docs/templates.md.

use std::fmt::Write as _;

use cachewright_render::{FILTERS, RECORDS, RecordDoc};

/// The reference of filters and data, as Markdown.
pub(super) fn markdown() -> String {
    let mut out = String::from(
        "## Filters\n\nIn addition to the filters of minijinja:\n\n| filter | result |\n|---|---|\n",
    );
    for filter in FILTERS {
        // Writing to a String cannot fail.
        let _ = writeln!(out, "| `{}` | {} |", filter.name, filter.about);
    }
    out.push_str("\n## What templates see\n");
    for record in RECORDS {
        section(&mut out, record);
    }
    out
}

fn section(out: &mut String, record: &RecordDoc) {
    let _ = write!(out, "\n### {}\n\n{}\n\n", record.name, record.about.trim());
    out.push_str("| field | type | description |\n|---|---|---|\n");
    for field in record.fields {
        let _ = writeln!(out, "| `{}` | {} | {} |", field.name, (field.kind)(), field.about.trim());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_linked_record_has_a_section() {
        let text = markdown();
        let links = text.split("](#").skip(1).filter_map(|rest| rest.split(')').next());
        for link in links {
            assert!(text.lines().any(|line| line.to_lowercase() == format!("### {link}")), "{link}");
        }
    }
}
