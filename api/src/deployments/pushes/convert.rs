//! Conversions to and from [`wire::pushes`](crate::wire::pushes).

use crate::convert::ConvertFrom;
use crate::wire::pushes::Event;
use onward_statemachine::deployments::pushes;

impl ConvertFrom<pushes::Event> for Event {
    fn convert_from(event: pushes::Event) -> Self {
        let app = event.app().0.clone();
        match event {
            pushes::Event::Hinted { delivery, .. } | pushes::Event::PullRequestHinted { delivery, .. } => {
                Event::Hinted { app, delivery }
            }
            pushes::Event::Noted { heads, .. } => {
                let heads = heads
                    .into_iter()
                    .map(|(name, commit)| (name, commit.map(|it| it.to_string())));
                Event::Noted {
                    app,
                    heads: heads.collect(),
                }
            }
            pushes::Event::Forgotten { .. } => Event::Forgotten { app },
            pushes::Event::Stored { digest, .. } => Event::Stored {
                app,
                digest: digest.to_string(),
            },
            pushes::Event::Moved { reference, to, .. } => Event::Moved {
                app,
                reference,
                commit: to.map(|it| it.to_string()),
            },
            pushes::Event::WebhookRotated { .. } => Event::WebhookRotated { app },
            pushes::Event::Dropped { .. } => Event::Dropped { app },
        }
    }
}
