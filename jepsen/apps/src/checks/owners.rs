//! Nothing passes from one owner of a name to the next.

use super::Check;
use crate::site::State;
use crate::writes::Writes;
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::data;
use onward_statemachine::teams;

impl State {
    /// Fails if the team that has claimed an app's name can read writes from before its claim in this content.
    pub fn check_owner(&mut self, app: &Name, content: &Writes, place: &str) {
        let Some(claim) = self.read(|view| teams::claim(view, app)) else {
            return;
        };
        let last = self.last_write_at.get(&claim).copied().unwrap_or_default();
        let earlier = content.among(&Writes::from_iter(1..=last));
        if !earlier.is_empty() {
            let text = format!(
                "{place} of `{app}` has writes {earlier}, which are from an earlier owner of the name"
            );
            self.violate(Check::Owners, Some(app), text);
        }
    }

    /// Checks the directories and backups that each team can restore or download.
    pub fn check_owners(&mut self) {
        for (app, row) in self.read(data::all_directories) {
            for copy in &row.copies {
                self.check_owner(&app, &self.content_of(copy.id()), "a listed directory");
            }
        }
        for (app, backups) in self.read(data::all_backups) {
            let content = self.in_archives(backups.kept.iter().map(|it| it.digest).collect());
            self.check_owner(&app, &content, "a backup");
        }
    }
}
