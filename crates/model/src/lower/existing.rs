//! Builds the model of one existing server from what it reads at startup. Values go through the same parsers as those
//! of a spec, but nothing is derived: the server has exactly the settings and users that it is given.

use std::collections::BTreeMap;
use std::sync::Arc;

use cachewright_diagnostic::{Diagnostics, Owner, SourceId, Sources, Span, Spanned};
use cachewright_servers::catalog::memcached::OptionValue;
use cachewright_servers::catalog::sentinel::{SentinelRepeat, SentinelScope};
use cachewright_servers::catalog::{Directive, RepeatBehavior, SettingOwner, Target};
use cachewright_servers::text::acl::{AclFile, AclUser, read_conf_user};
use cachewright_servers::text::conf::{Arg, ConfDirective};
use cachewright_servers::value::{SpecValue, takes_list, validate_directive};
use cachewright_servers::{catalog, text};

use super::config::{ConfigContext, ConfigLevel, ConfigScope, MergedConfig};
use super::resolve::resolve;
use super::setting::{ParsedEntry, RawSetting, parse_lines, parse_value};
use super::{memcached, memcached_option, redis, sentinels};
use crate::spec::secrets::may_hold_secret;
use crate::spec::{HostSpec, Platform, SecretRef};
use crate::users::existing_users;
use crate::{
    Deployment, Host, HostId, Model, Monitor, Node, NodeId, NodeKind, Origin, Setting, SettingValue, Topology,
};

/// The name and address of the host. A configuration file does not say where it runs.
const HOST: &str = "server";

/// What one existing server reads at startup.
#[derive(Debug)]
pub struct ServerInput<'a> {
    pub kind: NodeKind,
    pub name: Spanned<String>,
    pub target: Target,
    /// Where the version is stated, or else `start`.
    pub version_span: Span,
    /// An empty span at the start of its configuration, for what is not written anywhere.
    pub start: Span,
    /// The lines of a server or sentinel in the order that it reads them, from all of its files and flags.
    pub lines: Vec<(SourceId, &'a ConfDirective)>,
    pub acl_file: Option<(SourceId, &'a AclFile)>,
    /// The options of memcached, in order.
    pub options: Vec<WrittenOption>,
}

/// One occurrence of a memcached option.
#[derive(Debug, Clone)]
pub struct WrittenOption {
    /// Its long name.
    pub name: Spanned<String>,
    /// `None` for a flag, which then has the span of the name.
    pub value: Spanned<Option<String>>,
}

/// Replaces a password with a reference. It gets the password, the user or directive that has it, and its span. Equal
/// passwords must get equal references.
pub type ReferencePassword<'a> = dyn FnMut(&[u8], &str, Span) -> SecretRef + 'a;

/// Returns a model with one deployment of one node. That of a sentinel also has a deployment for each primary that it
/// monitors, of which only the address is known.
///
/// The caller sets its [`Model::knowledge`] and [`Model::runtime`].
///
/// Reports mistakes in the values that take effect. Lines that are overridden or have the wrong number of arguments are
/// skipped: `cachewright-lint` validates whole files.
pub fn lower_server(
    input: &ServerInput<'_>,
    sources: &Sources,
    reference: &mut ReferencePassword<'_>,
    diagnostics: &mut Diagnostics,
) -> Model {
    let mut deployment = Deployment::new(input.kind, input.name.clone(), input.target, input.version_span);
    let name = input.name.as_str();
    let context = ConfigContext {
        owner: if deployment.is_sentinel() { Owner::Sentinels(name) } else { Owner::Deployment(name) },
        target: &input.target,
        version_span: input.version_span,
        sources,
        scope: if deployment.is_memcached() { ConfigScope::Memcached } else { ConfigScope::Server },
    };
    let mut model = Model::new("existing".to_owned(), input.start);
    let own = Spanned::new(HOST.to_owned(), input.start);
    let mut reader = Reader { input, reference, diagnostics };
    let config = match input.kind {
        NodeKind::Server | NodeKind::Sentinel => reader.directives(context),
        NodeKind::Memcached => reader.options(context),
    };
    let port = match input.kind {
        NodeKind::Server => redis::DEFAULT_PORT,
        NodeKind::Sentinel => sentinels::DEFAULT_PORT,
        NodeKind::Memcached => {
            let written = config.settings.get("port").and_then(|port| port.first_arg()?.parse().ok());
            written.unwrap_or(memcached::DEFAULT_PORT)
        }
    };
    let mut node = add_node(&mut model, own.clone(), own, port);
    let requirepass = config.requirepass();
    deployment.invalid_settings = config.invalid_settings;
    if deployment.is_memcached() {
        deployment.misread_options = config.misread_options.into_keys().collect();
        node.overrides = config.settings;
    } else {
        deployment.shared_settings = Arc::new(config.settings);
    }
    deployment.nodes.push(node);
    match input.kind {
        NodeKind::Server => reader.add_users(&mut deployment, requirepass.as_ref()),
        NodeKind::Sentinel => reader.add_sentinel_lines(&mut deployment, &mut model, context),
        NodeKind::Memcached => {}
    }
    model.deployments.push(deployment);
    model
}

/// Adds a host, and returns a node on it that has its name.
fn add_node(model: &mut Model, name: Spanned<String>, address: Spanned<String>, port: u16) -> Node {
    let (id, host, span) = (NodeId(name.value.clone()), HostId(model.hosts.len()), name.span);
    model.hosts.push(Host { name, address, spec: HostSpec::default(), platform: Platform::default() });
    Node { id, host, span, port, overrides: crate::Settings::default() }
}

/// One line that sets a setting. In `sentinel NAME PRIMARY VALUE`, the name is `NAME`, and the arguments are `VALUE`.
struct Line<'a> {
    source: SourceId,
    /// In lower case.
    name: Spanned<String>,
    args: &'a [Arg],
}

