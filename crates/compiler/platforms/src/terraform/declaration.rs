//! What decides whether Terraform keeps a resource: its address, its instances, and the arguments that replace it.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};

use cachewright_diagnostic::Spanned;
use cachewright_files::yaml::Yaml;
use cachewright_model::{CacheResource, KeyEffect, OtherKey};

use super::{MOVED, Resource, argument, reference_path};

/// These arguments change what Terraform does, or how a resource is labeled, but not its servers.
const WITHOUT_EFFECT: [&str; 6] = ["depends_on", "description", "lifecycle", "tags", "tags_all", "timeouts"];

/// Sorts the arguments of one type of resource by what a change of them does. A key is the name of an argument.
pub(crate) struct ResourceKeys {
    /// Arguments that the model covers, or that need no comparison.
    pub covered: &'static [&'static str],
    /// Arguments that the provider cannot change in place.
    pub replacing: &'static [&'static str],
    /// Arguments that name the cache. Changing one replaces the cache too.
    pub names: &'static [&'static str],
    /// The only arguments that count in a resource from `terraform show -json`, which also lists many computed
    /// values.
    pub reported: &'static [&'static str],
}

/// `None` if `count` is absent or not a literal.
fn count(resource: &Resource) -> Option<u64> {
    argument(&resource.body["count"]).known().map(|count| count.value)
}

/// False only if the resource has a literal `count = 0`.
pub(crate) fn is_created(resource: &Resource) -> bool {
    count(resource) != Some(0)
}

/// The address of a resource, and a fingerprint of each argument that the model does not cover, so that `diff` sees
/// when one changes.
///
/// `module` has all blocks of the resource's Terraform module, and is searched for `moved` blocks.
pub(crate) fn declaration(resource: &Resource, module: &[Resource], keys: &ResourceKeys) -> CacheResource {
    let mut other_keys = BTreeMap::new();
    for (key, value) in resource.body.entries().iter().filter(|(_, value)| !value.is_null()) {
        let is_empty = value.as_str().is_none_or(str::is_empty) && value.items().is_empty();
        // A plan lists every argument, including computed ones and empty ones that the user never wrote.
        if resource.is_generated && (is_empty || !keys.reported.contains(&key.as_str())) {
            continue;
        }
        let is_name = keys.names.contains(&key.as_str());
        let effect = match key.as_str() {
            // Terraform keeps a single resource when it gets or loses a `count`.
            "count" if count(resource) == Some(1) => continue,
            "count" | "for_each" => KeyEffect::Instances,
            // Another provider configuration can be another account or region.
            "provider" => KeyEffect::NewCache,
            name if is_name || keys.replacing.contains(&name) => KeyEffect::NewCache,
            name if keys.covered.contains(&name) || WITHOUT_EFFECT.contains(&name) => continue,
            _ => KeyEffect::InPlace,
        };
        let mut hasher = DefaultHasher::new();
        hash(value, &mut hasher);
        other_keys.insert(
            key.to_string(),
            OtherKey { fingerprint: Spanned::new(hasher.finish(), key.span()), effect, is_name },
        );
    }
    let address = format!("{}.{}", resource.kind, resource.name.as_str());
    let former_addresses = former_addresses(&address, module);
    let address = Spanned::new(address, resource.name.span());
    CacheResource { address, former_addresses, other_keys, is_generated: resource.is_generated }
}

fn hash(value: &Yaml, hasher: &mut DefaultHasher) {
    (value.as_str(), value.items().len(), value.entries().len()).hash(hasher);
    for item in value.items() {
        hash(item, hasher);
    }
    for (key, field) in value.entries() {
        key.as_str().hash(hasher);
        hash(field, hasher);
    }
}

/// The earlier addresses of a resource, newest first, found by following the `moved` blocks backwards.
fn former_addresses(address: &str, module: &[Resource]) -> Vec<String> {
    let blocks = module.iter().filter(|block| block.kind == MOVED);
    let mut moves: Vec<(&str, &str)> =
        blocks.filter_map(|block| moved_address(block, "from").zip(moved_address(block, "to"))).collect();
    let mut former = Vec::new();
    let mut current = address;
    while let Some(index) = moves.iter().position(|(_, to)| *to == current) {
        (current, _) = moves.swap_remove(index);
        former.push(current.to_owned());
    }
    former
}

/// The `from` or the `to` of a `moved` block, without the key of an instance such as `[0]`.
fn moved_address<'b>(block: &'b Resource, argument: &str) -> Option<&'b str> {
    reference_path(block.body[argument].as_str()?)?.split('[').next()
}
