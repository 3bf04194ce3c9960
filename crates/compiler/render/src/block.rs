//! Builds configuration files from quoted directives, grouped into sections.

use std::collections::BTreeMap;

use cachewright_diagnostic::escape::comment_text;
use cachewright_servers::catalog::DirectiveGroup;
use cachewright_servers::text::Unrepresentable;
use cachewright_servers::text::conf::push_directive;

use super::artifact::SecretSlot;

/// Appends a directive and a newline, quoting arguments as needed.
pub(super) fn push_line<A: AsRef<[u8]>>(
    text: &mut String,
    name: &str,
    args: &[A],
) -> Result<(), Unrepresentable> {
    push_directive(text, name, args)?;
    text.push('\n');
    Ok(())
}

/// Appends `# COMMENT` as a single line.
pub(super) fn push_comment(text: &mut String, comment: &str) {
    text.extend(["# ", &comment_text(comment), "\n"]);
}

/// A section of a configuration file. Sections are written in `Ord` order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ConfSection {
    /// A section of the stock redis.conf.
    Known(DirectiveGroup),
    ModuleSettings,
}

impl ConfSection {
    const fn heading(self) -> &'static str {
        let group = match self {
            ConfSection::ModuleSettings => return "Settings of modules",
            ConfSection::Known(group) => group,
        };
        match group {
            DirectiveGroup::Includes => "Includes",
            DirectiveGroup::Modules => "Modules",
            DirectiveGroup::Network => "Network",
            DirectiveGroup::Tls => "TLS",
            DirectiveGroup::General => "General",
            DirectiveGroup::Snapshotting => "Snapshotting",
            DirectiveGroup::Replication => "Replication",
            DirectiveGroup::KeysTracking => "Keys tracking",
            DirectiveGroup::Security => "Security",
            DirectiveGroup::Clients => "Clients",
            DirectiveGroup::MemoryManagement => "Memory management",
            DirectiveGroup::LazyFreeing => "Lazy freeing",
            DirectiveGroup::ThreadedIo => "Threaded I/O",
            DirectiveGroup::KernelOom => "Kernel OOM control",
            DirectiveGroup::AppendOnlyMode => "Append only mode",
            DirectiveGroup::Shutdown => "Shutdown",
            DirectiveGroup::Scripting => "Scripting",
            DirectiveGroup::Cluster => "Cluster",
            DirectiveGroup::ClusterAnnounce => "Cluster announcements",
            DirectiveGroup::SlowLog => "Slow log",
            DirectiveGroup::LatencyMonitor => "Latency monitor",
            DirectiveGroup::LatencyTracking => "Latency tracking",
            DirectiveGroup::EventNotification => "Event notification",
            DirectiveGroup::AdvancedConfig => "Advanced",
            DirectiveGroup::ActiveDefragmentation => "Active defragmentation",
            DirectiveGroup::CpuAffinity => "CPU affinity",
            DirectiveGroup::Debugging => "Debugging",
        }
    }
}

/// The lines of settings, by section and name.
#[derive(Debug, Default)]
pub(super) struct ConfBlock<'m>(BTreeMap<(ConfSection, &'m str), SettingLines>);

/// The lines of a setting, and the secrets that belong in them.
#[derive(Debug)]
struct SettingLines {
    text: String,
    secrets: Vec<SecretSlot>,
}

impl<'m> ConfBlock<'m> {
    pub(super) fn add(
        &mut self,
        section: ConfSection,
        name: &'m str,
        text: String,
        secrets: Vec<SecretSlot>,
    ) {
        self.0.insert((section, name), SettingLines { text, secrets });
    }

    /// Returns the text and its secrets. Settings in `overrides` replace those of this block.
    pub(super) fn render_with(&self, overrides: &ConfBlock<'_>) -> (String, Vec<SecretSlot>) {
        // This runs for each node, which has few overrides.
        let mut all: Vec<_> = self.0.iter().collect();
        for (key, lines) in &overrides.0 {
            match all.binary_search_by_key(&key, |(key, _)| key) {
                Ok(index) => all[index] = (key, lines),
                Err(index) => all.insert(index, (key, lines)),
            }
        }
        let mut text = String::new();
        let mut secrets = Vec::new();
        let mut current_section = None;
        for ((section, _), lines) in all {
            if current_section != Some(section) {
                current_section = Some(section);
                text.push_str(if text.is_empty() { "# " } else { "\n# " });
                text.extend([section.heading(), "\n"]);
            }
            text.push_str(&lines.text);
            secrets.extend_from_slice(&lines.secrets);
        }
        (text, secrets)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn block<'l>(lines: &[(DirectiveGroup, &'l str, &str)]) -> ConfBlock<'l> {
        let mut block = ConfBlock::default();
        for (group, name, value) in lines {
            let mut text = String::new();
            push_line(&mut text, name, &[value]).unwrap();
            block.add(ConfSection::Known(*group), name, text, Vec::new());
        }
        block
    }

    #[test]
    fn settings_are_sorted_by_section_and_name() {
        let shared = block(&[
            (DirectiveGroup::Snapshotting, "dir", "/data"),
            (DirectiveGroup::Network, "port", "6379"),
            (DirectiveGroup::Network, "bind", "10.0.0.1"),
        ]);
        let overrides = block(&[
            (DirectiveGroup::Network, "port", "6380"),
            (DirectiveGroup::Tls, "tls-port", "1"),
            (DirectiveGroup::Snapshotting, "dbfilename", "a b"),
        ]);
        assert_eq!(
            shared.render_with(&overrides).0,
            "# Network\nbind 10.0.0.1\nport 6380\n\n# TLS\ntls-port 1\n\n\
             # Snapshotting\ndbfilename \"a b\"\ndir /data\n"
        );
        assert_eq!(
            shared.render_with(&ConfBlock::default()).0,
            "# Network\nbind 10.0.0.1\nport 6379\n\n# Snapshotting\ndir /data\n"
        );
        assert_eq!(ConfBlock::default().render_with(&ConfBlock::default()).0, "");
    }

    #[test]
    fn a_comment_cannot_become_a_directive() {
        let mut text = String::new();
        push_comment(&mut text, "a\nport 1\r\u{2028}\0");
        assert_eq!(text, "# a\\nport 1\\r\\u{2028}\\0\n");
    }
}
