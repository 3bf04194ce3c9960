//! The values that the API server stores for the fields of a workload. Two manifests with the same stored values are the
//! same object, so going from one to the other neither replaces a pod nor is refused.

use std::borrow::Cow;

use crate::readers::quantity::milli_units;

/// The end of a field's dotted path, and the value that the API server gives it if a manifest leaves it out. From the
/// `defaults.go` of `apps/v1` and `core/v1`.
const DEFAULTS: [(&str, &str); 21] = [
    ("podManagementPolicy", "OrderedReady"),
    ("spec.volumeMode", "Filesystem"),
    ("status.phase", "Pending"),
    ("kind", "PersistentVolumeClaim"),
    ("apiVersion", "v1"),
    ("dnsPolicy", "ClusterFirst"),
    ("schedulerName", "default-scheduler"),
    ("terminationGracePeriodSeconds", "30"),
    ("terminationMessagePath", "/dev/termination-log"),
    ("terminationMessagePolicy", "File"),
    ("hostIPC", "false"),
    ("hostPID", "false"),
    ("stdin", "false"),
    ("tty", "false"),
    ("protocol", "TCP"),
    ("httpGet.scheme", "HTTP"),
    ("initialDelaySeconds", "0"),
    ("timeoutSeconds", "1"),
    ("periodSeconds", "10"),
    ("successThreshold", "1"),
    ("failureThreshold", "3"),
];

/// The text of a field in one form for all its spellings. `None` if the field is the same as one that is left out.
pub(super) fn stored_value<'t>(path: &str, text: Option<&'t str>) -> Option<Cow<'t, str>> {
    let text = text?;
    // The keys of labels and annotations are not fields.
    let is_field =
        !path.split('.').any(|key| ["annotations", "labels", "matchLabels", "nodeSelector"].contains(&key));
    let is_default = |(end, default): &(&str, &str)| {
        text == *default && path.strip_suffix(end).is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
    };
    // On an init container, the same value makes a sidecar.
    let is_default_restart = (path, text) == ("restartPolicy", "Always");
    if is_default_restart || (is_field && DEFAULTS.iter().any(is_default)) {
        return None;
    }
    let is_quantity =
        is_field && (path.contains("resources.limits.") || path.contains("resources.requests."));
    Some(match milli_units(text).filter(|_| is_quantity) {
        Some(thousandths) => format!("{thousandths}m").into(),
        None => text.into(),
    })
}