impl<'a> Line<'a> {
    fn new(source: SourceId, name: &Arg, args: &'a [Arg]) -> Self {
        let span = Sources::span(source, name.span.range());
        Line { source, name: Spanned::new(name.to_string_lossy().to_ascii_lowercase(), span), args }
    }

    /// The span of the arguments, or of the name if there are none.
    fn value_span(&self) -> Span {
        let all = self.args.iter().map(|arg| arg.span).reduce(text::ByteRange::to);
        all.map_or(self.name.span, |all| Sources::span(self.source, all.range()))
    }

    fn arg(&self, arg: &Arg) -> Spanned<String> {
        Spanned::new(arg.to_string_lossy().into_owned(), Sources::span(self.source, arg.span.range()))
    }

    /// A line without arguments counts as an empty value, as `save` does.
    fn values(&self) -> Vec<Vec<u8>> {
        if self.args.is_empty() {
            return vec![Vec::new()];
        }
        self.args.iter().map(|arg| arg.value.clone()).collect()
    }

    fn text(&self) -> String {
        self.args.iter().map(Arg::to_string_lossy).collect::<Vec<_>>().join(" ")
    }
}

/// The lines of each setting in order, by name.
type LinesByName<'a> = BTreeMap<String, Vec<Line<'a>>>;

/// The `sentinel` lines about one primary.
#[derive(Default)]
struct PrimaryLines<'a> {
    monitor: Option<Line<'a>>,
    settings: LinesByName<'a>,
}

struct Reader<'a, 'r> {
    input: &'a ServerInput<'a>,
    reference: &'a mut ReferencePassword<'r>,
    diagnostics: &'a mut Diagnostics,
}

