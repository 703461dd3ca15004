//! The steps that make a bucket ready. The servers serve it themselves, so it has no hook, and its service app runs nothing.

use super::operations::{Operation, new_credentials};
use super::service::{new_service, source};
use super::variables::Credentials;
use onward_node::buckets::PUBLIC_ENDPOINT;
use onward_runner::private_name;
use onward_statemachine::deployments::addons::{Report, Service};
use onward_statemachine::deployments::apps::{self, Spec};
use onward_statemachine::deployments::buckets::{self, KEY_ID, REGION, SECRET_KEY, Settings};
use onward_statemachine::deployments::{agents, instances};
use onward_statemachine::files::Digest;
use onward_statemachine::{Command, Revision};
use std::collections::BTreeSet;

impl Operation<'_> {
    /// A site that has its own hook for this kind keeps using that.
    pub(super) fn is_new_bucket(&self) -> bool {
        self.task.id.kind == buckets::KIND && self.hook().is_err()
    }

    pub(super) fn assign_bucket(&self) -> Result<Vec<Command>, String> {
        if self.pass.status.feature_level < buckets::FEATURE_LEVEL {
            return Err(
                "buckets require that all servers are upgraded; see `onward cluster status`".to_owned(),
            );
        }
        let agents = self.pass.read(agents::list);
        if let Some((node, _)) = agents.iter().find(|(_, it)| it.predates_level_13()) {
            return Err(format!(
                "apps on agent {node} could not reach a bucket; upgrade the agents first"
            ));
        }
        Settings::parse(self.options())?;
        let mut service = new_service(&self.task.id, self.node.host.random_id(), None);
        service.database.clone_from(&service.app.0);
        let bucket = service.app.clone();
        let mut commands = self.store_secret(&service, &new_credentials())?;
        commands.push(self.report(Report::Assigned(service)));
        commands.push(Command::Buckets(buckets::Command::Create { bucket }));
        Ok(commands)
    }

    pub(super) fn ensure_bucket(&self, service: &Service) -> Result<Vec<Command>, String> {
        Settings::parse(self.options())?;
        let stored = self.credentials(service)?;
        let mut credentials = match self.due_rotation(&stored) {
            None => stored.clone(),
            rotation => Credentials {
                rotation,
                ..new_credentials()
            },
        };
        let ports = self
            .pass
            .read(|view| instances::private_ports_of(view, &service.app));
        let port = ports.ok_or("all private ports are taken")?.port;
        let id = Digest::of(credentials.password.as_bytes())
            .to_string()
            .to_ascii_uppercase();
        let variables = [
            (KEY_ID, format!("ONWARD{}", &id[..14])),
            (SECRET_KEY, credentials.password.clone()),
            ("AWS_REGION", REGION.to_owned()),
            // boto3 reads only this one.
            ("AWS_DEFAULT_REGION", REGION.to_owned()),
            (
                "AWS_ENDPOINT_URL",
                format!("http://{}:{port}", private_name(&service.app)),
            ),
            ("S3_BUCKET", service.app.0.clone()),
        ];
        credentials.variables = variables.map(|(name, value)| (name.to_owned(), value)).into();
        let mut commands = if credentials == stored {
            Vec::new()
        } else {
            self.store_secret(service, &credentials)?
        };
        commands.push(
            self.report(Report::Ensured {
                instance: Revision(0),
                // That one follows the site's settings, so it is not stored.
                variables: credentials
                    .variables
                    .into_keys()
                    .chain([PUBLIC_ENDPOINT.to_owned()])
                    .collect(),
            }),
        );
        Ok(commands)
    }
}

pub(super) fn declare(service: &Service) -> Command {
    let mut spec = Spec::of(source(Digest([0; 32])));
    "false".clone_into(&mut spec.run);
    spec.uses = Some(BTreeSet::new());
    spec.backup.scheduled = false;
    Command::Apps(apps::Command::Set {
        name: service.app.clone(),
        spec: Box::new(spec),
        expect: Some(Revision(0)),
    })
}
