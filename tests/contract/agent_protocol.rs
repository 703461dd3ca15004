//! The bytes that servers and agents exchange. Bincode sends no names, so any change but a new variant breaks old agents.

use super::layout::Layouts;
use super::pinned;
use onward_agent_protocol::{self as protocol, frame};
use onward_statemachine::{certificates, deployments, upgrades};

#[test]
fn the_agent_protocol_reference_is_current() {
    let mut layouts = Layouts::default();
    macro_rules! add {
        ($($message:ty),* $(,)?) => { $(layouts.add::<$message>();)* };
    }
    add![
        protocol::Hello,
        protocol::Request,
        protocol::Instruction,
        protocol::Update
    ];
    // The responses, and what follows on their streams.
    add![
        protocol::Joined,
        protocol::Rejection,
        protocol::AgentStatus,
        onward_access::Leaf,
        onward_node::CallError,
        onward_node::CommandEvent,
        onward_node::Input,
        onward_node::Piece,
        onward_node::Unsealed,
        onward_runner::BackupQuota,
        onward_runner::InstanceRecord,
        onward_runner::Receipt,
        onward_runner::Retention,
        onward_runner_git::Login,
        onward_runner_git::MirrorContents,
        certificates::Challenge,
        deployments::data::ArchiveEnd,
        deployments::data::NodeRecord,
        deployments::instances::Active,
        upgrades::Order,
    ];
    pinned::check("tests/contract/agent-protocol.txt", &layouts.lines);
}

#[tokio::test]
async fn a_message_is_its_length_the_format_its_variant_and_its_fields() {
    let mut sent = Vec::new();
    let request = protocol::Request::BackupQuota {
        app: deployments::apps::Name("web".to_owned()),
        app_quota: Some(1000),
    };
    frame::send(&mut sent, &request)
        .await
        .expect("a vector accepts everything");
    assert_eq!(sent, b"\0\0\0\x0a\x01\x09\x03web\x01\xfb\xe8\x03");
    assert_eq!(protocol::tls::ALPN, b"onward-agent/1");
}
