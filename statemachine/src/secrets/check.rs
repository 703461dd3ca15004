use super::types::*;
use crate::core::{Fault, Range, View, Violation};

/// Where there are secrets, there is a key that seals them, and it knows of their last change.
pub(crate) fn check(view: &dyn View, violations: &mut Vec<Violation>) -> Result<(), Fault> {
    let changed = SEALING_KEY.get(view, &())?.map(|key| key.changed);
    for (name, secret) in SECRETS.list(view, &Range::all(), BYTES_MAX)? {
        if secret.created > secret.modified || changed.is_none_or(|changed| secret.modified > changed) {
            let what = format!(
                "stored secret data is inconsistent: secret `{name}` was created at revision {} and \
                 modified at revision {}, but the latest change to any secret is recorded at revision \
                 {changed:?}",
                secret.created, secret.modified
            );
            violations.push(Violation::new("secrets", what));
        }
    }
    let counted = super::query::count_bytes(view)? as u64;
    if let Some(recorded) = BYTES.get(view, &())?.filter(|recorded| *recorded != counted) {
        let what = format!("the secrets take {counted} bytes, but their size is recorded as {recorded}");
        violations.push(Violation::new("secrets", what));
    }
    Ok(())
}
