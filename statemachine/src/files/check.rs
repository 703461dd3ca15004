use super::types::*;
use crate::core::{Fault, Order, Range, View, Violation};
use std::collections::BTreeMap;
use std::ops::ControlFlow;

/// Reference counts match the references to content, and the total matches the content.
pub(crate) fn check(view: &dyn View, violations: &mut Vec<Violation>) -> Result<(), Fault> {
    let mut references = BTreeMap::new();
    FILES.scan(view, &Range::all(), Order::Ascending, |name, file| {
        if file.created > file.modified {
            let what = format!(
                "file `{name}` has inconsistent revisions: created at {}, modified at {}",
                file.created, file.modified
            );
            violations.push(Violation::new("files", what));
        }
        *references.entry(file.digest).or_insert(0) += 1;
        Ok(ControlFlow::Continue(()))
    })?;
    HOLDS.scan(view, &Range::all(), Order::Ascending, |(_, digest), ()| {
        *references.entry(digest).or_insert(0) += 1;
        Ok(ControlFlow::Continue(()))
    })?;
    crate::deployments::buckets::referenced_content(view, |digest| {
        *references.entry(digest).or_insert(0) += 1;
    })?;
    let mut found = Total::default();
    CONTENT.scan(view, &Range::all(), Order::Ascending, |digest, content| {
        let counted: u64 = references.remove(&digest).unwrap_or_default();
        if counted == 0 || counted != content.references {
            let what = format!(
                "stored file data is inconsistent: the file content with digest {digest} is used {counted} \
                 times, but the recorded count is {}",
                content.references
            );
            violations.push(Violation::new("files", what));
        }
        found.count += 1;
        found.bytes += content.size;
        Ok(ControlFlow::Continue(()))
    })?;
    for digest in references.keys() {
        violations.push(Violation::new(
            "files",
            format!(
                "stored file data is inconsistent: the file content with digest {digest} is in use but has \
                 no record"
            ),
        ));
    }
    let total = TOTAL.get(view, &())?.unwrap_or_default();
    if (total.count, total.bytes) != (found.count, found.bytes) {
        violations.push(Violation::new(
            "files",
            format!(
                "the stored totals for the number and size of files are incorrect: found {found:?}, \
                 expected {total:?}"
            ),
        ));
    }
    super::bucket::check(view, violations)
}
