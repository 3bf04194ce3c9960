//! Detects names that collide or are reserved in the generated Python client.
//!
//! cachewright generates a Python package for each user, with an object for each keyspace and tag. Names from the spec
//! become identifiers there, so two different names can end up the same.

use std::collections::BTreeMap;

use cachewright_diagnostic::{Diagnostic, Span};
use cachewright_model::{Model, identifier, url_variable};

use crate::{Context, checks, rule};

rule!("client-name-clash", group: Keyspaces, level: Error, enabled: Always, needs: Keyspaces);
checks!(Spec(check));

/// A Python name in the generated client.
struct ClientName {
    name: String,
    /// What has the name, such as "the keyspace `carts`".
    description: String,
    span: Span,
}

fn check(cx: &Context<'_>, model: &Model) {
    check_keyspaces(cx, model);

    // The name of a variable contains that of its user, so a clash of users would be reported twice.
    let mut clashes = name_clashes(cx, package_names(model), IMPORTED_MODULES);
    if clashes.is_empty() {
        clashes = name_clashes(cx, url_variables(model), ONLY_KEYWORDS);
    }
    cx.report_all(clashes);
}

/// Keyspaces and tags share one namespace. The parameters of each key have their own.
fn check_keyspaces(cx: &Context<'_>, model: &Model) {
    let mut objects = Vec::new();
    for (keyspace, deployment) in model.keyspaces_with_deployments() {
        objects.push(ClientName {
            name: identifier(&keyspace.name),
            description: format!("the keyspace `{}`", keyspace.name.value),
            span: keyspace.name.span,
        });
        objects.extend(keyspace.tags.iter().map(|tag| ClientName {
            name: tag.name.clone(),
            description: format!("the tag `{}` of `{}`", tag.key.value, deployment.name.value),
            span: tag.key.span,
        }));

        for key in keyspace.value_tags().map(|tag| &tag.key).chain([&keyspace.key]) {
            let parameters = key.parameters().map(|(name, _)| ClientName {
                name: name.to_owned(),
                description: "a parameter".to_owned(),
                span: key.span,
            });
            cx.report_all(name_clashes(cx, parameters, ONLY_KEYWORDS));
        }
    }
    cx.report_all(name_clashes(cx, objects, RUNTIME_NAMES));
}

/// The Python package of each user.
fn package_names(model: &Model) -> impl Iterator<Item = ClientName> {
    model.applications().into_iter().map(|(user, applications)| ClientName {
        name: identifier(user),
        description: format!("the user `{user}`"),
        span: applications[0].user.name.span,
    })
}

/// The environment variable with the URL of each deployment, for each user.
fn url_variables(model: &Model) -> impl Iterator<Item = ClientName> {
    model.applications().into_values().flatten().map(|application| {
        let user = &application.user.name;
        let deployment = &application.deployment.name.value;
        ClientName {
            name: url_variable(user, deployment),
            description: format!("the URL of `{deployment}` for `{}`", user.value),
            span: user.span,
        }
    })
}

const KEYWORDS: &str = "False None True and as assert async await break class continue def del elif else except finally \
    for from global if import in is lambda nonlocal not or pass raise return try while with yield";
/// For a namespace that reserves nothing besides [`KEYWORDS`].
const ONLY_KEYWORDS: &str = "";
/// The names that `templates/clients/python/__init__.py.j2` defines or relies on. A test compares them.
const RUNTIME_NAMES: &str = "deployments dict int str";
/// A client is a package named after its user. With one of these names, it would shadow an import.
const IMPORTED_MODULES: &str = "abc asyncio atexit collections contextlib copy dataclasses datetime decimal email enum http \
    inspect json logging msgspec operator os platform pydantic queue random redis secrets select signal socket ssl string \
    threading time token types typing urllib uuid zlib";

/// Reports reserved names, and names that two different things share. `reserved` is separated by spaces.
fn name_clashes(
    cx: &Context<'_>,
    names: impl IntoIterator<Item = ClientName>,
    reserved: &str,
) -> Vec<Diagnostic> {
    let mut clashes = Vec::new();
    let mut seen = BTreeMap::new();
    for ClientName { name, description, span } in names {
        let (first, first_span) = seen.entry(name.clone()).or_insert((description.clone(), span));
        let is_reserved = KEYWORDS.split(' ').chain(reserved.split(' ')).any(|word| word == name);
        // The same description means the same thing, such as a tag that several keyspaces use.
        if *first != description {
            let title = format!("{description} and {first} are both called `{name}` in clients");
            clashes.push(
                cx.finding(span, title).related(*first_span, "the other one").help("rename one of them"),
            );
        } else if !name.starts_with(char::is_alphabetic) || is_reserved {
            let title = format!("{description} cannot be called `{name}` in a Python client");
            clashes.push(cx.finding(span, title).help("rename it"));
        }
    }
    clashes
}
