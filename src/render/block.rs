//! The typed document behind a configuration file: directives in sections, quoted here and nowhere else.

use std::collections::BTreeMap;

pub(super) use crate::escape::one_line;
use crate::servers::catalog::Group;
use crate::servers::text::Unrepresentable;
use crate::servers::text::conf::push_directive;

use super::artifact::SecretSlot;

/// Adds the line of a directive, with its line break, to a configuration file.
pub(super) fn push_line<A: AsRef<[u8]>>(
    text: &mut String,
    name: &str,
    args: &[A],
) -> Result<(), Unrepresentable> {
    push_directive(text, name, args)?;
    text.push('\n');
    Ok(())
}

/// Adds a comment, without `#`, on a line of its own.
pub(super) fn push_comment(text: &mut String, comment: &str) {
    text.extend(["# ", &one_line(comment), "\n"]);
}

/// A part of a configuration file under a heading; the order is that of the file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Section {
    /// As redis.conf has them.
    Known(Group),
    /// Directives that a module brings.
    OfModules,
}

impl Section {
    const fn heading(self) -> &'static str {
        let group = match self {
            Section::OfModules => return "Settings of modules",
            Section::Known(group) => group,
        };
        match group {
            Group::Includes => "Includes",
            Group::Modules => "Modules",
            Group::Network => "Network",
            Group::Tls => "TLS",
            Group::General => "General",
            Group::Snapshotting => "Snapshotting",
            Group::Replication => "Replication",
            Group::KeysTracking => "Keys tracking",
            Group::Security => "Security",
            Group::Clients => "Clients",
            Group::MemoryManagement => "Memory management",
            Group::LazyFreeing => "Lazy freeing",
            Group::ThreadedIo => "Threaded I/O",
            Group::KernelOom => "Kernel OOM control",
            Group::AppendOnlyMode => "Append only mode",
            Group::Shutdown => "Shutdown",
            Group::Scripting => "Scripting",
            Group::Cluster => "Cluster",
            Group::ClusterAnnounce => "Cluster announcements",
            Group::SlowLog => "Slow log",
            Group::LatencyMonitor => "Latency monitor",
            Group::LatencyTracking => "Latency tracking",
            Group::EventNotification => "Event notification",
            Group::AdvancedConfig => "Advanced",
            Group::ActiveDefragmentation => "Active defragmentation",
            Group::CpuAffinity => "CPU affinity",
            Group::Debugging => "Debugging",
        }
    }
}

/// The lines of settings, by section and name.
#[derive(Debug, Default)]
pub(super) struct Block<'m>(BTreeMap<(Section, &'m str), Lines>);

/// The lines of a setting, and the secrets that belong in them.
#[derive(Debug)]
struct Lines {
    text: String,
    secrets: Vec<SecretSlot>,
}

impl<'m> Block<'m> {
    /// Adds the lines of a setting.
    pub(super) fn add(&mut self, section: Section, name: &'m str, text: String, secrets: Vec<SecretSlot>) {
        self.0.insert((section, name), Lines { text, secrets });
    }

    /// The text with `own` laid over the block, one heading per section, and the secrets in its order.
    pub(super) fn overlaid(&self, own: &Block<'_>) -> (String, Vec<SecretSlot>) {
        let mut all: BTreeMap<_, _> = self.0.iter().collect();
        all.extend(&own.0);
        let (mut text, mut secrets, mut last) = (String::new(), Vec::new(), None);
        for ((section, _), lines) in all {
            if last.replace(section) != Some(section) {
                text.push_str(if text.is_empty() { "# " } else { "\n# " });
                text.extend([section.heading(), "\n"]);
            }
            text.push_str(&lines.text);
            secrets.extend(lines.secrets.iter().cloned());
        }
        (text, secrets)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn block<'l>(lines: &[(Group, &'l str, &str)]) -> Block<'l> {
        let mut block = Block::default();
        for (group, name, value) in lines {
            let mut text = String::new();
            push_line(&mut text, name, &[value]).unwrap();
            block.add(Section::Known(*group), name, text, Vec::new());
        }
        block
    }

    #[test]
    fn sections_in_the_order_of_the_file_and_names_within() {
        let shared = block(&[
            (Group::Snapshotting, "dir", "/data"),
            (Group::Network, "port", "6379"),
            (Group::Network, "bind", "10.0.0.1"),
        ]);
        let own = block(&[
            (Group::Network, "port", "6380"),
            (Group::Tls, "tls-port", "1"),
            (Group::Snapshotting, "dbfilename", "a b"),
        ]);
        assert_eq!(
            shared.overlaid(&own).0,
            "# Network\nbind 10.0.0.1\nport 6380\n\n# TLS\ntls-port 1\n\n\
             # Snapshotting\ndbfilename \"a b\"\ndir /data\n"
        );
        assert_eq!(
            shared.overlaid(&Block::default()).0,
            "# Network\nbind 10.0.0.1\nport 6379\n\n# Snapshotting\ndir /data\n"
        );
        assert_eq!(Block::default().overlaid(&Block::default()).0, "");
    }

    #[test]
    fn a_comment_cannot_become_a_directive() {
        let mut text = String::new();
        push_comment(&mut text, "a\nport 1\r\u{2028}\0");
        assert_eq!(text, "# a\\nport 1\\r\\u{2028}\\0\n");
    }
}
