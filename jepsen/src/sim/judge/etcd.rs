//! Checks the etcd transactions of a run by their responses. [`super::replicas`] compares their effects on all nodes.

use super::super::client::{ClientRequest, Fate, Op};
use super::{Final, verdict};
use onward_jepsen::verdict::Verdict;
use onward_statemachine::services::kv::{self, transaction::Operand};
use onward_statemachine::{Command, Outcome, Reply};
use std::collections::BTreeSet;

/// Of the transactions that require one version of the counter, at most one succeeds, and its effect lasts.
pub(super) fn judge(ops: &[Op], truth: &Final) -> Verdict {
    let (mut replaced, mut wrong) = (BTreeSet::new(), Vec::new());
    for op in ops {
        if let ClientRequest::Command { command, .. } = &op.asked
            && let Command::Kv(kv::Command::Transact(transaction)) = command
            && let Some(&Operand::Version(version)) = transaction.conditions.first().map(|it| &it.operand)
            && let Fate::Answered(Outcome::Accepted { reply, .. }) = &op.fate
            && matches!(reply, Reply::Kv(kv::Reply::Transacted(response)) if response.succeeded)
        {
            if !replaced.insert(version) {
                wrong.push(format!(
                    "two transactions replaced version {version} of the counter"
                ));
            }
            if version.cast_unsigned() >= truth.counter_version {
                wrong.push(format!(
                    "the transaction that replaced version {version} of the counter is lost"
                ));
            }
        }
    }
    verdict(
        "etcd",
        format!("{} conditional transactions succeeded", replaced.len()),
        wrong,
    )
}
