//! `/v1/batch`: many commands over any mix of areas, all of them or none.

use crate::areas;
use crate::deployments::instances;
use crate::endpoint::endpoints;
use crate::server::answer::Answer;
use crate::server::app::App;
use crate::server::request::{Call, LargeJson};
use crate::wire::{Batch, Results};
use onward_statemachine::{Command, Reply};

endpoints! {
    tag "events";

    /// Applies commands in one revision: all of them or none
    BATCH = POST "/v1/batch" => batch,
        Any(Write), writes, body<Batch>, answer<Results>;
}

async fn batch(app: App, call: Call, LargeJson(batch): LargeJson<Batch>) -> Answer {
    let mut command = Command::try_from(batch)?;
    let is_made = instances::name_replaced(&app, &mut command).await?;
    let done = if is_made {
        let is_batch = |reply: &Reply| matches!(reply, Reply::Batch(_));
        app.propose_made(call, command, is_batch).await?
    } else {
        app.propose(call, command).await?
    };
    let results = match done.reply.clone() {
        Reply::Batch(replies) => replies.into_iter().map(areas::reply).collect(),
        other => vec![areas::reply(other)],
    };
    done.answer_with(&Results { results })
}
