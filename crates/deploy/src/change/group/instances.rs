//! Matches the servers and sentinels that a sentinel knows with those in the spec.

use cachewright_live::{Instance, SetMember};

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct InstanceMatches<'k> {
    /// The indexes of declared nodes that are not known.
    pub(crate) missing: Vec<usize>,
    /// Known instances that are not declared.
    pub(crate) extra: Vec<&'k Instance>,
    /// Known instances that are declared, each with the index of its node.
    pub(crate) matched: Vec<(&'k Instance, usize)>,
}

/// Matches known instances with declared nodes: exact matches first, then those that only DNS could confirm.
pub(crate) fn match_instances<'k>(known: &'k [Instance], declared: &[&SetMember<'_>]) -> InstanceMatches<'k> {
    let mut result = InstanceMatches {
        missing: (0..declared.len()).collect(),
        extra: known.iter().collect(),
        matched: Vec::new(),
    };
    for is_match in [is_same, may_be_same] {
        let (missing, found) = (&mut result.missing, &mut result.matched);
        result.extra.retain(|instance| {
            let Some(index) = missing.iter().position(|index| is_match(declared[*index], instance)) else {
                return true;
            };
            found.push((*instance, missing.remove(index)));
            false
        });
    }
    result
}

fn is_same(member: &SetMember<'_>, instance: &Instance) -> bool {
    member.has_run_id_of(instance) || member.addresses.contains(&instance.host, instance.port)
}

pub(super) fn may_be_same(member: &SetMember<'_>, instance: &Instance) -> bool {
    member.addresses.may_contain(&instance.host, instance.port)
}

#[cfg(test)]
mod tests {
    use cachewright_live::Observed;
    use cachewright_model::peers::KnownAddresses;

    use super::*;

    fn member(host: &str, port: u16) -> SetMember<'static> {
        let addresses = KnownAddresses { hosts: vec![host.to_owned()], ports: vec![port] };
        SetMember { addresses, ..SetMember::default() }
    }

    fn instance(host: &str) -> Instance {
        Instance { host: host.to_owned(), port: 6379, ..Instance::default() }
    }

    #[test]
    fn certain_matches_come_first() {
        let known = ["10.0.0.2", "10.0.0.1", "10.0.0.9"].map(instance);
        let declared = ["cache-b", "10.0.0.1", "10.0.0.3"].map(|host| member(host, 6379));
        let result = match_instances(&known, &declared.each_ref());
        assert_eq!(result.missing, [2]);
        assert_eq!(result.extra, [&known[2]]);
        assert_eq!(result.matched, [(&known[1], 1), (&known[0], 0)]);
    }

    #[test]
    fn a_server_with_the_same_run_id_matches_at_any_address() {
        let instance = Instance { run_id: Some("ab".to_owned()), ..instance("172.17.0.2") };
        let observed = Observed { run_id: instance.run_id.clone(), ..Observed::default() };
        let same = SetMember { observed: Some(&observed), ..member("10.0.0.1", 7000) };
        assert!(is_same(&same, &instance) && !is_same(&member("10.0.0.1", 7000), &instance));
        assert!(!may_be_same(&member("cache-a", 7000), &instance));
    }
}
