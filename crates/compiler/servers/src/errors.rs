//! Lets a message point to the page that explains an error reply. Only `cachewright-explain` embeds the pages, so that an
//! edit of one does not rebuild the other crates.

/// The codes of error replies that have a page of the same name in `docs/errors/`.
pub const EXPLAINED_CODES: [&str; 20] = [
    "ASK",
    "BUSY",
    "CLUSTERDOWN",
    "CROSSSLOT",
    "DENIED",
    "EXECABORT",
    "LOADING",
    "MASTERDOWN",
    "MISCONF",
    "MOVED",
    "NOAUTH",
    "NOGROUP",
    "NOPERM",
    "NOREPLICAS",
    "NOSCRIPT",
    "OOM",
    "READONLY",
    "TRYAGAIN",
    "WRONGPASS",
    "WRONGTYPE",
];

/// The code that an error reply starts with, if it has a page.
pub fn explained_code(reply: &str) -> Option<&'static str> {
    let first_word = reply.split(' ').next()?;
    EXPLAINED_CODES.into_iter().find(|code| *code == first_word)
}

/// A message suffix that points to the error's page.
pub fn explain_hint(name: &str) -> String {
    format!("; see `cachewright explain {name}`")
}
