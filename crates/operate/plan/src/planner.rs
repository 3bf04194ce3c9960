//! A plan while it is being made: the steps so far, and the groups as those steps will leave them.
//!
//! A *job* is a method that adds the steps of one kind for one group. `stages.rs` lists the jobs. They can only read the
//! groups: [`Planner::add`] alone changes those.

use crate::group::{Group, Member, Watcher};
use crate::simulate::simulate;
use crate::stages::Stage;
use crate::step::{Blocker, Operation, OtherServers, Step};
use crate::{Condition, Goal};

pub(crate) struct Planner<'g> {
    pub(crate) goal: &'g Goal,
    pub(crate) stage: Stage,
    groups: Vec<Group>,
    /// The index of the group that the running job is for.
    current: usize,
    /// For each group, the stage in which its plan has ended early.
    ended_in: Vec<Option<Stage>>,
    blockers: Vec<Step>,
    steps: Vec<Step>,
    /// See [`Planner::expect_failover`].
    expected_failovers: Vec<Step>,
}

/// Ends a group's plan early, because the next steps depend on how the earlier ones turn out. This is no failure: `apply`
/// plans again once those are done.
pub(crate) struct Unpredictable;

impl<'g> Planner<'g> {
    pub(crate) fn new(groups: &[Group], goal: &'g Goal) -> Self {
        Planner {
            goal,
            stage: Stage::Repair,
            groups: groups.to_vec(),
            current: 0,
            ended_in: vec![None; groups.len()],
            blockers: Vec::new(),
            steps: Vec::new(),
            expected_failovers: Vec::new(),
        }
    }

    /// The groups after all steps, without those whose plan has ended early.
    pub(crate) fn outcomes(&self) -> Vec<Group> {
        let complete = self.groups.iter().zip(&self.ended_in).filter(|(_, ended_in)| ended_in.is_none());
        complete.map(|(group, _)| group.clone()).collect()
    }

    /// The blockers come first, so that `apply` stops before it changes anything.
    pub(crate) fn into_steps(mut self) -> Vec<Step> {
        // The edit must be split, and each part will have other steps.
        if self.blockers.iter().any(Step::asks_for_two_runs) {
            self.steps.clear();
        }
        self.blockers.into_iter().chain(self.steps).filter(|step| !step.nodes.is_empty()).collect()
    }

    /// Runs a job for each selected group whose plan goes on.
    pub(crate) fn each(&mut self, job: impl Fn(&mut Self)) {
        self.each_where(|planner| planner.is_selected() && planner.ended_in().is_none(), job);
    }

    /// Like [`Planner::each`], for a job that can end the plan of its group.
    pub(crate) fn try_each(&mut self, job: impl Fn(&mut Self) -> Result<(), Unpredictable>) {
        self.each(|planner| {
            if job(planner).is_err() {
                planner.ended_in[planner.current] = Some(planner.stage);
            }
        });
    }

    /// Like [`Planner::each`], also for deployments of which only the sentinels are selected.
    pub(crate) fn each_even_unselected(&mut self, job: impl Fn(&mut Self)) {
        self.each_where(|planner| planner.ended_in().is_none(), job);
    }

    /// Like [`Planner::each`], also for groups whose plan has ended after their settings began to change. The plan then
    /// names the risks of the remaining settings at once, and not halfway through the run.
    pub(crate) fn each_whatever_its_roles(&mut self, job: impl Fn(&mut Self)) {
        self.each_where(|planner| planner.is_selected() && planner.ended_in() != Some(Stage::Repair), job);
    }

    fn each_where(&mut self, applies: impl Fn(&Self) -> bool, job: impl Fn(&mut Self)) {
        for index in 0..self.groups.len() {
            self.current = index;
            if applies(self) {
                job(self);
            }
        }
    }

    fn ended_in(&self) -> Option<Stage> {
        self.ended_in[self.current]
    }

