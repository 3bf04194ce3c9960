//! The name by which other runs recognize this one, in its connections and in the files that it saves.

/// The prefix of the `CLIENT SETNAME` of every run.
pub(crate) const CLIENT_NAME: &str = "cachewright-apply:";

/// The `CLIENT SETNAME` of this run, such as `cachewright-apply:4242@laptop`.
pub(crate) fn client_name() -> String {
    let machine =
        rustix::system::uname().nodename().to_string_lossy().replace(|c: char| !c.is_ascii_graphic(), "-");
    format!("{CLIENT_NAME}{}@{machine}", std::process::id())
}
