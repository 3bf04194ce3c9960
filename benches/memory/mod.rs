//! Measures the memory of a command.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

/// The peak memory of a command in MB, as reported by the system.
pub(crate) fn peak_memory_mb(command: &mut Command) -> f64 {
    let mut child = command.spawn().unwrap();
    let status = PathBuf::from(format!("/proc/{}/status", child.id()));
    let mut peak_kb = 0u64;
    // Poll until the process exits, because its memory can grow until the end.
    while child.try_wait().unwrap().is_none() {
        let text = fs::read_to_string(&status).unwrap_or_default();
        let line = text.lines().find_map(|line| line.strip_prefix("VmHWM:"));
        let kb = line.and_then(|line| line.trim().trim_end_matches(" kB").parse().ok());
        peak_kb = peak_kb.max(kb.unwrap_or(0));
        // Without a pause, this would take a processor away from the command.
        std::thread::sleep(std::time::Duration::from_millis(2));
    }
    f64::from(u32::try_from(peak_kb).unwrap()) / 1000.0
}
