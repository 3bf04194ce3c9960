//! Names the proxies, which `drift` cannot read: they have no login for it, and on hosts no address in the spec.

use cachewright_change::running::NodeReport;
use cachewright_change::{Change, ChangeClass, Subject};
use cachewright_model::Model;

pub(crate) const SUBJECT: Subject = Subject::Runtime("proxy");
const REASON: &str =
    "a proxy only finds a primary that its file lists, so install haproxy.cfg after each change of the hosts";

/// Reports once for each deployment, with the first of its nodes that could be read. In containers, the proxy gets its
/// file together with the servers.
pub(crate) fn add_changes(model: &Model, reports: &mut [NodeReport<'_>]) {
    for deployment in model.servers().filter(|deployment| deployment.platform.has_hosts()) {
        let Some(proxy) = deployment.proxy() else { continue };
        let mut own = reports.iter_mut().filter(|report| std::ptr::eq(report.node.deployment, deployment));
        if let Some(changes) = own.find_map(|report| report.outcome.as_mut().ok()) {
            let change = Change::unreadable(SUBJECT, REASON).with_span(Some(proxy.span));
            changes.push(Change { class: ChangeClass::Skipped, ..change });
        }
    }
}
