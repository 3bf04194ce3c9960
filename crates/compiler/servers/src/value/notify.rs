//! `notify-keyspace-events`: classes of events as letters (notify.c).

use super::context::{ParseContext, ParseOutcome};
use super::enumeration::truncate_at_nul;
use super::error::ValueError;
use super::value::Value;

/// Every letter in the order in which servers print them.
const LETTERS: &[u8; 21] = b"g$lshzxetdanocKEmSTIV";
/// Letters that are not printed next to `A`, although their events are active.
const HIDDEN_BY_ALL: &str = "noc";

/// A set of keyspace event classes, with the alias `A` ("all") expanded. It has one bit for each position in `LETTERS`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct KeyspaceEvents(u32);

impl KeyspaceEvents {
    /// The set for some letters. Unknown letters are ignored.
    fn from_letters(letters: &[u8]) -> KeyspaceEvents {
        KeyspaceEvents(letters.iter().fold(0, |set, letter| set | bit(*letter)))
    }

    /// Whether every class of `other` is in the set.
    pub const fn has(self, other: KeyspaceEvents) -> bool {
        self.0 & other.0 == other.0
    }

    /// The letter of each class, without the alias `A`, in the servers' order. Any server that has the classes accepts it.
    pub(crate) fn letters(self) -> String {
        LETTERS
            .iter()
            .filter(|letter| self.has(KeyspaceEvents::from_letters(&[**letter])))
            .map(|letter| char::from(*letter))
            .collect()
    }

    /// Formats the set like `CONFIG GET`. `all` has the letters that the alias `A` expands to in this version.
    pub fn to_config_get(self, all: &str) -> String {
        if !self.has(KeyspaceEvents::from_letters(all.as_bytes())) {
            return self.letters();
        }
        let others: String = self
            .letters()
            .chars()
            .filter(|letter| !all.contains(*letter) && !HIDDEN_BY_ALL.contains(*letter))
            .collect();
        format!("A{others}")
    }
}

/// The bit of a letter; 0 for unknown letters.
fn bit(letter: u8) -> u32 {
    let index = LETTERS.iter().position(|known| *known == letter);
    index.map_or(0, |index| 1 << index)
}

/// Parses the value of the directive. `all` has the letters that `A` expands to, and `others` the remaining valid ones.
pub(super) fn read_events(
    context: ParseContext<'_>,
    all: &str,
    others: &str,
    args: &[&[u8]],
) -> Result<ParseOutcome, ValueError> {
    let [arg] = args else { return context.special_arity_error("one string of event letters", args) };
    let (letters, misread) = truncate_at_nul(arg);
    let mut events = KeyspaceEvents::default();
    for &letter in letters {
        let known = all.as_bytes().contains(&letter) || others.as_bytes().contains(&letter);
        match letter {
            b'A' => events.0 |= KeyspaceEvents::from_letters(all.as_bytes()).0,
            _ if known => events.0 |= bit(letter),
            _ => return Err(ValueError::UnknownEvent { known: format!("A{all}{others}") }),
        }
    }
    Ok(ParseOutcome::new(Value::Events(events), misread))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_are_printed_like_in_notify_c() {
        // The second argument is what `A` expands to, which depends on the version.
        let printed = |letters: &[u8], all| KeyspaceEvents::from_letters(letters).to_config_get(all);
        assert_eq!(printed(b"Ex", "g$lshzxetd"), "xE");
        assert_eq!(printed(b"g$lshzxetKE", "g$lshzxet"), "AKE");
        assert_eq!(printed(b"g$lshzxetKE", "g$lshzxetd"), "g$lshzxetKE");
        assert_eq!(printed(b"g$lshzxetdmE", "g$lshzxetd"), "AEm");
        assert_eq!(printed(b"KEg$lshzxetdn", "g$lshzxetd"), "AKE");
        assert_eq!(printed(b"nmK", "g$lshzxetd"), "nKm");
    }
}
