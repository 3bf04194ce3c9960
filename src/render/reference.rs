//! What there is to read about templates: the part of docs/templates.md that follows from declarations.

use std::fmt::Write as _;

use super::data::{RECORDS, Record};
use super::templates::FILTERS;

/// The reference of filters and data, as Markdown.
pub fn markdown() -> String {
    let mut out =
        String::from("## Filters\n\nBeside minijinja's own:\n\n| filter | makes of a value |\n|---|---|\n");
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

fn section(out: &mut String, record: &Record) {
    let _ = write!(out, "\n### {}\n\n{}\n\n", record.name, record.about.trim());
    out.push_str("| field | holds | |\n|---|---|---|\n");
    for field in record.fields {
        let _ = writeln!(out, "| `{}` | {} | {} |", field.name, (field.kind)(), field.about.trim());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A record that another one holds has its section.
    #[test]
    fn every_link_leads_somewhere() {
        let text = markdown();
        let links = text.split("](#").skip(1).filter_map(|rest| rest.split(')').next());
        for link in links {
            assert!(text.lines().any(|line| line.to_lowercase() == format!("### {link}")), "{link}");
        }
    }
}