    fn is_selected(&self) -> bool {
        match self.goal {
            Goal::Promote { group, .. } => *group == self.group().name,
            Goal::Failover { group, .. } if *group == self.group().name => true,
            _ => self.group().members.iter().any(|member| member.is_selected),
        }
    }

    /// The group that the running job is for, after all steps so far.
    pub(crate) fn group(&self) -> &Group {
        &self.groups[self.current]
    }

    pub(crate) fn groups(&self) -> &[Group] {
        &self.groups
    }

    /// The sentinels that may monitor the group, including those that leave the spec.
    pub(crate) fn sentinels(&self) -> impl Iterator<Item = &Member> {
        self.groups
            .iter()
            .filter(|set| self.group().may_be_monitored_by(set))
            .flat_map(|set| set.members.iter())
    }

    /// Copies of the matching members, so that the caller can add steps while it loops over them.
    pub(crate) fn members(&self, filter: impl Fn(&Member) -> bool) -> Vec<Member> {
        self.group().members.iter().filter(|member| filter(member)).cloned().collect()
    }

    pub(crate) fn names(&self, filter: impl Fn(&Member) -> bool) -> Vec<String> {
        self.group()
            .members
            .iter()
            .filter(|member| filter(member))
            .map(|member| member.name.clone())
            .collect()
    }

    pub(crate) fn watchers(&self, filter: impl Fn(&Watcher) -> bool) -> Vec<String> {
        let matching = self.group().watchers.iter().filter(|watcher| filter(watcher));
        matching.map(|watcher| watcher.name.clone()).collect()
    }

    /// `None` as long as the groups are as they were observed.
    pub(crate) fn last_step(&mut self) -> Option<&mut Step> {
        self.steps.iter_mut().rfind(|step| !step.nodes.is_empty())
    }

    /// Appends a step, and simulates it. A step without nodes is dropped from the plan, so callers need not check.
    pub(crate) fn add(
        &mut self,
        nodes: impl IntoIterator<Item = impl Into<String>>,
        operation: Operation,
    ) -> &mut Step {
        let step = Step::new(&self.group().name, nodes.into_iter().map(Into::into).collect(), operation);
        simulate(&mut self.groups, self.current, &step);
        self.steps.push_mut(step)
    }

    /// Adds a step that needs a healthy group.
    pub(crate) fn add_disruptive(&mut self, node: &str, operation: Operation) -> &mut Step {
        let health = self.group().health();
        self.add([node], operation).requires(health)
    }

    /// Adds a manual step that must be done before the run can start.
    pub(crate) fn block(&mut self, node: &str, blocker: Blocker) -> Unpredictable {
        self.block_all(vec![node.to_owned()], blocker)
    }

    pub(crate) fn block_all(&mut self, nodes: Vec<String>, blocker: Blocker) -> Unpredictable {
        let lacks_primary = matches!(
            blocker,
            Blocker::NoPrimary
                | Blocker::SlotsOnStoppedNode
                | Blocker::UnknownData { others: OtherServers::ReplicasWithKeys, .. }
        );
        self.add(nodes, Operation::Manual(blocker)).is_avoided_by_failover = lacks_primary;
        self.blockers.extend(self.steps.pop());
        Unpredictable
    }

    /// Ends the plan with a wait for `conditions`. Does nothing if `nodes` is empty.
    pub(crate) fn wait(&mut self, nodes: Vec<String>, conditions: &[Condition]) -> Result<(), Unpredictable> {
        let step = self.add(nodes, Operation::Wait).until(conditions);
        step.nodes.is_empty().ok_or(Unpredictable)
    }

    /// Notes a wait that can only end once stopped replicas or sentinels run. [`Planner::await_failovers`] adds it to the
    /// plan after their start.
    pub(crate) fn expect_failover(&mut self, nodes: Vec<String>, conditions: &[Condition]) {
        let step = Step::new(&self.group().name, nodes, Operation::Wait);
        self.expected_failovers.push_mut(step).until(conditions);
    }

    pub(crate) fn await_failovers(&mut self) {
        self.steps.append(&mut self.expected_failovers);
    }
}
