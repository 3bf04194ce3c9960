//! Matches the servers and sentinels that a sentinel knows with those in the spec.

use cachewright_live::{Instance, ObservedSet, SetMember};
use cachewright_model::peers::Endpoint;

/// The result of [`match_instances`]. An *instance* is a replica or sentinel as a sentinel lists it. Indexes refer to
/// `declared`.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct InstanceMatches<'k> {
    /// The indexes of declared nodes that are not known.
    pub(crate) missing: Vec<usize>,
    /// Known instances that are not declared.
    pub(crate) extra: Vec<&'k Instance>,
    /// Known instances that are declared, each with the index of its node.
    pub(crate) matched: Vec<(&'k Instance, usize)>,
}

/// Matches the instances that a sentinel knows with some members of `set`: exact matches first, then those that only DNS
/// could confirm.
pub(crate) fn match_instances<'k>(
    set: &ObservedSet<'_>,
    sentinel: &Endpoint,
    known: &'k [Instance],
    declared: &[&SetMember<'_>],
) -> InstanceMatches<'k> {
    let mut result = InstanceMatches {
        missing: (0..declared.len()).collect(),
        extra: known.iter().collect(),
        matched: Vec::new(),
    };
    // Two rounds, so that a guess never takes the node of an exact match. Each round retries what is still unmatched.
    for allows_dns in [false, true] {
        for instance in std::mem::take(&mut result.extra) {
            let position = result.missing.iter().position(|&index| match set.known_as(sentinel, instance) {
                Some(member) => member.name == declared[index].name,
                None => allows_dns && declared[index].endpoint.needs_dns_for(&instance.address()),
            });
            match position {
                Some(position) => result.matched.push((instance, result.missing.remove(position))),
                None => result.extra.push(instance),
            }
        }
    }
    result
}

#[cfg(test)]
mod tests {
    use cachewright_live::Observed;
    use cachewright_model::NodeKind;

    use super::*;

    fn member(host: &str, port: u16) -> SetMember<'static> {
        let endpoint = Endpoint::at(NodeKind::Server, host, vec![port]);
        SetMember { name: host.to_owned(), endpoint, observed: None, is_initial_primary: false }
    }

    fn instance(host: &str) -> Instance {
        Instance { host: host.to_owned(), port: 6379, ..Instance::default() }
    }

    fn matches<'k>(known: &'k [Instance], members: Vec<SetMember<'_>>) -> InstanceMatches<'k> {
        let set = ObservedSet::new(members);
        let sentinel = member("10.0.0.7", 26379).endpoint;
        match_instances(&set, &sentinel, known, &set.members().iter().collect::<Vec<_>>())
    }

    #[test]
    fn certain_matches_come_first() {
        // `10.0.0.1` matches exactly. Then the host name `cache-b` takes the first address that is left.
        let known = ["10.0.0.2", "10.0.0.1", "10.0.0.9"].map(instance);
        let result =
            matches(&known, ["cache-b", "10.0.0.1", "10.0.0.3"].map(|host| member(host, 6379)).into());
        assert_eq!(result.missing, [2]);
        assert_eq!(result.extra, [&known[2]]);
        assert_eq!(result.matched, [(&known[1], 1), (&known[0], 0)]);
    }

    #[test]
    fn a_server_with_the_same_run_id_matches_at_any_address() {
        let known = [Instance { run_id: Some("ab".to_owned()), ..instance("172.17.0.2") }];
        let observed = Observed { run_id: known[0].run_id.clone(), ..Observed::default() };
        let same = SetMember { observed: Some(&observed), ..member("10.0.0.1", 7000) };
        assert_eq!(matches(&known, vec![member("cache-a", 7000), same]).matched, [(&known[0], 1)]);
        assert_eq!(matches(&known, vec![member("cache-a", 7000), member("10.0.0.1", 7000)]).matched, []);
    }
}
