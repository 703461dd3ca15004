//! Deploys, stops and deletes apps.

use super::{Call, Done};
use crate::workloads::{self, BRANCH, SERVICES, Workload};
use onward_statemachine::Command;
use onward_statemachine::deployments::apps::{self, Name, Spec};
use onward_statemachine::deployments::{addons, instances, jobs, trash};

async fn set(call: &Call, name: &Name, spec: Spec) -> Done {
    call.api
        .propose(Command::Apps(apps::Command::Set {
            name: name.clone(),
            spec: Box::new(spec),
            expect: None,
        }))
        .await
}

async fn change(call: &Call, name: &Name, edit: impl FnOnce(&mut Spec)) -> Done {
    let mut spec = call.site.read(|view| apps::get(view, name))?.spec;
    edit(&mut spec);
    set(call, name, spec).await
}

async fn release(call: &Call, is_broken: bool) -> Done {
    let workload = call.workload()?;
    for (name, spec) in workload.declarations() {
        if call.site.read(|view| apps::get(view, &name)).is_none() {
            set(call, &name, spec).await?;
        }
    }
    match workload {
        // A preview that returns from the trash is an app of its own.
        Workload::Preview
            if call
                .site
                .read(|view| apps::get(view, &workload.app()))
                .is_some_and(|it| it.spec.delivery.parent.is_none()) =>
        {
            change(call, &workload.app(), |spec| {
                workloads::set_broken(spec, is_broken);
            })
            .await?;
        }
        Workload::Preview => {
            let preview = apps::Command::Preview {
                name: Workload::Wiki.app(),
                branch: BRANCH.to_owned(),
            };
            call.api.propose(Command::Apps(preview)).await?;
        }
        Workload::Blog => {
            let service = Name(format!("blog-{}", SERVICES[1]));
            change(call, &service, |spec| workloads::set_broken(spec, is_broken)).await?;
        }
        _ => {
            change(call, &workload.app(), |spec| {
                workloads::set_broken(spec, is_broken);
            })
            .await?;
        }
    }
    call.api
        .propose(Command::Instances(instances::Command::Deploy {
            app: workload.app(),
            reference: None,
        }))
        .await
}

/// Creates the app if it does not exist.
pub async fn deploy(call: &Call) -> Done {
    release(call, false).await
}

pub async fn deploy_broken(call: &Call) -> Done {
    release(call, true).await
}

pub async fn roll_back(call: &Call) -> Done {
    call.api
        .propose(Command::Instances(instances::Command::Rollback {
            app: call.workload()?.app(),
            release: None,
        }))
        .await
}

pub async fn scale(call: &Call) -> Done {
    let replicas = call.pick(1..=3)?;
    change(call, &call.owner()?, |spec| spec.replicas = replicas).await
}

pub async fn stop(call: &Call) -> Done {
    call.api.post(&format!("apps/{}/stop", call.owner()?)).await
}

pub async fn start(call: &Call) -> Done {
    call.api.post(&format!("apps/{}/start", call.owner()?)).await
}

async fn start_job(call: &Call, job: &str) -> Done {
    call.api
        .propose(Command::Jobs(jobs::Command::Start {
            app: call.owner()?,
            job: job.to_owned(),
            due: None,
        }))
        .await
}

pub async fn run_job(call: &Call) -> Done {
    start_job(call, "import").await
}

/// Runs a job whose selector matches only one agent.
pub async fn run_batch_job(call: &Call) -> Done {
    start_job(call, "report").await
}

/// Also schedules backups.
pub async fn enable_failover(call: &Call) -> Done {
    let every_s = call.pick([20, 3600]);
    let enable = |spec: &mut Spec| {
        spec.backup.failover = true;
        spec.backup.every_s = every_s;
    };
    change(call, &call.owner()?, enable).await
}

pub async fn delete(call: &Call) -> Done {
    call.api.delete(&format!("apps/{}", call.workload()?.app())).await
}

/// Also removes the app's add-on.
pub async fn delete_last_copy(call: &Call) -> Done {
    call.api
        .delete(&format!("apps/{}?last_copy=true", call.workload()?.app()))
        .await?;
    let id = (call.workload() == Some(Workload::Shop)).then(workloads::database)?;
    call.api
        .propose(Command::Addons(addons::Command::Remove { id, abandon: false }))
        .await
}

pub async fn delete_permanently(call: &Call) -> Done {
    call.api
        .delete(&format!("apps/{}?permanent=true", call.workload()?.app()))
        .await
}

/// Removes the add-on of an app that no longer needs it.
pub async fn remove_database(call: &Call) -> Done {
    let addons::Id { app, kind } = workloads::database();
    change(call, &app, |spec| spec.needs.clear()).await?;
    let permanent = call.pick([false, false, true])?;
    call.api
        .delete(&format!(
            "apps/{app}/addons/{kind}?confirm={app}&permanent={permanent}"
        ))
        .await?;
    change(call, &app, |spec| spec.needs.extend([kind.clone()])).await
}

pub async fn restore_deleted(call: &Call) -> Done {
    let (id, _) = call.pick(call.site.read(trash::all))?;
    call.api.post(&format!("trash/{id}/restore")).await
}

pub async fn empty_trash(call: &Call) -> Done {
    let (id, _) = call.pick(call.site.read(trash::all))?;
    call.api.delete(&format!("trash/{id}")).await
}
