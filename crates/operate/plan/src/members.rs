//! The members of a group, which the planner looks up by name in each of its steps.

use std::collections::HashMap;
use std::ops::{Deref, DerefMut};

use crate::group::Member;

/// Members in the order in which they were added. They can be changed in place, but keep their names and positions.
#[derive(Debug, Clone, Default)]
pub struct Members {
    list: Vec<Member>,
    positions: HashMap<String, usize>,
}

impl Members {
    pub fn position(&self, name: &str) -> Option<usize> {
        self.positions.get(name).copied()
    }

    pub(crate) fn push(&mut self, member: Member) {
        self.positions.entry(member.name.clone()).or_insert(self.list.len());
        self.list.push(member);
    }
}

impl Deref for Members {
    type Target = [Member];

    fn deref(&self) -> &[Member] {
        &self.list
    }
}

impl DerefMut for Members {
    fn deref_mut(&mut self) -> &mut [Member] {
        &mut self.list
    }
}

impl Extend<Member> for Members {
    fn extend<I: IntoIterator<Item = Member>>(&mut self, members: I) {
        for member in members {
            self.push(member);
        }
    }
}

impl FromIterator<Member> for Members {
    fn from_iter<I: IntoIterator<Item = Member>>(members: I) -> Self {
        let mut all = Members::default();
        all.extend(members);
        all
    }
}

impl<const N: usize> From<[Member; N]> for Members {
    fn from(members: [Member; N]) -> Self {
        members.into_iter().collect()
    }
}
