//! What one server does about a floating address, as a pure function.

use crate::TAKEOVER_WAIT;
use onward_statemachine::NodeId;
use onward_statemachine::services::addresses::Holder;
use std::time::Duration;

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Role {
    /// It must not have the address.
    Standby,
    /// It records its own process as the holder. This also voids a release that an earlier process may have sent.
    Activate,
    /// It renews the address, provided that the leader confirms this.
    Hold,
    /// It removes the address, and then lets the next holder skip the wait.
    Release,
}

/// `seen_for` is how long this process has known the current `holder`.
pub(crate) fn role(holder: Holder, (node, run): (NodeId, u64), is_able: bool, seen_for: Duration) -> Role {
    match holder {
        _ if holder.node() != Some(node) => Role::Standby,
        Holder::Active { .. } if !is_able => Role::Release,
        Holder::Active { run: active, .. } if active == run => Role::Hold,
        Holder::Active { .. } => Role::Activate,
        _ if is_able && seen_for >= TAKEOVER_WAIT => Role::Activate,
        _ => Role::Standby,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_holds_an_address_only_after_its_own_activation() {
        let (node, other) = (NodeId(1), NodeId(2));
        let early = TAKEOVER_WAIT - Duration::from_millis(1);
        for (holder, is_able, seen_for, expected) in [
            (Holder::Pending { node }, true, early, Role::Standby),
            (Holder::Pending { node }, true, TAKEOVER_WAIT, Role::Activate),
            // The previous holder may still have the address, so this server cannot release it.
            (Holder::Pending { node }, false, TAKEOVER_WAIT, Role::Standby),
            (
                Holder::Active { node, run: 6 },
                true,
                Duration::ZERO,
                Role::Activate,
            ),
            (Holder::Active { node, run: 7 }, true, Duration::ZERO, Role::Hold),
            (
                Holder::Active { node, run: 7 },
                false,
                Duration::ZERO,
                Role::Release,
            ),
            (
                Holder::Active { node: other, run: 7 },
                true,
                TAKEOVER_WAIT,
                Role::Standby,
            ),
            (Holder::Released, true, TAKEOVER_WAIT, Role::Standby),
        ] {
            assert_eq!(role(holder, (node, 7), is_able, seen_for), expected, "{holder:?}");
        }
    }
}
