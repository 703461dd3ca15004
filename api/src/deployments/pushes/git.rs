//! The routes below `/git/APP`. They admit a request and pass it to [`onward_servers_git`].

use crate::deployments::apps::repository_manifest;
use crate::deployments::{addresses, logs, missing};
use crate::server::access::own_token;
use crate::server::answer::Answer;
use crate::server::app::App;
use crate::server::params::query;
use crate::server::problem::{
    BODY_INVALID, MEDIA_TYPE_UNSUPPORTED, NOT_FOUND, OVERLOADED, Problem, QUERY_INVALID, REPOSITORY_FAILED,
};
use crate::server::receiving::{Sender, read_body};
use crate::server::request::{Call, Fresh, Params, Path, content_type};
use axum::body::Body;
use axum::response::Response;
use futures::stream::BoxStream;
use http::{HeaderMap, header};
use onward_access::Denied;
use onward_node::{BoxFuture, SourceFiles};
use onward_servers_git as git;
use onward_servers_git::Service::{ReceivePack, UploadPack};
use onward_servers_git::repository_name;
use onward_statemachine::deployments::apps::{self, Name};
use onward_statemachine::deployments::builds;
use onward_statemachine::{Actor, Command, Millis, Revision};

query! {
    Service {
        /// `git-receive-pack` for a push, or `git-upload-pack` for a fetch.
        service: Option<String>,
    }
}

pub(super) async fn refs(
    app: App,
    Path(name): Path<String>,
    Params(Service { service }): Params<Service>,
    headers: HeaderMap,
) -> Answer {
    let name = repository_name(&name);
    if git::Service::parse(&service.unwrap_or_default())? == ReceivePack {
        return Ok(git::advertise_push(&context(&app), &name).await);
    }
    if let Err(problem) = check_app(&app, &name).await {
        return Ok(UploadPack.refusal(&problem.0.detail));
    }
    let fetch = app.git.fetch(&app.session, name, app.stream_permit()?).await?;
    Ok(fetch.advertise(&headers).await?)
}

pub(super) async fn upload(app: App, Path(name): Path<String>, mut headers: HeaderMap, body: Body) -> Answer {
    UploadPack.check_media_type(content_type(&headers))?;
    // The git server recognizes a compressed request by its first bytes.
    headers.remove(header::CONTENT_ENCODING);
    let name = repository_name(&name);
    check_app(&app, &name).await?;
    let fetch = app.git.fetch(&app.session, name, app.stream_permit()?).await?;
    let sender = own_token(&app.session).map_or(Sender::Trusted, |_| Sender::of(Some(&app.session)));
    let max = app.dependencies.limits.large_body_bytes;
    let request = read_body(&headers, body, &app, &sender, max).await?;
    Ok(fetch.upload(&headers, request.into()).await?)
}

pub(super) async fn receive(
    app: App,
    Path(name): Path<String>,
    call: Call,
    headers: HeaderMap,
    body: Body,
) -> Answer {
    ReceivePack.check_media_type(content_type(&headers))?;
    let name = repository_name(&name);
    let permit = app.stream_permit()?;
    Ok(app
        .git
        .push(context(&app), name, call.actor, body, permit)
        .await?)
}

pub(super) async fn lfs() -> Response {
    git::lfs_unsupported()
}

/// Waits until this node has all that was pushed, and refuses an app that is not there.
async fn check_app(app: &App, name: &Name) -> Result<(), Problem> {
    app.read(Fresh::default(), |view| apps::get(view, name))
        .await?
        .or_else(|| missing(name))
        .map(drop)
}

fn context(app: &App) -> git::Context {
    git::Context {
        session: app.session.clone(),
        reader: app.dependencies.reader.clone(),
        shutdown: app.dependencies.shutdown.clone(),
        api: Box::new(app.clone()),
    }
}

async fn propose(app: App, actor: Actor, command: Command) -> Result<Revision, String> {
    let call = Call {
        command_id: None,
        actor,
    };
    let done = crate::manifest::groups::propose_with_secrets(&app, call, command).await;
    done.map(|done| done.revision).map_err(|problem| problem.0.detail)
}

impl git::Api for App {
    fn propose(&self, actor: Actor, command: Command) -> BoxFuture<'_, Result<Revision, String>> {
        Box::pin(propose(self.clone(), actor, command))
    }

    fn propose_as_node(&self, actor: Actor, command: Command) -> BoxFuture<'_, Result<Revision, String>> {
        Box::pin(propose(self.clone().trusted(), actor, command))
    }

    fn apply_manifest<'a>(
        &'a self,
        actor: Actor,
        app: &'a Name,
        files: SourceFiles,
        applied: &'a mut git::Applied,
    ) -> BoxFuture<'a, Result<(), String>> {
        Box::pin(async move {
            let files = (files, repository_manifest::Author::Caller);
            let result = repository_manifest::apply(self, &actor, app, files, applied).await;
            result.map_err(|error| match error {
                repository_manifest::Error::File(why) => why,
                repository_manifest::Error::Other(problem) => problem.0.detail,
            })
        })
    }

    fn declare_services<'a>(
        &'a self,
        actor: Actor,
        group: (&'a Name, &'a apps::Spec),
        checkout: std::path::PathBuf,
    ) -> BoxFuture<'a, Result<Vec<String>, String>> {
        Box::pin(crate::manifest::groups::declare_pushed(
            self,
            Call {
                command_id: None,
                actor,
            },
            group,
            checkout,
        ))
    }

    fn explain(&self, denied: Denied) -> String {
        Problem::from(denied).0.detail
    }

    fn build_output(&self, app: &Name, build: builds::Number) -> Option<BoxStream<'static, Vec<u8>>> {
        Some(Box::pin(logs::of_build(self, app, build)?))
    }

    fn urls(&self, app: &Name) -> Vec<String> {
        let found = self
            .dependencies
            .reader
            .read(|view| addresses::read(self, view, app));
        if found.https.is_empty() {
            found.urls
        } else {
            found.https
        }
    }

    fn file_quota(&self) -> Option<u64> {
        self.dependencies.files.as_ref()?.quota()
    }

    fn now(&self) -> Millis {
        self.dependencies.proposer.now()
    }
}

impl From<git::Error> for Problem {
    fn from(error: git::Error) -> Self {
        let code = match error {
            git::Error::UnknownService => QUERY_INVALID,
            git::Error::MediaType(_) => MEDIA_TYPE_UNSUPPORTED,
            git::Error::Body(_) => BODY_INVALID,
            git::Error::Overloaded { .. } => OVERLOADED,
            git::Error::NoRepositories => NOT_FOUND,
            git::Error::Repository(_) => REPOSITORY_FAILED,
        };
        code.because(error.to_string())
    }
}
