//! The one report of differences: which nodes share them, their layout for people, and their shape in JSON. The
//! reports of `diff`, `upgrade`, `drift` and `plan` add what only they have, such as fixes, steps and totals.

pub mod grouping;
pub mod human;
pub mod json;
