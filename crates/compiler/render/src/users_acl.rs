//! Renders the users: as users.acl, or in a plain file as `user` lines. An ACL file has neither comments nor quoting, so
//! there is no template.

use cachewright_model::users::DEFAULT_USER;
use cachewright_model::{Deployment, User};
use cachewright_servers::catalog::DirectiveGroup;
use cachewright_servers::names::USER;
use cachewright_servers::secret::Secret;
use cachewright_servers::text::acl::{AclRule, write_acl_line};
use cachewright_servers::text::conf::push_directive;

use super::artifact::{GROUP_READABLE_MODE, InstallPolicy, SecretLocation, SecretSlot};
use super::block::{ConfBlock, ConfSection};
use super::bytes::Bytes;
use super::error::RenderErrorKind;
use super::incomplete::placeholder;
use super::renderer::{FileLocation, Renderer};
use super::secret::SecretResolver;

/// Adds the same file for every node, if the deployment declares users.
pub(super) fn emit(renderer: &mut Renderer<'_>, deployment: &Deployment) {
    if deployment.users.is_empty() || deployment.platform.has_plain_files() {
        return;
    }
    let dir = deployment.dir_name();
    let location = FileLocation { dir: &dir, node: None, file: "users.acl" };
    let mut bytes = Vec::new();
    let mut secrets = Vec::new();
    for user in sorted_users(deployment) {
        match line(user, renderer.secret_resolver) {
            Ok((text, slots)) => {
                bytes.extend_from_slice(&text);
                bytes.push(b'\n');
                secrets.extend(slots);
            }
            Err(error) => renderer.add_error_for_all_nodes(location, error),
        }
    }
    let bytes = Bytes::from(bytes);
    for node in &deployment.nodes {
        let location = FileLocation { node: Some(&node.id), ..location };
        renderer.add(location, InstallPolicy::Replace, GROUP_READABLE_MODE, bytes.clone(), secrets.clone());
    }
}

/// Adds the users to a configuration file, which then needs no path to an ACL file. Returns the errors.
pub(super) fn add_user_lines(
    block: &mut ConfBlock<'_>,
    deployment: &Deployment,
    resolver: SecretResolver<'_>,
) -> Vec<RenderErrorKind> {
    let mut text = String::new();
    let mut secrets = Vec::new();
    let mut errors = Vec::new();
    for user in sorted_users(deployment) {
        match push_user_line(&mut text, user, resolver) {
            Ok(slots) => secrets.extend(slots),
            Err(error) => errors.push(error),
        }
    }
    block.add(ConfSection::Known(DirectiveGroup::Security), USER, text, secrets);
    errors
}

fn push_user_line(
    text: &mut String,
    user: &User,
    resolver: SecretResolver<'_>,
) -> Result<Vec<SecretSlot>, RenderErrorKind> {
    let (line, slots) = line(user, resolver)?;
    // The words are those of an ACL file, but here a quote in one of them needs escaping.
    let args: Vec<&[u8]> = line.split(|byte| *byte == b' ').skip(1).collect();
    push_directive(text, USER, &args)
        .map_err(|cause| RenderErrorKind::unrepresentable(format!("user {}", user.name.value), cause))?;
    if !resolver.has_source() {
        for password in user.password_references() {
            text.extend([if password.hashed { " #" } else { " >" }, &placeholder(&password.secret)]);
        }
    }
    text.push('\n');
    Ok(slots)
}

/// `default`, the user of unauthenticated connections, comes first.
fn sorted_users(deployment: &Deployment) -> Vec<&User> {
    let mut users: Vec<&User> = deployment.users.iter().collect();
    users.sort_by_key(|user| (user.name.value != DEFAULT_USER, user.name.value.as_str()));
    users
}

/// Builds the ACL line of a user. When rendering without secret values, the line has no password hashes, so no one can
/// log in with a password until start.sh adds them.
fn line(user: &User, resolver: SecretResolver<'_>) -> Result<(Vec<u8>, Vec<SecretSlot>), RenderErrorKind> {
    let mut slots = Vec::new();
    let mut hashes = Vec::new();
    for password in user.password_references() {
        let password = password.value;
        let location = SecretLocation::for_password(&user.name.value, password);
        let (secret, slot) = resolver.resolve(&password.secret, location)?;
        if let Some(secret) = secret {
            let hash = password
                .sha256(&secret)
                .ok_or_else(|| RenderErrorKind::InvalidHash { secret: password.secret.clone() })?;
            hashes.push(AclRule::AddHash(Secret(hash)));
        }
        slots.push(slot);
    }
    let mut rules: Vec<AclRule> = user.rules.iter().map(|rule| rule.value.clone()).collect();
    let index = password_index(&rules);
    rules.splice(index..index, hashes);
    let text = write_acl_line(&user.name, &rules)
        .map_err(|cause| RenderErrorKind::unrepresentable(format!("user {}", user.name.value), cause))?;
    Ok((text, slots))
}

/// The position of passwords among the rules: after `on` or `off`, but not before a rule that removes passwords or
/// makes them unnecessary.
pub fn password_index(rules: &[AclRule]) -> usize {
    let resets_passwords =
        |rule: &AclRule| matches!(rule, AclRule::Reset | AclRule::ResetPass | AclRule::NoPass);
    let is_on_or_off = |rule: &AclRule| matches!(rule, AclRule::On | AclRule::Off);
    match rules.iter().rposition(resets_passwords) {
        Some(index) => index + 1,
        None if rules.first().is_some_and(is_on_or_off) => 1,
        None => 0,
    }
}
