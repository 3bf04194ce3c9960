//! Error replies of Redis and Valkey. Each has a page in `docs/errors/`.

macro_rules! pages {
    ($($name:literal)*) => { &[$(($name, include_str!(concat!("../../docs/errors/", $name, ".md"))),)*] };
}

/// The name and the page of each error.
pub(crate) const PAGES: &[(&str, &str)] = pages! {
    "ASK" "BUSY" "CLUSTERDOWN" "CROSSSLOT" "LOADING" "MASTERDOWN" "MISCONF" "MOVED" "NOAUTH" "NOPERM" "NOREPLICAS"
    "OOM" "READONLY" "TRYAGAIN" "WRONGPASS" "max-clients"
};

/// Returns the name and page of an error. `text` is either its name or a server or log message that contains it.
pub(crate) fn find(text: &str) -> Option<(&'static str, &'static str)> {
    let text = if text.contains("max number of clients") { "max-clients" } else { text };
    let has = |name: &str| text.split(|c: char| !c.is_ascii_alphabetic()).any(|word| word == name);
    PAGES.iter().copied().find(|(name, _)| text.eq_ignore_ascii_case(name) || has(name))
}

/// A message suffix that points to the error's page.
pub(crate) fn explain_hint(name: &str) -> String {
    format!("; see `cachewright explain {name}`")
}

#[cfg(test)]
mod tests {
    #[test]
    fn errors_are_found_by_name_or_message() {
        let name = |text| super::find(text).map(|(name, _)| name);
        assert_eq!(name("oom"), Some("OOM"));
        assert_eq!(name("(error) MOVED 3999 10.0.0.1:6381"), Some("MOVED"));
        assert_eq!(name("ERR max number of clients reached"), Some("max-clients"));
        assert_eq!(name("BUSYKEY Target key name already exists"), None);
    }
}
