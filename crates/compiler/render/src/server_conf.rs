//! Renders redis.conf and valkey.conf. sentinel.conf uses the same code for its server directives.

use cachewright_diagnostic::escape::comment_text;
use cachewright_model::spec::SecretRef;
use cachewright_model::{Deployment, Model, Node, Origin, Secret, Setting, Settings};
use cachewright_servers::catalog::{DirectiveGroup, Engine, SettingOwner, Target, Version};
use cachewright_servers::names::{REPLICAOF, REQUIREPASS};
use cachewright_servers::text::Unrepresentable;
use cachewright_servers::text::conf::survives_unescaped;
use cachewright_servers::text::sentinel::survives_rewrite;
use cachewright_servers::value::Value;
use serde::Serialize;

use super::artifact::{GROUP_READABLE_MODE, InstallPolicy, SecretLocation, SecretSlot};
use super::block::{ConfBlock, ConfSection, push_comment, push_line};
use super::error::RenderErrorKind;
use super::incomplete::{placeholder, start_guard};
use super::renderer::{FileLocation, Renderer};
use super::secret::SecretResolver;
use super::{start_script, users_acl};

/// The context of `redis.conf.j2`.
#[derive(Debug, Clone, Serialize)]
struct ServerConf<'a> {
    spec: &'a str,
    deployment: &'a str,
    node: &'a str,
    file: &'a str,
    /// The directives, in sections, newline-terminated.
    directives: &'a str,
    is_plain: bool,
    start_guard: Option<&'static str>,
    lacks_secrets: bool,
}

/// Adds the configuration file of every node of a deployment.
pub(super) fn emit<'a>(renderer: &mut Renderer<'a>, deployment: &'a Deployment) {
    let engine = deployment.target.engine;
    let file = conf_file_name(engine);
    let dir = deployment.name.value.as_str();
    let options = WriteOptions::new(renderer, deployment);
    let (shared, errors) = shared_block(deployment, options);
    for error in errors {
        renderer.add_error_for_all_nodes(FileLocation { dir, node: None, file }, error);
    }
    let spec = comment_text(&renderer.model.name);
    let name = comment_text(dir);
    let admin = deployment.admin();
    renderer.add_each(&start_script::nodes_with_peers(deployment), |renderer, (node, peers)| {
        let location = FileLocation { dir, node: Some(&node.id), file };
        let (mut overrides, mut errors) = own_block(node, options);
        if options.is_plain {
            errors.extend(add_first_role(&mut overrides, renderer.model, deployment, node).err());
        }
        for error in errors {
            renderer.add_error(location, error);
        }
        let (directives, secrets) = shared.render_with(&overrides);
        if !options.is_plain {
            start_script::emit(renderer, deployment, node, peers, admin, &secrets);
        }
        let data = ServerConf {
            spec: &spec,
            deployment: &name,
            node: &comment_text(&node.id.0),
            file,
            directives: &directives,
            is_plain: options.is_plain,
            start_guard: start_guard(deployment, &secrets),
            lacks_secrets: secrets.iter().any(|slot| !slot.filled),
        };
        match renderer.templates.render("redis.conf.j2", data) {
            Ok(text) => {
                renderer.add(
                    location,
                    install_policy(deployment),
                    GROUP_READABLE_MODE,
                    text.into_bytes(),
                    secrets,
                );
            }
            Err(error) => renderer.add_error(location, error),
        }
    });
}

/// Adds `replicaof`, if the node starts as a replica and no sentinels can tell it so.
fn add_first_role(
    block: &mut ConfBlock<'_>,
    model: &Model,
    deployment: &Deployment,
    node: &Node,
) -> Result<(), RenderErrorKind> {
    let mut text = String::new();
    if deployment.is_monitored() {
        // After a failover, a file with the first role would make the primary drop its data for that of a replica.
        push_comment(
            &mut text,
            "No role: bootstrap.sh makes this server a replica, unless it is the primary.",
        );
    } else {
        let Some(primary) = deployment.initial_upstream(model, node) else { return Ok(()) };
        let address = [primary.host, primary.port.to_string()];
        let comment = if deployment.replica_of.is_some() {
            "Install this file with keep-roles.sh. After the cut-over, this line would replace the keys with the old ones."
        } else {
            "The role at the first start. A failover changes it, so install this file with keep-roles.sh."
        };
        push_comment(&mut text, comment);
        push_line(&mut text, REPLICAOF, &address).map_err(|cause| unrepresentable(REPLICAOF, None, cause))?;
    }
    block.add(ConfSection::Known(DirectiveGroup::Replication), REPLICAOF, text, Vec::new());
    Ok(())
}

