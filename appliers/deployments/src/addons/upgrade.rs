//! Moves a managed server to another major version.
//!
//! The hook's `upgrade` locks the app out and saves the data. The next release's `serve` converts it, and its `ensure` lets the
//! app in again. Until then, a server of the earlier version returns to its own directory, which has not changed.

use super::hook::{AddonHook, default_image};
use super::operations::Operation;
use super::provision::failed_deploy;
use onward_statemachine::Command;
use onward_statemachine::deployments::addons::{Service, Upgrade};
use onward_statemachine::deployments::apps;
use onward_statemachine::deployments::data::DirectoryCommand;

impl Operation<'_> {
    /// The commands that deploy the requested version, unless the server already runs it.
    pub(super) async fn upgrade(
        &self,
        service: &Service,
        hook: &AddonHook,
    ) -> Result<Option<Vec<Command>>, String> {
        let options = self.options();
        let Some((upgrade, version)) = self.configuration.upgrade.zip(options.version.as_deref()) else {
            return Ok(None);
        };
        let kind = &self.task.id.kind;
        if !hook.supports("upgrade") {
            return Err(format!(
                "add-on `{kind}` has no upgrades in place; fill a new add-on with `onward addon copy`"
            ));
        }
        if let Some(reason) = self
            .pass
            .read(|view| failed_deploy(view, &service.app, self.task.requested))
        {
            return Err(format!("version {version} does not start: {reason}"));
        }
        let present = self
            .run_in_instance(service, &["./hook", "version"], None)
            .await?;
        let present = present.trim();
        if present == version {
            return Ok(None);
        }
        if upgrade == Upgrade::Convert && version.parse::<u32>().ok() < present.parse().ok() {
            return Err(format!(
                "expected a major version above {present}; to return to the data from before an upgrade, pass `--use-old-data`"
            ));
        }
        let row = self
            .pass
            .read(|view| apps::get(view, &service.app))
            .ok_or("the service app does not exist")?;
        let mut spec = self.updated(hook, row.spec.clone())?;
        if spec.is_contained() != row.spec.is_contained() {
            return Err("an add-on that runs without a container cannot change to an image".to_owned());
        }
        if spec.is_contained() && options.image.is_none() {
            if self.node.config.get().addon_images.contains_key(kind) {
                return Err(
                    "the add-on runs the site's image; specify the new one with `--image`".to_owned(),
                );
            }
            spec.container.base_image = default_image(kind, Some(version));
        }
        if spec.container.base_image == row.spec.container.base_image {
            self.run_in_instance(service, &["./hook", "check", version], None)
                .await?;
        }
        let method = match upgrade {
            Upgrade::Convert => "convert",
            Upgrade::UseOldData => "old-data",
        };
        let exit = self
            .node
            .run_to_end(
                self.pass,
                &service.app,
                &["./hook", "upgrade", version, method],
                None,
            )
            .await;
        let exit = exit.ok_or("the upgrade was interrupted")?;
        if exit.status != 0 {
            return Err(exit.describe());
        }
        let mut commands = self.deploy_with_hook(service, spec, row.modified).await?;
        commands.push(DirectoryCommand::CloseChain.on(&service.app));
        Ok(Some(commands))
    }
}
