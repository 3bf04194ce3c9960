//! Finds out from INFO and the settings why a server refuses writes.

use crate::{InfoFields, ServerState};

/// Each error with which a server refuses writes, with its reason and what to do.
pub fn refused_writes(reported: &ServerState) -> Vec<(&'static str, String, String)> {
    let info = &reported.info;
    let field_is = |name: &str, value: &str| info.get(name).is_some_and(|field| field == value);
    // Replicas always accept writes from their primary.
    if !field_is("role", "master") {
        return Vec::new();
    }
    let setting = |name: &str| {
        let value = reported.settings.as_ref().ok().and_then(|settings| settings.get(name));
        String::from_utf8_lossy(value.unwrap_or_default()).into_owned()
    };
    let disk_advice =
        || format!("check its log, and whether `{}` has free space and is writable", setting("dir"));
    let mut errors = Vec::new();
    let stops_writes = setting("stop-writes-on-bgsave-error") == "yes" && !setting("save").is_empty();
    if stops_writes && field_is("rdb_last_bgsave_status", "err") {
        let fix = format!("{}; writes are accepted again after a successful `BGSAVE`", disk_advice());
        errors.push(("MISCONF", "its last snapshot failed".to_owned(), fix));
    }
    if field_is("aof_enabled", "1") && field_is("aof_last_write_status", "err") {
        errors.push(("MISCONF", "it cannot write its append-only file".to_owned(), disk_advice()));
    }
    let replicas = (number(info, "min_slaves_good_slaves"), setting("min-replicas-to-write").parse().ok());
    if let (Some(linked), Some(wanted)) = replicas
        && linked < wanted
    {
        let reason = format!("`min-replicas-to-write` is {wanted}, and {linked} replicas are linked");
        let fix =
            "bring the missing replicas back, or set `min-replicas-to-write` as in the spec if it differs";
        let fix = fix.to_owned();
        errors.push(("NOREPLICAS", reason, fix));
    }
    if field_is("maxmemory_policy", "noeviction") && is_full(info) {
        let reason = "its data fills `maxmemory`, and `maxmemory-policy` is noeviction".to_owned();
        let fix = "raise `maxmemory` if the host has the memory, or delete keys that are no longer needed"
            .to_owned();
        errors.push(("OOM", reason, fix));
    }
    errors
}

/// Whether the memory is full, calculated as the server does before a write (`getMaxmemoryState` in evict.c).
fn is_full(info: &InfoFields) -> bool {
    let limit = number(info, "maxmemory").filter(|limit| *limit > 0);
    let used = number(info, "used_memory").zip(number(info, "mem_not_counted_for_evict"));
    limit.zip(used).is_some_and(|(limit, (used, not_counted))| used.saturating_sub(not_counted) > limit)
}

fn number(info: &InfoFields, name: &str) -> Option<u64> {
    info.get(name)?.parse().ok()
}
