//! Finds a user in the lines of an ACL file.

/// The rules of a user, from the lines of `ACL LIST` or of an ACL file. `None` if there is no such user.
pub(crate) fn listed_rules<'l>(lines: impl IntoIterator<Item = &'l str>, user: &str) -> Option<&'l str> {
    let start = format!("user {user} ");
    lines.into_iter().find_map(|line| line.strip_prefix(&start))
}