pub(super) fn install_policy(deployment: &Deployment) -> InstallPolicy {
    if !deployment.platform.has_plain_files() {
        InstallPolicy::Merge
    } else if deployment.has_roles_in_files() {
        // A failover saves the roles in these files.
        InstallPolicy::Seed
    } else {
        InstallPolicy::Replace
    }
}

/// The name of a server's configuration file.
pub fn conf_file_name(engine: Engine) -> &'static str {
    if engine == Engine::Valkey { "valkey.conf" } else { "redis.conf" }
}

/// What is needed to write the secrets in a configuration file.
#[derive(Clone, Copy)]
pub(super) struct WriteOptions<'a> {
    pub(super) resolver: SecretResolver<'a>,
    rewrite_quoting: RewriteQuoting,
    /// Whether the server runs on this very file, without start.sh.
    pub(super) is_plain: bool,
}

impl<'a> WriteOptions<'a> {
    pub(super) fn new(renderer: &Renderer<'a>, deployment: &Deployment) -> Self {
        WriteOptions {
            resolver: renderer.secret_resolver,
            rewrite_quoting: RewriteQuoting::for_target(&deployment.target),
            is_plain: deployment.platform.has_plain_files(),
        }
    }

    /// Appends what stands for a line whose secret is not rendered. `words` are those before the secret.
    pub(super) fn push_missing_secret(self, text: &mut String, words: &str, reference: &SecretRef) {
        if self.is_plain {
            text.extend([words, " ", &placeholder(reference), "\n"]);
        } else {
            push_comment(text, &format!("{words}: secret {reference}, left out"));
        }
    }
}

/// How `CONFIG REWRITE` writes values with spaces, quotes or backslashes. A corrupted value prevents the next start.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RewriteQuoting {
    /// It quotes and escapes them.
    Correct,
    /// It writes `requirepass` without quotes: 6.0 (`rewriteConfigRequirepassOption` in config.c of 6.0.16; seen
    /// on a running server); 6.2.14 and later quote it.
    UnquotedRequirepass,
    /// It quotes every string but escapes nothing: Valkey 8.1.1, as seen on a server; 8.0.1 and 9.1.2 escape.
    Unescaped,
}

impl RewriteQuoting {
    pub(super) fn for_target(target: &Target) -> Self {
        let first = target.versions.first;
        let last = target.versions.last;
        match target.engine {
            Engine::Redis if first < Version::new(6, 2, 0) => RewriteQuoting::UnquotedRequirepass,
            Engine::Valkey if first <= Version::new(8, 1, 1) && last >= Version::new(8, 1, 0) => {
                RewriteQuoting::Unescaped
            }
            _ => RewriteQuoting::Correct,
        }
    }

    /// Fails if a rewrite would corrupt the secret.
    fn check_survives_rewrite(self, name: &str, secret: &Secret) -> Result<(), Unrepresentable> {
        match self {
            RewriteQuoting::UnquotedRequirepass if name == REQUIREPASS => survives_rewrite(&secret.0),
            RewriteQuoting::Correct | RewriteQuoting::UnquotedRequirepass => Ok(()),
            RewriteQuoting::Unescaped => survives_unescaped(&secret.0),
        }
    }
}

