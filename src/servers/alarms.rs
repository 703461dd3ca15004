//! Starts the appliers that record alarms and send notifications.

use super::Node;
use crate::config::Config;
use onward_api::Dependencies;
use onward_appliers_notifications::{Deliveries, QuorumWatch, Sender, Survey, Tracker};
use onward_node::{BoxFuture, ChannelTester, Live, NodeContext, applier};
use onward_statemachine::alarms::Channel;
use onward_statemachine::recovery;
use std::sync::Arc;

/// Tests channels with the settings in force.
struct Tester {
    config: Live<Config>,
    context: NodeContext,
}

impl ChannelTester for Tester {
    fn test(&self, channel: Channel) -> BoxFuture<'_, Result<(), String>> {
        if self.context.reader.read(recovery::is_drill) {
            return Box::pin(async { Err(recovery::Refusal::Drill.to_string()) });
        }
        let config = self.config.get();
        let sender = Sender {
            config: config.alarms.clone(),
            cluster_name: config.cluster.clone(),
            context: self.context.clone(),
        };
        Box::pin(async move { sender.test(&channel.spec).await })
    }
}

impl Node {
    pub(super) fn channel_tester(&self) -> Arc<dyn ChannelTester> {
        Arc::new(Tester {
            config: self.config.clone(),
            context: self.context.clone(),
        })
    }

    pub(super) fn start_alarms(&self, api: Dependencies) {
        let first_seen = api.alarms_seen.clone();
        let survey: Survey = Arc::new(onward_api::alarm_survey(api));
        self.follow(
            |config| Some((config.alarms.clone(), config.cluster.clone())),
            move |(config, cluster_name), context| {
                let tracker = Tracker::new(&config, survey.clone(), first_seen.clone());
                let tracker = applier::drive(tracker, context.clone());
                let sender = Sender {
                    config,
                    cluster_name,
                    context: context.clone(),
                };
                let deliveries = applier::drive(Deliveries::new(sender.clone()), context.clone());
                let quorum = applier::drive(QuorumWatch::new(sender), context);
                async move {
                    tokio::join!(tracker, deliveries, quorum);
                }
            },
        );
    }
}
