//! One set of values only takes some branches of a template, and a template only uses some of the values. The rest is
//! *unfollowed*: `diff` names an edit of it as not compared, instead of passing over it.
//!
//! `followed` has the places that have gone into the output. `is_about_server` says that all of a file is for a server.

use std::collections::BTreeSet;

use cachewright_diagnostic::{MappedText, Span};

use crate::glance::mentions_server;
use crate::unsupported::names_server;
use crate::yaml::Yaml;

/// The unfollowed lines of a template that are about a server.
pub(super) fn lines(template: &MappedText, followed: &BTreeSet<Span>, is_about_server: bool) -> Vec<Span> {
    let start = template.span().shrink_to_start();
    let mut followed = followed.range(start..).take_while(|span| span.source == start.source).peekable();
    let mut spans = Vec::new();
    // How far the followed places reach that start before the end of the current line.
    let mut followed_end = 0;
    for line in template.lines().map(str::trim).filter(|line| has_effect(line)) {
        let span = template.slice_ref(line).span();
        while let Some(next) = followed.next_if(|next| next.start < span.end) {
            followed_end = followed_end.max(next.end);
        }
        if (followed_end <= span.start || has_condition(line)) && (is_about_server || names_server(line)) {
            spans.push(span);
        }
    }
    spans
}

/// An edit of a condition may change nothing with these values, but it is made for others.
fn has_condition(line: &str) -> bool {
    let mut tags = line.split('{').skip(1).map(|tag| tag.trim_start_matches(['%', '-', ' ']));
    tags.any(|tag| ["if ", "elif ", "else if "].iter().any(|word| tag.starts_with(word)))
}

/// False for comments, and for the tags that only give a template its structure.
fn has_effect(line: &str) -> bool {
    const STRUCTURE: [&str; 7] = ["end", "else }", "else -", "else %", "define", "/*", "#"];
    let tag = line.strip_prefix('{').map(|tag| tag.trim_start_matches(['{', '%', '-', ' ']));
    let is_structure = tag.is_some_and(|tag| STRUCTURE.iter().any(|word| tag.starts_with(word)));
    !line.is_empty() && !line.starts_with('#') && !is_structure
}

/// The unfollowed scalars at or below `key` that are about a server.
pub(super) fn values(key: &str, value: &Yaml, followed: &BTreeSet<Span>, is_about_server: bool) -> Vec<Span> {
    // As in `redis` and `redisCache`, but not in the variable `REDIS_URL` of a client.
    let is_about_server = is_about_server || (key.starts_with(char::is_lowercase) && mentions_server(key));
    let own = value.text().map(MappedText::span).filter(|span| is_about_server && !followed.contains(span));
    let items = value.items().iter().map(|item| ("", item));
    let entries = value.entries().iter().map(|(key, entry)| (key.as_str(), entry));
    let below = items.chain(entries).flat_map(|(key, value)| values(key, value, followed, is_about_server));
    below.chain(own).collect()
}
