//! Builds the `modules` list of a deployment, from `loadmodule` lines and from the modules that its image bundles.
//!
//! A module is *bundled* if the script of an image loads it, without a `loadmodule` line. The facts about images are static, so
//! `std::ptr::eq` tells whether two images are the same.

use cachewright_diagnostic::{Sources, Span};
use cachewright_model::spec::raw::{RawNode, RawTable, RawValue};
use cachewright_model::spec::secrets::is_tuning;
use cachewright_model::{Module, SettingKey};
use cachewright_scan::ExistingServer;
use cachewright_servers::catalog::image::{ImageReference, official_image};
use cachewright_servers::catalog::{Feature, module};
use cachewright_servers::names::LOADMODULE;

use super::instance::ImportedInstance;
use super::tables::text_node;

/// The image that bundles the server's modules, as the input names it. If that name has a variable, returns the image's
/// usual name without a tag.
pub(super) fn module_image(server: &ExistingServer, sources: &Sources) -> Option<String> {
    let facts = server.module_image?;
    let written = sources.mapped(server.runtime.as_ref()?.image.known?.span);
    let written = written.as_str().trim_matches(['"', '\'']);
    let is_same = ImageReference::parse(written).image().is_some_and(|found| std::ptr::eq(found, facts));
    Some(if is_same && !written.contains('$') { written.to_owned() } else { facts.names[0].clone() })
}

impl ImportedInstance<'_> {
    /// The items of `modules`. A module whose arguments may be secret is left out, and `verify` reports that.
    pub(super) fn module_items(&self) -> Vec<RawNode> {
        let key = SettingKey::setting(&self.target, LOADMODULE);
        let (bundled, mut loaded): (Vec<_>, Vec<_>) =
            self.config.known_modules().into_iter().flatten().partition(|(_, module)| module.is_bundled);
        // Keep the order of the `loadmodule` lines, because a module may need one that is loaded before it.
        let lines = self.config.get(&key).value;
        loaded.sort_by_key(|(_, module)| lines.lines().iter().position(|line| line.to_args() == module.line));
        // If one line cannot be an item, all of them stay in `config`.
        let loaded: Option<Vec<RawNode>> =
            loaded.iter().map(|(name, module)| self.module_item(name, module)).collect();
        let mut items = if self.is_withheld(&key) { Vec::new() } else { loaded.unwrap_or_default() };
        items.extend(bundled.iter().filter_map(|(name, module)| self.module_item(name, module)));
        items
    }

    /// The image that the spec must name, because the official one has other modules.
    pub(super) fn image_for_modules(&self) -> Option<&str> {
        let needs_modules = true;
        let official =
            ImageReference::parse(&official_image(self.target.release(), needs_modules)).image()?;
        let is_needed = self.platform.has_containers()
            && self.server.has_modules()
            && !std::ptr::eq(official, self.server.module_image?);
        if is_needed { self.module_image.as_deref() } else { None }
    }

    /// `"NAME"`, `{ name, args }` or `{ path, args }`. `None` if a spec cannot express the module.
    fn module_item(&self, name: &str, module: &Module) -> Option<RawNode> {
        let span = Span::default();
        let text = |word: &[u8]| Some(text_node(str::from_utf8(word).ok()?));
        let is_known = Feature::from_module_name(name).is_some();
        let package_path = module::known(self.target.engine, name)
            .and_then(|known| known.package_path(self.target.versions.first));
        let Some((path, args)) = module.line.split_first() else {
            // Only the module's name is known.
            return is_known.then(|| text_node(name));
        };
        // The name is enough if the spec would find the same module under it: in the image, or in the host's package.
        let needs_path = if self.platform.has_containers() {
            !module.is_bundled || !is_known
        } else if module.is_bundled {
            package_path.is_none()
        } else {
            package_path.map(str::as_bytes) != Some(path.as_slice())
        };
        if needs_path && !is_plain_path(path) {
            return None;
        }
        // A bundled module with a span gets its arguments from a variable. Unlike those of a line, they have not been searched
        // for passwords, so they are only kept if they are all names with numbers or switches.
        let may_have_password = module.is_bundled && module.span.is_some() && !is_tuning(args);
        let args = if may_have_password { &[] } else { args };
        if !needs_path && args.is_empty() {
            return Some(text_node(name));
        }
        let mut table = RawTable::default();
        let (key, value) = if needs_path { ("path", text(path)?) } else { ("name", text_node(name)) };
        table.set(key, value.value, span);
        if !args.is_empty() {
            table.set("args", RawValue::List(args.iter().map(|arg| text(arg)).collect::<Option<_>>()?), span);
        }
        Some(RawNode { value: RawValue::Table(table), span })
    }
}

/// Whether a spec accepts it as a `path`. A relative one depends on where the server starts.
fn is_plain_path(path: &[u8]) -> bool {
    let is_plain = |byte: &u8| byte.is_ascii_alphanumeric() || b"/._-".contains(byte);
    let Some(rest) = path.strip_prefix(b"/") else { return false };
    rest.iter().all(is_plain)
        && !rest.split(|byte| *byte == b'/').any(|part| matches!(part, b"" | b"." | b".."))
}
