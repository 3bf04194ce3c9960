//! The pages in `docs/`: rules, the servers' errors, and guides.

use cachewright_diagnostic::Rule;
use cachewright_diagnostic::output::table::TextTable;
use regex::{Captures, Regex};

use super::rules::rule_table;
use crate::{LookupError, errors};

/// Embeds Markdown pages from a directory of `docs/`, as a slice of `(name, text)`.
macro_rules! pages {
    ($dir:literal: $($name:literal)*) => {
        &[$(($name, include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs/", $dir, $name, ".md"))),)*]
    };
}
pub(crate) use pages;

/// The name and text of each guide, in the order of reading. The macro includes `docs/NAME.md`; the empty string selects no subdirectory.
const GUIDES: &[(&str, &str)] = pages! { "":
    "tutorial" "basics" "production" "check" "diff" "import" "files" "fleets" "apply" "platforms" "drift" "monitoring" "secrets"
    "tls" "backup" "upgrade" "memcached" "connect" "keyspaces" "templates" "language" "commands" "reboots" "json" "performance"
};

/// Words that people look up, and the sections that cover them.
const ALIASES: &[(&str, &str)] = &[
    ("analyze", "monitoring"),
    ("ansible", "files"),
    ("cluster", "apply#grow-or-shrink-a-cluster"),
    ("defaults", "language#safe-defaults"),
    ("editor", "language#set-up-an-editor"),
    ("eviction", "language#eviction"),
    ("exit-codes", "basics#exit-codes"),
    ("glossary", "basics#glossary"),
    ("install", "tutorial#install"),
    ("libraries", "connect#permissions"),
    ("limits", "check#limits"),
    ("lints", "basics#lints"),
    ("logins", "basics#logins"),
    ("memory", "keyspaces#what-will-fit"),
    ("modules", "language#modules"),
    ("restore", "backup#restore"),
    ("risks", "apply#risks"),
    ("spec", "language"),
    ("topology", "language#hosts-and-topologies"),
    ("vault", "secrets#from-a-vault"),
];

/// Every page starts with its title. An error page continues with an empty line and a summary.
const TITLE_LINE: usize = 0;
const SUMMARY_LINE: usize = 2;

/// Tables of all pages, starting with the manual. `width` is that of the terminal.
pub(crate) fn list(width: Option<usize>) -> String {
    let mut guides = page_table(["TOPIC", "TITLE"], GUIDES, TITLE_LINE);
    for (word, section) in ALIASES {
        guides.row([*word, &format!("see {section}")]);
    }
    let errors = page_table(["ERROR", "MEANING"], errors::PAGES, SUMMARY_LINE).render(width);
    let settings = "For the settings of a server, add `--engine ENGINE` or `--version VERSION`.\n";
    [&guides.render(width), &rule_table().render(width), &errors, settings].join("\n")
}

/// A table with the name of each page, and the text of its line with the index `line`.
fn page_table(header: [&str; 2], pages: &[(&str, &str)], line: usize) -> TextTable {
    let mut table = TextTable::with_header(header);
    for (name, page) in pages {
        table.row([*name, page.lines().nth(line).unwrap_or_default().trim_matches(['#', ' ', '.'])]);
    }
    table
}

/// The name and text of every page.
fn all() -> impl Iterator<Item = (&'static str, &'static str)> {
    Rule::all().map(|rule| (rule.name, rule.page)).chain([GUIDES, errors::PAGES].concat())
}

/// Every topic that [`by_name`] finds without a `#SECTION`.
pub(crate) fn names() -> impl Iterator<Item = &'static str> {
    all().chain(ALIASES.iter().copied()).map(|(name, _)| name)
}

/// The page `NAME`, or the section `NAME#SECTION`, as Markdown.
pub(crate) fn by_name(topic: &str) -> Result<Option<String>, LookupError> {
    let alias = ALIASES.iter().find(|(word, _)| word.eq_ignore_ascii_case(&topic.replace(' ', "-")));
    let topic = alias.map_or(topic, |(_, section)| section);
    let (name, anchor) = match topic.split_once('#') {
        Some((name, anchor)) => (name, Some(anchor)),
        None => (topic, None),
    };
    let Some((name, page)) = all().find(|(known, _)| known.eq_ignore_ascii_case(name)) else {
        return Ok(None);
    };
    let text = match anchor {
        Some(anchor) => section(page, anchor).ok_or_else(|| {
            let headings = lines_with_levels(page).filter(|(_, level)| level.is_some());
            let sections = headings.map(|(heading, _)| to_anchor(heading)).collect();
            LookupError::NoSection { page: name, anchor: anchor.to_owned(), sections }
        })?,
        None => page.to_owned(),
    };
    Ok(Some(links_as_commands(&text, name)))
}

/// The page that explains the last error in a message, a trace or a log, as Markdown. It names those of the others.
pub(crate) fn by_message(message: &str) -> Option<String> {
    let found = errors::find(message);
    let ((name, page), others) = found.split_first()?;
    let mut text = links_as_commands(page, name);
    if !others.is_empty() {
        text.push_str("\n## Also in your text\n\n");
    }
    for (name, page) in others {
        let summary = page.lines().nth(SUMMARY_LINE).unwrap_or_default();
        text.extend(["- `cachewright explain ", name, "`: ", summary, "\n"]);
    }
    Some(text)
}

/// Each line of a page with its heading level, or `None` if it is no heading.
fn lines_with_levels(page: &str) -> impl Iterator<Item = (&str, Option<usize>)> {
    let mut in_code = false;
    page.split_inclusive('\n').map(move |line| {
        in_code ^= line.starts_with("```");
        // In a code block, `#` starts a comment.
        let level = line.len() - line.trim_start_matches('#').len();
        (line, if level > 0 && !in_code { Some(level) } else { None })
    })
}

/// The heading with this anchor and its text, up to the next heading of the same or a higher level.
fn section(page: &str, anchor: &str) -> Option<String> {
    let mut lines = lines_with_levels(page);
    let (heading, level) = lines.find(|(line, level)| level.is_some() && to_anchor(line) == anchor)?;
    let body = lines.take_while(|(_, other)| other.is_none() || *other > level).map(|(line, _)| line);
    Some(std::iter::once(heading).chain(body).collect())
}

/// The anchor of a heading, as GitHub and mdBook derive it.
fn to_anchor(heading: &str) -> String {
    let title = heading.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
    title.replace(|c: char| !c.is_alphanumeric() && c != '-' && c != '_', "")
}

/// Replaces links to other pages with the commands that show them, because a terminal cannot follow links. `current` is
/// the name of the page that `text` is from.
fn links_as_commands(text: &str, current: &str) -> String {
    // Matches `[LABEL](DIR/PAGE.md#ANCHOR)`, and captures the label, the page and the anchor. The last two are optional.
    // `[ -Z^-~\n]` is a line break, or printable ASCII other than square brackets and the backslash.
    let link = Regex::new(r"(?-u)\[([ -Z^-~\n]+)\]\((?:[./a-z]*/)?(?:([\w-]+)\.md)?(#[\w-]+)?\)")
        .expect("tests use it");
    link.replace_all(text, |found: &Captures<'_>| link_as_command(found, current)).into_owned()
}

/// The replacement for one match of the pattern in [`links_as_commands`].
fn link_as_command(link: &Captures<'_>, current: &str) -> String {
    let label = &link[1];
    let page = link.get(2).map(|page| page.as_str());
    let anchor = link.get(3).map(|anchor| anchor.as_str());
    match (page, anchor) {
        (None, None) => link[0].to_owned(),
        (Some("README"), _) => format!("{label} (`cachewright explain`)"),
        _ => format!(
            "{label} (`cachewright explain {}{}`)",
            page.unwrap_or(current),
            anchor.unwrap_or_default()
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_section_ends_at_the_next_one() {
        let text = by_name("import#write-the-spec").unwrap().unwrap();
        assert!(text.starts_with("## Write the spec") && text.contains("\n# redis.conf\n"), "{text}");
        assert!(text.contains("### From running servers") && !text.contains("## Take over"), "{text}");
    }

    #[test]
    fn an_unknown_section_lists_the_known_ones() {
        let error = by_name("drift#logging-in").unwrap_err().to_string();
        assert!(
            error.starts_with("`drift` has no section `logging-in`; it has find-drift, severities, "),
            "{error}"
        );
    }

    #[test]
    fn every_file_is_a_page() {
        for (dir, pages) in [("docs", GUIDES), ("docs/errors", errors::PAGES)] {
            for entry in std::fs::read_dir(format!("{}/../../../{dir}", env!("CARGO_MANIFEST_DIR"))).unwrap()
            {
                let file = entry.unwrap().file_name().into_string().unwrap();
                let Some(name) =
                    file.strip_suffix(".md").filter(|name| !["README", "SUMMARY"].contains(name))
                else {
                    continue;
                };
                let text = pages
                    .iter()
                    .find(|(known, _)| *known == name)
                    .map(|(_, text)| links_as_commands(text, name));
                assert_eq!(
                    by_name(name).unwrap(),
                    Some(text.expect(name)),
                    "another page has the name {name}"
                );
            }
        }
    }
}
