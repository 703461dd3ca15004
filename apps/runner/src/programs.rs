//! Turns the result of a build into the program that a driver runs.

use crate::artifacts::{Artifact, Artifacts};
use crate::data::AppData;
use crate::environment::Workload;
use crate::failure::Failure;
use crate::mounts::{MountRequest, Mounts, Secrets};
use crate::platform::Platform;
use crate::private_names::PrivateNames;
use crate::sources::Code;
use crate::{AssignedRelease, DataLocation, Link, Settings};
use onward_node::Live;
use onward_runner_builds::{BuildError, Builds};
use onward_runner_drivers::Program;
use onward_runner_drivers::container::{Contained, Setup};
use onward_runner_drivers::kubernetes::PodOptions;
use onward_runner_drivers::site::folder_in;
use onward_statemachine::deployments;
use onward_statemachine::deployments::apps::{Name, Protocol, Site, Spec};
use onward_statemachine::deployments::builds::Inputs;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::path::PathBuf;
use std::sync::Arc;

pub(crate) struct Programs {
    pub(crate) mounts: Mounts,
    pub(crate) link: Arc<dyn Link>,
    pub(crate) artifacts: Arc<Artifacts>,
    pub(crate) names: Arc<PrivateNames>,
    pub(crate) data: Arc<AppData>,
    /// The directory with the records of this node's instances.
    pub(crate) instances: PathBuf,
    pub(crate) settings: Live<Settings>,
    pub(crate) platform: Arc<dyn Platform>,
    /// Whether a setting specifies where instances listen, so that clients can reach them directly.
    pub(crate) exposes_instances: bool,
}

impl Programs {
    /// Where an instance listens that clients reach through the ingress alone. Nodes of earlier releases connect to it themselves.
    fn local_address(&self, app: &Name, protocol: Protocol) -> Option<IpAddr> {
        let assignment = self.link.assignment();
        let is_behind_ingress = protocol == Protocol::Http
            && assignment.feature_level >= deployments::FEATURE_LEVEL
            && !self.exposes_instances;
        let is_restricted = protocol == Protocol::Tcp
            && assignment
                .apps
                .get(app)
                .is_some_and(|it| it.declared.is_restricted());
        let hidden = is_behind_ingress || is_restricted || assignment.serves_addon(app);
        hidden.then_some(Ipv4Addr::LOCALHOST.into())
    }

    /// The program of a release, which is rebuilt if it is missing.
    pub(crate) async fn of_release(
        &self,
        app: &Name,
        assigned: &AssignedRelease,
    ) -> Result<Program, Failure> {
        let release = &assigned.release;
        let inputs = release.inputs();
        let made = self
            .artifacts
            .make(Code::of_release(app, assigned), &inputs)
            .await?;
        let mut spec = release.spec.clone();
        let assignment = self.link.assignment();
        if let Some(assigned) = assignment.apps.get(app)
            && assignment.feature_level >= deployments::apps::GROUPS_FEATURE_LEVEL
        {
            let data = self.data.disk.of(spec.data_owner(app));
            spec = spec.with_later_volumes(&assigned.declared, |name| data.join(name).is_dir());
        }
        let program = self.of_artifact(app, &spec, &inputs, made).await?;
        self.data.note_release(app, &release.spec);
        Ok(program)
    }

    /// The program that runs a build's result.
    pub(crate) async fn of_artifact(
        &self,
        app: &Name,
        spec: &Spec,
        inputs: &Inputs,
        made: Artifact,
    ) -> Result<Program, Failure> {
        self.data
            .verify(spec.data_owner(app))
            .await
            .map_err(Failure::transient)?;
        let run = spec.run.clone();
        let address = self.local_address(app, spec.protocol);
        let assignment = self.link.assignment();
        let uses_addons = assignment.catalog.get(app).is_some_and(|entry| entry.uses_addons);
        self.platform.admit(spec, uses_addons)?;
        if let Artifact::Tree(tree) = &made
            && spec.site.is_none()
        {
            let user = self.artifacts.environment.admit(app, Workload::Process).await?;
            // Apps that share a build share its files, and so must have the same user.
            if let Some(taken) = &spec.lineage.taken
                && let Some(source) = assignment.catalog.get(&taken.app)
                && source.team != assignment.team_name(app)
            {
                return Err(Failure::permanent(format!(
                    "cannot run a build of app `{}`, which belongs to another team, outside a container; deploy the app from its own source",
                    taken.app
                )));
            }
            // The app may have moved to another team since it was built.
            user.hand_over(tree)
                .await
                .map_err(BuildError::io("cannot give the build to the app's user"))?;
        }
        Ok(match (&spec.site, made) {
            (Some(site), Artifact::Tree(tree)) => self.site(app, (spec, site), inputs, tree, &site.folder)?,
            (Some(site), Artifact::Image(id)) => {
                let inputs = site.inputs(inputs);
                let (tree, folder) = self.artifacts.make_site_tree(app, &id, site, &inputs).await?;
                self.site(app, (spec, site), &inputs, tree, &folder)?
            }
            (None, Artifact::Tree(tree)) => Program::Tree {
                run,
                tree,
                path: self.artifacts.run_path(spec.plan()).await?,
                volumes: spec.container.volumes.clone(),
                files: BTreeMap::new(),
                address,
                port: spec.fixed_port(),
            },
            (None, Artifact::Image(id)) => Program::Image(Contained {
                image: id,
                run,
                container: spec.container.clone(),
                hosts: self.names.for_containers(&assignment, assignment.team_name(app)),
                heeds_image: spec.lineage.heeds_source,
                fills_data: spec.lineage.findings.fills_data,
                limits: self.settings.get().limits,
                gpus: Vec::new(),
                setup: Box::new(Setup {
                    service: spec.service.as_deref().cloned(),
                    commit: Some(inputs.commit.clone()),
                    ..Setup::default()
                }),
                pod: Box::new(PodOptions {
                    team: assignment.team_name(app).to_owned(),
                    has_data: matches!(assignment.data(app), DataLocation::Here(_)),
                    stop_grace_ms: spec.stop_grace_ms,
                    ..PodOptions::default()
                }),
            }),
        })
    }

