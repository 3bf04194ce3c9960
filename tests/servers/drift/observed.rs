//! A rendered site, its servers, and their drift.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Mutex;

use cachewright::change::{self, Change, Context, Copies};
use cachewright::live::{self, Access, Address, GivenLogin, Limits, TlsSettings};
use cachewright::model::AnyNode;
use cachewright::servers::text::acl::Sensitive;

use time::OffsetDateTime;

use super::fixes;
use crate::support::passwords::Passwords;
use crate::support::servers::{Engine, Server, Servers, Version};
use crate::support::site::Site;
use crate::support::texts::Texts;

/// The servers that a spec can declare.
pub(crate) fn servers() -> Vec<&'static Server> {
    let wanted = std::env::var("DRIFT_ON").unwrap_or_default();
    let can = |server: &&Server| server.engine != Engine::Redict && server.to_string().contains(&wanted);
    Servers::redis_like().filter(can).collect()
}

/// The first lines of a deployment's table: its version and the build of the packages.
pub(crate) fn declared(server: &Server) -> String {
    let Version(major, minor, _) = server.version;
    let tls = server.has_tls();
    format!("version = \"{major}.{minor}\"\nbuild = {{ tls = {tls}, defrag = false, systemd = false }}\n")
}

/// Renders a spec for servers of this machine.
pub(crate) fn render(spec: &str) -> Site {
    let path = Path::new("/drift/spec.toml");
    let texts = Texts::default().with(path, spec.to_owned());
    match Site::render(&texts, path, Some(Passwords::default())) {
        Ok(site) => {
            // For the program itself.
            std::fs::write(site.root().join("spec.toml"), spec).unwrap();
            std::fs::write(site.root().join(fixes::SPEC), &site.layer).unwrap();
            site
        }
        Err(why) => panic!("{why}\n{spec}"),
    }
}

/// How to reach the nodes of a site, if it differs from the spec.
#[derive(Default)]
pub(crate) struct How {
    pub(crate) login: Option<(Option<String>, String)>,
    pub(crate) via: BTreeMap<String, Address>,
    pub(crate) without_napi_ids: bool,
    pub(crate) tls: TlsSettings,
    pub(crate) now: Option<OffsetDateTime>,
    pub(crate) limits: Limits,
}

/// The drift of every checked node, by node name.
pub(crate) fn drift(site: &Site, how: &How) -> BTreeMap<String, Result<Vec<Change>, String>> {
    drift_with(site, how, None)
}

/// The same, with copies of the hosts' files.
pub(crate) fn drift_with(
    site: &Site,
    how: &How,
    copies: Option<Copies<'_>>,
) -> BTreeMap<String, Result<Vec<Change>, String>> {
    let secrets = Passwords::default();
    let login = how.login.as_ref().map(|(user, password)| GivenLogin {
        user: user.clone(),
        password: Some(Sensitive(password.clone().into_bytes())),
        for_sentinels: false,
    });
    let access = Access {
        login,
        tls: how.tls.clone(),
        tls_options: Vec::new(),
        via: how.via.clone(),
        without_napi_ids: how.without_napi_ids,
        secrets: &secrets,
        read: &|path: &Path| std::fs::read(path).ok(),
        limits: how.limits,
        at_once: 16,
    };
    let nodes: Vec<AnyNode<'_>> = AnyNode::all(&site.model).collect();
    let observed = live::observe(&site.model, &nodes, &access, || ());
    let context = Context { secrets: &secrets, copies, now: how.now.unwrap_or_else(OffsetDateTime::now_utc) };
    let reports = change::compare(&site.model, &observed, &context);
    reports
        .into_iter()
        .map(|report| (report.node.name(), report.outcome.map_err(|error| error.to_string())))
        .collect()
}

/// Every difference and error as a line, `NODE: WHAT`.
pub(crate) fn differences(site: &Site, how: &How) -> Vec<String> {
    let mut lines = Vec::new();
    for (node, outcome) in drift(site, how) {
        match outcome {
            Ok(list) => lines.extend(list.iter().map(|one| {
                let note = one.note.as_deref().map(|note| format!(" [{note}]")).unwrap_or_default();
                format!("{node}: {} {}: {} -> {}{note}", one.class.name(), one.subject, one.wanted, one.live)
            })),
            Err(error) => lines.push(format!("{node}: {error}")),
        }
    }
    lines
}

/// Does the same on all servers, several in parallel, because most of the time is spent waiting.
pub(crate) fn on_every_server(work: impl Fn(&'static Server) + Sync) {
    let left = Mutex::new(servers().into_iter());
    let next = || left.lock().unwrap().next();
    std::thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| std::iter::from_fn(next).for_each(&work));
        }
    });
}