impl Reader<'_, '_> {
    /// The directives of redis.conf, without `user` and `sentinel`.
    fn directives(&mut self, context: ConfigContext<'_>) -> MergedConfig {
        let target = context.target;
        let mut by_name = LinesByName::new();
        for (source, line) in &self.input.lines {
            if !line.has_name("user") && !line.has_name("sentinel") {
                let line = Line::new(*source, &line.name, &line.args);
                let name =
                    catalog::directive(target, &line.name).map_or(line.name.as_str(), |known| known.name);
                by_name.entry(name.to_owned()).or_default().push(line);
            }
        }
        let mut config = MergedConfig::default();
        for (name, lines) in &by_name {
            let Some(last) = lines.last() else { continue };
            let directive = catalog::directive(target, name);
            let facts = directive.and_then(|directive| directive.revisions_in(target.versions).last());
            let Some((directive, facts)) = directive.zip(facts) else {
                // A message about a misspelled password directive, or about a word that is no name, could show a password.
                let is_name = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte));
                if is_name && !may_hold_secret(name) {
                    self.add_setting(&mut config, lines, false, context);
                }
                continue;
            };
            if directive.owner == SettingOwner::Server {
                add_role(&mut config, directive, last, target);
            } else if takes_list(facts) || lines.iter().all(|line| line.args.len() == 1) {
                self.add_setting(&mut config, lines, facts.repeat != RepeatBehavior::LastWins, context);
            }
        }
        config
    }

    /// `lines` are all occurrences of one setting. Unless they are `combined`, the last one overrides the others.
    fn add_setting(
        &mut self,
        config: &mut MergedConfig,
        lines: &[Line<'_>],
        combined: bool,
        context: ConfigContext<'_>,
    ) {
        let Some(last) = lines.last() else { return };
        let (overridden, effective) = lines.split_at(if combined { 0 } else { lines.len() - 1 });
        let resolved = match resolve(&last.name, context, self.diagnostics) {
            Ok(resolved) => resolved,
            Err(name) => {
                config.invalid_settings.insert(name);
                return;
            }
        };
        let line_spans: Vec<Span> = effective.iter().map(Line::value_span).collect();
        let texts: Vec<String> = effective.iter().map(Line::text).collect();
        let raw = RawSetting {
            name: &last.name,
            span: last.value_span(),
            line_spans: &line_spans,
            texts: &texts,
            context,
        };
        let parsed = match last.args {
            [password] if resolved.is_secret() && !password.value.is_empty() => {
                let secret = (self.reference)(&password.value, resolved.name(), raw.span);
                Some(ParsedEntry::new(SettingValue::Secret(secret)))
            }
            _ => {
                let values: Vec<_> = effective.iter().map(Line::values).collect();
                parse_lines(&raw, &resolved, &values, self.diagnostics)
            }
        };
        let overridden: Vec<Span> = overridden.iter().map(|line| line.name.span).collect();
        config.add(None, ConfigLevel::Deployment, &raw, &overridden, &resolved, parsed);
    }

    /// The users of the ACL file, then those of `user` lines.
    fn add_users(&mut self, deployment: &mut Deployment, requirepass: Option<&Spanned<SecretRef>>) {
        let mut declared: Vec<(SourceId, AclUser)> = Vec::new();
        if let Some((source, file)) = self.input.acl_file {
            declared.extend(file.users().map(|(_, user)| (source, user.clone())));
        }
        for (source, line) in self.input.lines.iter().filter(|(_, line)| line.has_name("user")) {
            declared.extend(read_conf_user(line).ok().map(|user| (*source, user)));
        }
        // With an ACL file, `requirepass` has no effect.
        let requirepass = if self.input.acl_file.is_some() { None } else { requirepass };
        deployment.users = existing_users(
            deployment,
            &declared,
            requirepass,
            self.input.start,
            self.reference,
            self.diagnostics,
        );
    }

    /// Adds the global `sentinel` directives to `set`, and a deployment for each monitored primary to `model`.
    fn add_sentinel_lines(&mut self, set: &mut Deployment, model: &mut Model, context: ConfigContext<'_>) {
        let input = self.input;
        let (globals, primaries) = group_sentinel_lines(input);
        let in_scope = |scope| ConfigContext { scope: ConfigScope::Sentinel(&input.name, scope), ..context };
        let globals = self.sentinel_settings(&globals, in_scope(SentinelScope::Global));
        set.global_directives = globals.settings;
        set.invalid_settings.extend(globals.invalid_settings);

        for (name, lines) in &primaries {
            let Some(line) = &lines.monitor else { continue };
            let [address, port, quorum] = line.args else { continue };
            let quorum = line.arg(quorum);
            let (Ok(port), Ok(count)) = (port.to_string_lossy().parse(), quorum.parse()) else { continue };
            let context =
                ConfigContext { owner: Owner::Deployment(name), ..in_scope(SentinelScope::Primary) };
            let config = self.sentinel_settings(&lines.settings, context);
            let monitor = Monitor {
                sentinel_set: Spanned::new(input.name.value.clone(), input.start),
                quorum: Spanned::new(count, quorum.span),
                master_name: name.clone(),
                settings: config.settings,
                misread_settings: config.misread_options.into_keys().collect(),
            };
            let name = Spanned::new(name.clone(), input.start);
            let node = add_node(model, name.clone(), line.arg(address), port);
            model.deployments.push(Deployment {
                topology: Topology::Sentinel { primary: 0, monitor },
                nodes: vec![node],
                invalid_settings: config.invalid_settings,
                ..Deployment::new(NodeKind::Server, name, input.target, input.start)
            });
        }
    }

    fn sentinel_settings(&mut self, by_name: &LinesByName<'_>, context: ConfigContext<'_>) -> MergedConfig {
        let target = context.target;
        let mut config = MergedConfig::default();
        for (name, lines) in by_name {
            let directive = catalog::sentinel::directive(target, name);
            let facts = directive.and_then(|directive| directive.revisions_in(target.versions).last());
            let combined = facts.is_some_and(|facts| facts.repeat == SentinelRepeat::Accumulate);
            self.add_setting(&mut config, lines, combined, context);
        }
        config
    }

    fn options(&mut self, context: ConfigContext<'_>) -> MergedConfig {
        let mut by_name: BTreeMap<&str, Vec<&WrittenOption>> = BTreeMap::new();
        for option in &self.input.options {
            let name =
                catalog::memcached::option(&option.name).map_or(option.name.as_str(), |known| known.name);
            by_name.entry(name).or_default().push(option);
        }
        let mut config = MergedConfig::default();
        for occurrences in by_name.values() {
            let Some(last) = occurrences.last() else { continue };
            let resolved = match resolve(&last.name, context, self.diagnostics) {
                Ok(resolved) => resolved,
                Err(name) => {
                    config.invalid_settings.insert(name);
                    continue;
                }
            };
            let known = catalog::memcached::option(&last.name);
            let facts = known.and_then(|option| option.revisions.last());
            let mut texts: Vec<String> =
                occurrences.iter().filter_map(|option| option.value.value.clone()).collect();
            let accumulates = known.is_some_and(|option| option.accumulates);
            if !accumulates {
                texts = last.value.value.iter().cloned().collect();
            }
            let value = match &last.value.value {
                // `-vv`
                None if facts.is_some_and(|facts| facts.value == OptionValue::Counter) => {
                    SpecValue::Integer(i64::try_from(occurrences.len()).unwrap_or(i64::MAX))
                }
                None => SpecValue::Bool(true),
                Some(_) if accumulates => {
                    SpecValue::List(texts.iter().map(|text| SpecValue::Text(text)).collect())
                }
                Some(text) => SpecValue::Text(text),
            };
            let raw = RawSetting {
                name: &last.name,
                span: last.value.span,
                line_spans: &[],
                texts: &texts,
                context,
            };
            let parsed = parse_value(&raw, &resolved, &value, self.diagnostics);
            config.add(None, ConfigLevel::Deployment, &raw, &[], &resolved, parsed);
        }
        memcached_option::report_conflicts(&config, context, self.diagnostics);
        config
    }
}