    pub(crate) async fn container_secrets<'a>(
        &self,
        app: &Name,
        spec: &'a Spec,
        reader: String,
    ) -> Result<Secrets<'a>, Failure> {
        let options = &spec.container.options;
        let names = BTreeSet::from_iter(options.secrets().map(|(_, name)| name.to_owned()));
        let values = if names.is_empty() {
            BTreeMap::new()
        } else {
            self.link
                .secrets(app.clone(), Vec::from_iter(names), reader)
                .await
                .map_err(Failure::transient)?
        };
        Ok(Secrets {
            values,
            placeholders: &options.placeholders,
        })
    }

    /// Fills in the placeholders of a program that is about to start, and provides its files.
    pub(crate) async fn set_up(
        &self,
        (app, release): (&Name, deployments::releases::Number),
        spec: &Spec,
        program: &mut Program,
        env: &mut BTreeMap<String, String>,
    ) -> Result<(), Failure> {
        if let Program::Tree { files, .. } = program {
            let secrets = self
                .container_secrets(app, spec, format!("app/{app}/{release}"))
                .await?;
            *files = secrets.files(&spec.container.options)?;
        }
        let Program::Image(Contained { container, setup, .. }) = program else {
            return Ok(());
        };
        if let Some(service) = &spec.service
            && !matches!(self.link.assignment().data(&service.group), DataLocation::Here(_))
        {
            return Err(Failure::transient(format!(
                "the data of group `{}` is not on this node",
                service.group
            )));
        }
        let secrets = &self
            .container_secrets(app, spec, format!("app/{app}/{release}"))
            .await?;
        let options = &mut *container.options;
        let commands = options
            .entrypoint
            .iter_mut()
            .chain(&mut options.command)
            .chain(options.health_command.as_mut().map(|it| &mut it.words));
        commands
            .flatten()
            .chain(env.values_mut())
            .try_for_each(|text| secrets.fill_in(text))?;
        if let Some(commit) = &setup.commit {
            setup.files = Box::pin(self.mounts.provide(
                &MountRequest {
                    app,
                    spec,
                    commit,
                    secrets,
                },
                release,
            ))
            .await?;
        }
        Ok(())
    }

    /// The address at which a replica's UDP ports are published.
    pub(crate) fn udp_address(&self, spec: &Spec) -> Result<IpAddr, Failure> {
        let (address, allowed) = &self.settings.get().publishable;
        for port in spec.container.options.udp_ports.keys() {
            if !allowed.iter().any(|range| range.contains(port)) {
                return Err(Failure::permanent(format!(
                    "cannot publish UDP port {port}: the setting `ingress.ports` does not allow it"
                )));
            }
            if spec.publish_at.is_some_and(|network| !network.contains(address)) {
                return Err(Failure::permanent(format!(
                    "cannot publish UDP port {port}: the ingress address {address} is not in `publish_at`"
                )));
            }
        }
        Ok(*address)
    }

    /// The files of a static site, which lie in `folder` of a tree.
    fn site(
        &self,
        app: &Name,
        (spec, site): (&Spec, &Site),
        inputs: &Inputs,
        tree: PathBuf,
        folder: &str,
    ) -> Result<Program, Failure> {
        let found = folder_in(&tree, folder).ok_or_else(|| Failure {
            reason: format!(
                "directory `{}` not found in the build output; check the app's `static` field",
                site.folder
            ),
            permanent: true,
        })?;
        let site = onward_runner_drivers::site::Site {
            folder: found,
            build: Builds::name(inputs),
            spa: site.spa,
            heeds_rules: spec.lineage.heeds_source,
        };
        let address = self.local_address(app, Protocol::Http);
        Ok(Program::Site { site, tree, address })
    }
}
