//! What the operator does, and the faults that strike. To add either, write a function, and list it in [`ACTIONS`].
//!
//! An action must do nothing if it does not apply, so that any step can be removed from a plan.

mod advice;
mod api;
mod apps;
mod data;
mod faults;
mod nodes;
pub mod sequence;
mod teams;

pub use advice::settle;

use crate::cluster::log::Log;
use crate::plan::Target;
use crate::site::Site;
use crate::workloads::Workload;
use crate::writes::Writes;
use api::Api;
use onward_statemachine::Millis;
use onward_statemachine::deployments::addons::replication;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::data as app_data;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::pin::Pin;
use std::rc::Rc;

/// `None` if the action did not apply, or was refused.
type Done = Option<()>;

pub struct Operator {
    site: Site,
    api: Api,
    cluster_backup: RefCell<Option<ClusterBackup>>,
}

struct ClusterBackup {
    log: Log,
    taken_at: Millis,
    /// What each app had to serve then.
    writes: BTreeMap<Name, Writes>,
}

/// The arguments of an action.
#[derive(Clone)]
pub struct Call {
    operator: Rc<Operator>,
    target: Target,
    /// Selects among the alternatives that the action has.
    choice: usize,
}

/// What an action can be aimed at.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Aim {
    App,
    Wiki,
    Database,
    /// A host, the leader, or the host that has an app's data.
    Host,
    Site,
}

pub struct Action {
    pub name: &'static str,
    pub aim: Aim,
    /// How often plans have it.
    pub weight: u32,
    pub run: fn(Call) -> Pin<Box<dyn Future<Output = Done>>>,
}

macro_rules! actions {
    ($($module:ident::$name:ident $aim:ident $weight:literal,)*) => {
        pub static ACTIONS: &[Action] = &[$(Action {
            name: stringify!($name),
            aim: Aim::$aim,
            weight: $weight,
            run: |call| Box::pin(async move { $module::$name(&call).await }),
        }),*];
    };
}

actions![
    apps::deploy App 6,
    apps::deploy_broken App 1,
    apps::roll_back App 1,
    apps::scale Wiki 2,
    apps::stop App 1,
    apps::start App 3,
    apps::run_job Wiki 3,
    apps::run_batch_job Wiki 1,
    apps::enable_failover App 3,
    apps::delete App 2,
    apps::delete_last_copy App 1,
    apps::delete_permanently App 1,
    apps::remove_database Database 1,
    apps::restore_deleted Site 5,
    apps::empty_trash Site 1,
    teams::create_team Site 1,
    teams::suspend_team Site 1,
    teams::resume_team Site 2,
    teams::purge_team Site 1,
    teams::reuse_name App 1,
    data::back_up App 10,
    data::verify Database 2,
    data::restore App 4,
    data::restore_default App 3,
    data::recover Database 4,
    data::limit_archive Database 1,
    data::flush_archive Database 1,
    data::undo App 4,
    data::cancel App 6,
    data::move_data App 5,
    data::use_copy App 2,
    data::delete_copy App 2,
    data::delete_backup App 1,
    data::acknowledge App 1,
    data::start_without_data App 1,
    data::import Database 1,
    data::restore_copy Database 2,
    data::change_options Database 2,
    data::replicate Database 4,
    data::unreplicate Database 1,
    data::switch_over Database 2,
    data::promote Database 1,
    data::upgrade Database 3,
    data::rotate_password Database 1,
    data::share Database 1,
    nodes::drain Host 1,
    nodes::evacuate Host 2,
    nodes::resume Site 3,
    nodes::remove_node Host 2,
    nodes::replace_node Host 2,
    nodes::join Site 3,
    nodes::downgrade_agent Host 1,
    nodes::upgrade_agents Site 1,
    nodes::back_up_cluster Site 2,
    nodes::restore_cluster Site 1,
    nodes::drill Site 1,
    nodes::switch_site Site 1,
    nodes::force_switch Site 1,
    faults::crash Host 5,
    faults::power_off Host 5,
    faults::pause Host 3,
    faults::partition Host 4,
    faults::delay_reports Host 4,
    faults::fill_disk Host 2,
    faults::fail_disk Host 2,
    faults::crash_loop Host 2,
    faults::stop_servers Site 1,
    faults::kill_replicas App 2,
    faults::hang_database Database 2,
    faults::power_off_member Database 3,
    faults::lose_directory App 2,
    faults::empty_directory App 1,
    faults::lose_machine Host 2,
    faults::take_snapshot Host 1,
    faults::revert_to_snapshot Host 1,
    faults::drop_wal Database 1,
    faults::bulk_load Database 1,
    faults::skip_time Site 1,
];

impl Operator {
    pub fn new(site: &Site) -> Rc<Self> {
        Rc::new(Operator {
            site: site.clone(),
            api: Api::new(site),
            cluster_backup: RefCell::default(),
        })
    }

    pub fn call(self: &Rc<Self>, target: Target, choice: usize) -> Call {
        Call {
            operator: Rc::clone(self),
            target,
            choice,
        }
    }
}

impl std::ops::Deref for Call {
    type Target = Operator;

    fn deref(&self) -> &Operator {
        &self.operator
    }
}

impl Call {
    fn workload(&self) -> Option<Workload> {
        match self.target {
            Target::Workload(workload) => Some(workload),
            _ => None,
        }
    }

    /// The app that owns the target's data.
    fn owner(&self) -> Option<Name> {
        let workload = self.workload()?;
        self.site.read(|view| workload.owner(view))
    }

    /// The owner, or the primary of its replicated database.
    fn writer(&self) -> Option<Name> {
        let owner = self.owner()?;
        let group = self.site.read(|view| replication::working_group(view, &owner));
        Some(group.and_then(|(_, group)| group.primary).unwrap_or(owner))
    }

    fn host(&self) -> Option<usize> {
        match self.target {
            Target::Host(host) => Some(host % self.site.lock().hosts.len()),
            Target::Leader | Target::Site => self.site.lock().cluster.leader,
            Target::Workload(_) => {
                let writer = self.writer()?;
                let data = self.site.read(|view| app_data::get(view, &writer))?;
                self.site.lock().host_of(data.node)
            }
        }
    }

    fn pick<T>(&self, choices: impl IntoIterator<Item = T>) -> Option<T> {
        let mut choices = Vec::from_iter(choices);
        let index = self.choice.checked_rem(choices.len())?;
        Some(choices.swap_remove(index))
    }
}