/// The lines that all nodes of a deployment have, and an error for each one that cannot be written.
pub(super) fn shared_block<'m>(
    deployment: &'m Deployment,
    options: WriteOptions<'_>,
) -> (ConfBlock<'m>, Vec<RenderErrorKind>) {
    let (mut block, mut errors) = render_block(&deployment.shared_settings, options, None);
    if options.is_plain && !deployment.users.is_empty() {
        errors.extend(users_acl::add_user_lines(&mut block, deployment, options.resolver));
    }
    (block, errors)
}

/// The lines that only this node has, and an error for each one that cannot be written.
pub(super) fn own_block<'m>(
    node: &'m Node,
    options: WriteOptions<'_>,
) -> (ConfBlock<'m>, Vec<RenderErrorKind>) {
    render_block(&node.config.settings.own, options, Some("Set for this node alone."))
}

/// `comment` goes above each setting that the spec writes.
fn render_block<'m>(
    settings: &'m Settings,
    options: WriteOptions<'_>,
    comment: Option<&str>,
) -> (ConfBlock<'m>, Vec<RenderErrorKind>) {
    let mut block = ConfBlock::default();
    let mut errors = Vec::new();
    for setting in settings.list().filter(|setting| !is_server_managed(setting)) {
        let mut text = String::new();
        if let Some(comment) = comment
            && matches!(setting.origin, Origin::Profile(_) | Origin::Deployment(_) | Origin::Node(_))
        {
            push_comment(&mut text, comment);
        }
        match write_setting(&mut text, setting, options) {
            Ok(secrets) => block.add(section(setting), &setting.name, text, secrets),
            Err(error) => errors.push(error),
        }
    }
    (block, errors)
}

fn section(setting: &Setting) -> ConfSection {
    setting.directive.map_or(ConfSection::ModuleSettings, |directive| ConfSection::Known(directive.group))
}

/// Whether the server maintains this setting itself, in which case it is not rendered. A fixed `replicaof`, for
/// example, would make a promoted primary replicate from the failed one again.
pub(super) fn is_server_managed(setting: &Setting) -> bool {
    setting.directive.is_some_and(|directive| directive.owner == SettingOwner::Server)
}

/// Appends the lines of a setting, and returns the secrets that they need.
fn write_setting(
    text: &mut String,
    setting: &Setting,
    options: WriteOptions<'_>,
) -> Result<Vec<SecretSlot>, RenderErrorKind> {
    let name = setting.name.as_str();
    if let Some(reference) = setting.secret() {
        return write_secret(text, name, reference, options);
    }
    let lines: Vec<Vec<Vec<u8>>> = if setting.words.is_empty() {
        setting.value.lines().iter().flat_map(Value::to_lines).collect()
    } else {
        setting.words.iter().map(|args| args.iter().map(|arg| arg.clone().into_bytes()).collect()).collect()
    };
    // An empty value is not a secret: it disables the password.
    if setting.is_secret() && lines.iter().flatten().any(|arg| !arg.is_empty()) {
        return Err(RenderErrorKind::LiteralSecret { directive: name.to_owned() });
    }
    for args in lines {
        push_line(text, name, &args).map_err(|cause| unrepresentable(name, None, cause))?;
    }
    Ok(Vec::new())
}

/// Adds the directive with its secret, or a placeholder.
fn write_secret(
    text: &mut String,
    name: &str,
    reference: &SecretRef,
    options: WriteOptions<'_>,
) -> Result<Vec<SecretSlot>, RenderErrorKind> {
    let (secret, slot) = options.resolver.resolve(reference, SecretLocation::Directive(name.to_owned()))?;
    match secret {
        None => options.push_missing_secret(text, name, reference),
        Some(secret) => {
            let survives = options.rewrite_quoting.check_survives_rewrite(name, &secret);
            survives
                .and_then(|()| push_line(text, name, &[secret.0]))
                .map_err(|cause| unrepresentable(name, Some(reference), cause))?;
        }
    }
    Ok(vec![slot])
}

fn unrepresentable(name: &str, secret: Option<&SecretRef>, cause: Unrepresentable) -> RenderErrorKind {
    RenderErrorKind::Unrepresentable { what: name.to_owned(), secret: secret.cloned(), cause }
}
