//! Converts the pushes, environments and previews of an app.

use super::spec::{routes_to_log, with_secrets, without_secrets};
use crate::convert::ConvertFrom;
use crate::wire::Invalid;
use crate::wire::latest::apps::{Environment, Forge, Previews, Push, Route};
use onward_statemachine::deployments::apps;
use std::collections::BTreeMap;

type Parts = (Push, BTreeMap<String, Environment>, Option<Previews>);

pub(super) fn to_log((push, environments, previews): Parts) -> Result<apps::Delivery, Invalid> {
    let environment = |(name, it): (String, Environment)| {
        let env = with_secrets(&format!("environments.{name}.secrets"), it.env, it.secrets)?;
        let field = format!("environments.{name}.build_secrets");
        let build_env = with_secrets(&field, it.build_env, it.build_secrets)?;
        let routes = routes_to_log(it.routes);
        Ok((
            name,
            apps::Environment {
                reference: it.reference,
                env,
                build_env,
                routes,
                replicas: it.replicas,
                deploy: it.deploy,
                processes: it
                    .processes
                    .into_iter()
                    .map(|(name, count)| (apps::ProcessName(name), count))
                    .collect(),
                jobs: it.jobs,
            },
        ))
    };
    let usual = apps::Previews::default();
    let previews = previews.map(|it| {
        Ok::<_, Invalid>(apps::Previews {
            host: it.host,
            branches: it.branches.unwrap_or(usual.branches),
            pull_requests: it.pull_requests,
            limit: it.limit.unwrap_or(usual.limit),
            expire_s: it.expire_s.unwrap_or(usual.expire_s),
            env: with_secrets("previews.secrets", it.env, it.secrets)?,
            build_env: with_secrets("previews.build_secrets", it.build_env, it.build_secrets)?,
            inherit: it.inherit,
        })
    });
    let report = push.report.map(|forge| match forge {
        Forge::Github => apps::Forge::Github,
        Forge::Gitea => apps::Forge::Gitea,
        Forge::Gitlab => apps::Forge::Gitlab,
    });
    Ok(apps::Delivery {
        push: apps::Push {
            deploy: push.deploy,
            poll_s: push.poll_s,
            report,
            refuse_failed: push.refuse_failed,
        },
        environments: environments
            .into_iter()
            .map(environment)
            .collect::<Result<_, Invalid>>()?,
        previews: previews.transpose()?,
        parent: None,
    })
}

pub(super) fn from_log(
    apps::Delivery {
        push,
        environments,
        previews,
        parent: _,
    }: apps::Delivery,
) -> Parts {
    let environment = |(name, it): (String, apps::Environment)| {
        let ((env, secrets), routes) = (
            without_secrets(it.env),
            it.routes.into_iter().map(Route::convert_from).collect(),
        );
        let (build_env, build_secrets) = without_secrets(it.build_env);
        (
            name,
            Environment {
                build_env,
                build_secrets,
                reference: it.reference,
                env,
                secrets,
                routes,
                replicas: it.replicas,
                deploy: it.deploy,
                processes: it
                    .processes
                    .into_iter()
                    .map(|(name, count)| (name.0, count))
                    .collect(),
                jobs: it.jobs,
            },
        )
    };
    let usual = apps::Previews::default();
    let previews = previews.map(|it| {
        let (env, secrets) = without_secrets(it.env);
        let (build_env, build_secrets) = without_secrets(it.build_env);
        Previews {
            build_env,
            build_secrets,
            inherit: it.inherit,
            host: it.host,
            branches: Some(it.branches).filter(|branches| *branches != usual.branches),
            pull_requests: it.pull_requests,
            limit: Some(it.limit).filter(|limit| *limit != usual.limit),
            expire_s: Some(it.expire_s).filter(|seconds| *seconds != usual.expire_s),
            env,
            secrets,
        }
    });
    let report = push.report.map(|forge| match forge {
        apps::Forge::Github => Forge::Github,
        apps::Forge::Gitea => Forge::Gitea,
        apps::Forge::Gitlab => Forge::Gitlab,
    });
    let push = Push {
        deploy: push.deploy,
        poll_s: push.poll_s,
        report,
        refuse_failed: push.refuse_failed,
    };
    (
        push,
        environments.into_iter().map(environment).collect(),
        previews,
    )
}