/// Adds `replicaof`, which a spec cannot set, because servers change it at every failover.
fn add_role(config: &mut MergedConfig, directive: &'static Directive, line: &Line<'_>, target: &Target) {
    let args: Vec<&[u8]> = line.args.iter().map(|arg| arg.value.as_slice()).collect();
    let validation = validate_directive(directive, &args, target);
    let Some(value) = validation.value() else {
        config.invalid_settings.insert(directive.name.to_owned());
        return;
    };
    config.settings.set(Setting {
        name: directive.name.to_owned(),
        directive: Some(directive),
        value: SettingValue::Value(value.clone()),
        // Findings about it are about the address, so they show the whole line.
        origin: Origin::Deployment(Span { end: line.value_span().end, ..line.name.span }),
        value_span: None,
        line_spans: Vec::new(),
        overridden: Vec::new(),
    });
}

/// The global `sentinel` lines, and those of each primary. Leaves out the state that Sentinel writes itself.
fn group_sentinel_lines<'a>(
    input: &ServerInput<'a>,
) -> (LinesByName<'a>, BTreeMap<String, PrimaryLines<'a>>) {
    let target = &input.target;
    let mut globals = LinesByName::new();
    let mut primaries: BTreeMap<String, PrimaryLines<'a>> = BTreeMap::new();
    for (source, line) in input.lines.iter().filter(|(_, line)| line.has_name("sentinel")) {
        let Some((name, args)) = line.args.split_first() else { continue };
        let mut line = Line::new(*source, name, args);
        let known = catalog::sentinel::directive(target, &line.name);
        let mut primary = None;
        // Most directives are about a primary, so an unknown one probably is too.
        if known.is_none_or(|known| known.scope == SentinelScope::Primary)
            && let Some((name, rest)) = args.split_first()
        {
            primary = Some(primaries.entry(name.to_string_lossy().into_owned()).or_default());
            line.args = rest;
        }
        let facts = known.and_then(|known| known.revisions_in(target.versions).last());
        let has_wrong_args =
            facts.is_some_and(|facts| line.args.is_empty() || line.args.len() > facts.args.len());
        if has_wrong_args || known.is_some_and(|known| known.owner == SettingOwner::Server) {
            continue;
        }
        let settings = match primary {
            Some(primary) if line.name.value == "monitor" => {
                primary.monitor = Some(line);
                continue;
            }
            Some(primary) => &mut primary.settings,
            None => &mut globals,
        };
        let name = known.map_or(line.name.as_str(), |known| known.name);
        settings.entry(name.to_owned()).or_default().push(line);
    }
    (globals, primaries)
}
