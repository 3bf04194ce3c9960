//! The variables that a string of a spec can have, such as `${host}`.

use super::raw::RawNode;

pub(crate) const HOST: &str = "${host}";
pub(crate) const ADDRESS: &str = "${address}";
pub(crate) const PORT: &str = "${port}";
pub(crate) const DEPLOYMENT: &str = "${deployment}";

/// Completes "a spec fills in …".
pub(crate) const ALL: &str = "`${host}`, `${address}`, `${port}` and `${deployment}`";

/// The values of the variables that differ between the nodes of a deployment.
#[derive(Debug, Clone, Copy)]
pub struct NodeVariables<'a> {
    pub host: &'a str,
    pub address: &'a str,
    pub port: u16,
}

impl NodeVariables<'_> {
    pub fn fill(&self, text: &str) -> String {
        text.replace(HOST, self.host).replace(ADDRESS, self.address).replace(PORT, &self.port.to_string())
    }
}

/// A variable in `text` that differs between nodes.
pub(crate) fn node_variable(text: &str) -> Option<&'static str> {
    [HOST, ADDRESS, PORT].into_iter().find(|variable| text.contains(variable))
}

/// The first `${NAME}` in `text` that is no variable.
pub(super) fn unknown_variable(text: &str) -> Option<&str> {
    let starts = text.match_indices("${").map(|(start, _)| &text[start..]);
    let mut placeholders = starts.filter_map(|rest| Some(&rest[..=rest.find('}')?]));
    placeholders.find(|placeholder| ![HOST, ADDRESS, PORT, DEPLOYMENT].contains(placeholder))
}

/// Replaces one variable in all strings of a value.
pub(crate) fn fill_in(node: &mut RawNode, variable: &str, value: &str) {
    node.change_texts(&mut |text| {
        if text.contains(variable) {
            *text = text.replace(variable, value);
        }
    });
}
