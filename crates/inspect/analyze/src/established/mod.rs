//! The questions that end a report, answered for each set: does it take writes (`writes`), would it fail over
//! (`failover`), what does a restart keep (`restart`), and who gets in (`access`)? A report without findings says
//! little unless it also says what was verified.
//!
//! `evidence`, `hosts`, `logins` and `addresses` supply the facts for those answers.
//!
//! A *set* is the measured nodes of one deployment. What is *established* about it are these answers.

mod access;
mod addresses;
mod evidence;
mod failover;
mod hosts;
mod logins;
mod restart;
mod writes;

use cachewright_diagnostic::Diagnostic;
use cachewright_diagnostic::output::messages::list_nodes;
use cachewright_model::NodeKind;
use cachewright_model::failover::{Condition, Doubt};

pub(crate) use self::access::Access;
use self::access::Entry;
pub(crate) use self::addresses::{clients_find, hands_out_loopback, shared_id};
pub(crate) use self::failover::{PrimaryFailover, conditions as failover_conditions};
pub(crate) use self::logins::has_writers;
pub(crate) use self::restart::Durability;
use self::restart::Kept;
use crate::{MeasuredNode, MeasuredSet};

/// The answers for one set.
#[derive(Debug)]
pub(crate) struct Established {
    /// `None` for sentinels, which have no data.
    pub(crate) data: Option<DataAnswers>,
    pub(crate) access: Access,
    /// What could not be seen, and may change an answer.
    pub(crate) unseen: Vec<String>,
}

/// The answers that only apply to servers with data.
#[derive(Debug)]
pub(crate) struct DataAnswers {
    pub(crate) takes_writes: Verdict,
    /// The worst of `primaries`.
    pub(crate) fails_over: Verdict,
    pub(crate) primaries: Vec<PrimaryFailover>,
    pub(crate) restart_keeps: Durability,
}

/// The answer to a question, in a report.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Verdict {
    pub(crate) answer: Answer,
    /// The reason for a no, what could not be seen, or details of a yes. May be empty for a yes.
    pub(crate) reason: String,
}

/// From best to worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, strum::IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub(crate) enum Answer {
    Yes,
    Unknown,
    No,
}

impl Verdict {
    fn new(answer: Answer, reason: impl Into<String>) -> Self {
        Verdict { answer, reason: reason.into() }
    }

    /// `details` becomes the reason if the condition holds.
    fn from_condition(condition: &Condition, details: String) -> Self {
        match condition {
            Ok(()) => Verdict::new(Answer::Yes, details),
            Err(doubt @ Doubt::No(_)) => Verdict::new(Answer::No, doubt.reason()),
            Err(doubt) => Verdict::new(Answer::Unknown, doubt.reason()),
        }
    }
}

impl Established {
    /// `findings` has one list for each node of the set, including the findings that `[lints]` allows.
    pub(crate) fn new(set: &MeasuredSet<'_>, findings: &[Vec<Diagnostic>]) -> Self {
        let kind = set.nodes[0].endpoint.kind;
        let data = (kind != NodeKind::Sentinel).then(|| {
            let primaries = failover::answers(set);
            let standby = set
                .outside_primary()
                .map(|primary| Verdict::new(Answer::No, format!("it replicates from {primary}")));
            DataAnswers {
                takes_writes: standby.clone().unwrap_or_else(|| writes::answer(set, findings)),
                fails_over: standby.unwrap_or_else(|| failover::summary(set, &primaries)),
                primaries,
                restart_keeps: restart::answer(set),
            }
        });
        Established { data, access: access::answer(set), unseen: unseen(set) }
    }

    /// The first question whose answer is unknown, with the reason.
    pub(crate) fn first_unknown(&self) -> Option<String> {
        let mut answers = Vec::new();
        if let Some(DataAnswers { takes_writes, fails_over, restart_keeps, .. }) = &self.data {
            answers.push((
                "whether the set takes writes",
                takes_writes.answer == Answer::Unknown,
                &takes_writes.reason,
            ));
            answers.push((
                "whether the set fails over",
                fails_over.answer == Answer::Unknown,
                &fails_over.reason,
            ));
            answers.push((
                "what a restart keeps",
                restart_keeps.kept == Kept::Unknown,
                &restart_keeps.reason,
            ));
        }
        answers.push(("who gets in", self.access.entry == Entry::Unknown, &self.access.reason));
        let (question, _, reason) = answers.into_iter().find(|(_, is_unknown, _)| *is_unknown)?;
        Some(format!("{question}: {reason}"))
    }
}

/// What could not be seen and may change an answer, for the "not seen" line.
fn unseen(set: &MeasuredSet<'_>) -> Vec<String> {
    let mut unseen = Vec::new();
    let unread: Vec<String> =
        set.nodes.iter().filter(|node| node.error().is_some()).map(MeasuredNode::full_name).collect();
    if !unread.is_empty() {
        unseen.push(list_nodes(&unread));
    }
    if set.nodes[0].spec_node.is_some_and(|declared| declared.deployment.nodes.len() > set.nodes.len()) {
        unseen.push("the nodes that were not selected".to_owned());
    }
    if set.nodes.iter().any(|node| node.unread_users().is_some()) {
        unseen.push("the ACL users".to_owned());
    }
    if set.nodes.iter().any(|node| {
        node.is_memcached() && node.config().is_none_or(|config| config.hidden_reason().is_some())
    }) {
        unseen.push("the memcached settings".to_owned());
    }
    // Without a spec, replicas suggest that there may be sentinels, although none was found.
    if set.sentinel_views.is_empty()
        && !set.is_cluster()
        && set.nodes.iter().any(|node| node.spec_node.is_none() && node.is_replica())
    {
        unseen.push("sentinels that are down or cannot log in".to_owned());
    }
    if !set.sentinel_views.is_empty() && set.nodes.iter().any(logins::needs_password) {
        // A connection that is open stays logged in, so an outdated password only shows in a failover.
        unseen.push("whether the `auth-pass` of its sentinels is current (a failover needs it)".to_owned());
    }
    // `analyze` only talks to the servers, so it never sees these.
    unseen.push("files, logs and hosts".to_owned());
    unseen
}
