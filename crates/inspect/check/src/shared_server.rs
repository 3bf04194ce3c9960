//! Detects two specs that declare a server at the same address and port. The rule is here because `cachewright-lint`
//! sees one spec at a time.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use cachewright_compile::Compiled;
use cachewright_compile::silence::has_ignore_comment;
use cachewright_diagnostic::{Diagnostic, declare_rule};
use cachewright_lint::lint_level;
use cachewright_model::spec::Date;
use cachewright_model::{AnyNode, Model, is_loopback};

declare_rule!(RULE, "shared-server", group: Topology, level: Warning, enabled: ByDefault, needs: Spec, tag: SeveralSpecs);

/// A spec that has a server at some address and port.
struct Claim {
    spec: String,
    file: String,
    layers: Vec<String>,
}

impl Claim {
    /// Whether both describe one fleet, such as for two platforms.
    fn is_variant_of(&self, other: &Claim) -> bool {
        self.spec == other.spec || self.layers.contains(&other.file) || other.layers.contains(&self.file)
    }
}

/// Reports each pair of specs once, in the later one. Either of them can silence the rule.
pub fn check<'c>(specs: impl IntoIterator<Item = &'c mut Compiled>, today: Date) {
    let specs: Vec<&mut Compiled> = specs.into_iter().collect();
    if specs.len() < 2 {
        return;
    }
    let mut claims: BTreeMap<(String, u16), Rc<Claim>> = BTreeMap::new();
    for Compiled { model, sources, diagnostics, .. } in specs {
        let Some(model) = model.as_ref() else { continue };
        let own = Rc::new(Claim {
            spec: model.name.clone(),
            file: sources.get(model.span.source).name.clone(),
            layers: sources.iter().map(|source| source.name.clone()).collect(),
        });
        let mut reported = BTreeSet::new();
        for node in AnyNode::all(model).filter(|node| node.platform().has_hosts()) {
            let address = &model.host(node.host()).address;
            let Some(level) = lint_level(model, today, RULE, node.owner()) else { continue };
            if is_loopback(address)
                || has_ignore_comment(RULE, [address.span, node.deployment.name.span], sources)
            {
                continue;
            }
            for port in node.ports().into_iter().filter(|port| *port != 0) {
                let first =
                    claims.entry((address.to_ascii_lowercase(), port)).or_insert_with(|| Rc::clone(&own));
                if !own.is_variant_of(first) && reported.insert(first.spec.clone()) {
                    diagnostics.push(Diagnostic { level, ..diagnostic(model, &node, port, first) });
                }
            }
        }
    }
}

fn diagnostic(model: &Model, node: &AnyNode<'_>, port: u16, other: &Claim) -> Diagnostic {
    let address = &model.host(node.host()).address;
    let Claim { spec, file, .. } = other;
    let title = format!(
        "the specs `{spec}` and `{}` both have a server on port {port} of {}",
        model.name, address.value
    );
    Diagnostic::new(RULE, address.span, title)
        .label(format!("{file} has this address too"))
        .help("give each spec its own hosts. If they are in separate networks, allow this rule in `[lints]`")
        .owned_by(node.owner())
}

#[cfg(test)]
mod tests {
    use cachewright_lint::example::Example;

    use super::RULE;
    use crate::example_output;

    #[test]
    fn only_two_names_on_one_remote_port_are_reported() {
        let failing = Example::failing(RULE);
        assert!(example_output(&failing).contains(RULE.name));
        assert_eq!(example_output(&Example::passing(RULE)), "");
        for (from, to) in [
            ("shop-staging", "shop"),
            ("10.0.1.11", "127.0.0.1"),
            ("\"shop\"", "\"shop\"\nlints.shared-server = \"allow\""),
            ("\"shop-staging\"", "\"shop-staging\"\nlints.shared-server = \"allow\""),
        ] {
            let mut example = failing.clone();
            example.spec = example.spec.replace(from, to);
            example.layers[0].1 = example.layers[0].1.replace(from, to);
            assert_eq!(example_output(&example), "", "{to}");
        }
    }
}
