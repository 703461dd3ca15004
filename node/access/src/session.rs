//! Authorized access to state and log. Every request takes it in the name of a caller, whose rights are
//! looked up in the very state that is read, so that a revocation holds for reads as it does for writes.

use crate::grants::{RecentGrants, TokenGrants};
use crate::uses::Uses;
use onward_node::{Freshness, Past, PastError, Proposal, ProposeError, Proposer, ReadError, Reader};
use onward_statemachine::access::{
    Grants, Hash, Kind, Objects, Refusal, Verb, allows_keys, built_in, is_required, missing, reading,
};
use onward_statemachine::recovery;
use onward_statemachine::services::kv::retention::Logged;
use onward_statemachine::system::{self, Clock};
use onward_statemachine::teams::{Object, Owned, StorageLeft};
use onward_statemachine::{
    Command, Fault, Millis, Order, Outcome, Revision, ValueVisitor, View, Visit, history, teams,
};
use std::sync::{Arc, LazyLock, OnceLock};

/// The identity behind a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Caller {
    /// A caller that controls the server itself: everything is allowed.
    Trusted,
    /// An anonymous caller, while access is not required. It may not set up the access that applies once it is.
    Anybody,
    /// A caller that signed in with this token.
    Token(String),
}

/// Whose share of a server's resources a request uses.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Party {
    /// May also use the reserve.
    Administrator,
    /// Members can create tokens, so a share for each token would limit nothing.
    Team(String),
    Token(String),
}

/// The permission that a request needs before its work begins.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Need {
    pub verb: Verb,
    /// The kind of object; `None` for any kind.
    pub kind: Option<Kind>,
    pub name: Name,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Name {
    /// The object of this name, empty for the only one of its kind.
    One(Vec<u8>),
    All,
    /// Some objects: the answer is limited to those that the caller may see.
    Some,
}

impl Need {
    /// The needed permission that `grants` lack, if any.
    fn missing(&self, view: &dyn View, grants: &Grants) -> Result<Option<String>, Fault> {
        if !self.is_met(grants) && !self.is_about_free_name(view, grants)? {
            return Ok(Some(self.describe()));
        }
        match self.written_app() {
            Some(app) => Ok(grants.withheld(view, app)?.map(|secret| reading(&secret))),
            None => Ok(None),
        }
    }

    /// Whether the request names an object that does not exist, and that the caller could create for their team.
    fn is_about_free_name(&self, view: &dyn View, grants: &Grants) -> Result<bool, Fault> {
        match (self.verb, self.kind, &self.name) {
            (Verb::Read | Verb::Write, Some(kind), Name::One(name)) => may_claim(view, grants, kind, name),
            _ => Ok(false),
        }
    }

    /// The app that is to be written: that needs its secrets, too, which only the state tells.
    fn written_app(&self) -> Option<&[u8]> {
        match (self.verb, self.kind, &self.name) {
            (Verb::Write, Some(Kind::App), Name::One(app)) => Some(app),
            _ => None,
        }
    }

    fn is_met(&self, grants: &Grants) -> bool {
        let objects = match &self.name {
            Name::One(name) => Objects::One(name),
            Name::All => Objects::Prefix(b""),
            Name::Some => Objects::Some,
        };
        let mut kinds = match &self.kind {
            Some(kind) => std::slice::from_ref(kind),
            None => Kind::ALL,
        }
        .iter();
        kinds.any(|kind| grants.allow(self.verb, *kind, objects))
    }

    fn describe(&self) -> String {
        let kind = self.kind.map_or("object", Kind::name);
        match &self.name {
            Name::One(name) if name.is_empty() => format!("{} {kind}", self.verb),
            Name::One(name) => format!(
                "{} {kind}/{}",
                self.verb,
                String::from_utf8_lossy(name).escape_debug()
            ),
            Name::All => format!("{} {kind}/*", self.verb),
            Name::Some => format!("{} any {kind}", self.verb),
        }
    }
}

fn may_claim(view: &dyn View, grants: &Grants, kind: Kind, name: &[u8]) -> Result<bool, Fault> {
    let object = Objects::One(name).owned(kind);
    object.map_or(Ok(false), |object| grants.may_claim(view, &object))
}

/// Why nothing was read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Denied {
    #[error(transparent)]
    Refused(#[from] Refusal),
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error(transparent)]
    Past(#[from] PastError),
}

/// Why a command has no outcome.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NotProposed {
    #[error(transparent)]
    Refused(#[from] Refusal),
    #[error(transparent)]
    Propose(#[from] ProposeError),
}

/// The result of a read, and how fresh it is.
#[derive(Debug)]
pub struct ReadResult<T> {
    pub value: T,
    pub revision: Revision,
    /// How old a local answer is, in ms.
    pub age_ms: Option<u64>,
}

/// A view of the state, with the caller's permissions on it.
pub struct AuthorizedView<'a> {
    view: &'a dyn View,
    grants: &'a Grants,
}

impl<'a> AuthorizedView<'a> {
    /// All of `view`.
    pub fn whole(view: &'a dyn View) -> Self {
        AuthorizedView {
            view,
            grants: &Grants::All,
        }
    }

    pub fn may_read(&self, kind: Kind, name: &[u8]) -> bool {
        self.grants.allow(Verb::Read, kind, Objects::One(name))
    }

    /// Whether a name is free, and the caller could use it for their team.
    ///
    /// # Errors
    /// If the state cannot be read.
    pub fn may_claim(&self, kind: Kind, name: &[u8]) -> Result<bool, Fault> {
        may_claim(self.view, self.grants, kind, name)
    }

    /// Calls `read` with this view and the caller's permissions for the events of an earlier revision.
    pub fn as_of<T>(&self, revision: Revision, read: impl FnOnce(&AuthorizedView<'_>) -> T) -> T {
        read(&AuthorizedView {
            view: self.view,
            grants: &self.grants.as_of(revision),
        })
    }

    /// As [`Grants::next_readable`].
    pub fn next_readable(&self, kind: Kind, name: &[u8]) -> Option<&[u8]> {
        self.grants.next_readable(kind, name)
    }

    /// The caller's permissions.
    pub fn grants(&self) -> &Grants {
        self.grants
    }

    /// Whether the caller may see everything, so that no filtering is needed.
    pub fn is_whole(&self) -> bool {
        *self.grants == Grants::All
    }
}

impl View for AuthorizedView<'_> {
    fn find(&self, key: &[u8], found: ValueVisitor<'_>) -> Result<(), Fault> {
        self.view.find(key, found)
    }
    fn get_many(&self, keys: &[Vec<u8>]) -> Result<Vec<Option<Vec<u8>>>, Fault> {
        self.view.get_many(keys)
    }
    fn scan(&self, from: &[u8], to: &[u8], order: Order, visit: Visit<'_>) -> Result<(), Fault> {
        self.view.scan(from, to, order, visit)
    }
}

/// The ports of a node, used in the name of a caller.
#[derive(Clone)]
pub struct Session {
    node: Arc<Node>,
    /// Shared, since a request copies its session several times.
    asker: Arc<Asker>,
}

/// What all sessions of a node share.
struct Node {
    proposer: Arc<dyn Proposer>,
    reader: Arc<dyn Reader>,
    uses: Arc<Uses>,
    recent: RecentGrants,
}

struct Asker {
    caller: Caller,
    need: Option<Need>,
    /// The caller's permissions when the request was first checked.
    admitted_with: OnceLock<TokenGrants>,
}

impl Session {
    /// A session that may do everything.
    pub fn trusted(proposer: Arc<dyn Proposer>, reader: Arc<dyn Reader>) -> Self {
        Session {
            node: Arc::new(Node {
                proposer,
                reader,
                uses: Arc::default(),
                recent: RecentGrants::default(),
            }),
            asker: Arc::new(Asker {
                caller: Caller::Trusted,
                need: None,
                admitted_with: OnceLock::new(),
            }),
        }
    }

    /// This session for `caller`, whose request requires `need` throughout. The use of a token is recorded.
    pub fn of(&self, caller: Caller, need: Option<Need>) -> Self {
        let session = Session {
            node: self.node.clone(),
            asker: Arc::new(Asker {
                caller,
                need,
                admitted_with: OnceLock::new(),
            }),
        };
        session.note_use();
        session
    }

    fn note_use(&self) {
        if let Caller::Token(token) = &self.asker.caller {
            self.node.uses.add(token, &self.node.proposer, &*self.node.reader);
        }
    }

    pub fn caller(&self) -> &Caller {
        &self.asker.caller
    }

    /// The party of an admitted caller.
    pub fn party(&self) -> Party {
        let Caller::Token(token) = &self.asker.caller else {
            return Party::Administrator;
        };
        let Some(TokenGrants { grants, .. }) = self.asker.admitted_with.get() else {
            return Party::Token(token.clone());
        };
        if grants.allow(Verb::Write, Kind::Cluster, Objects::ONLY) {
            return Party::Administrator;
        }
        let mut teams = grants.teams_with_names().into_iter();
        let team = teams.find(|team| team != teams::DEFAULT);
        team.map_or_else(|| Party::Token(token.clone()), Party::Team)
    }

    /// What the storage quota allows for an object that the caller stores content for. A new one goes to the caller's team.
    ///
    /// # Errors
    /// If the state cannot be read.
    pub fn storage_left(&self, view: &dyn View, object: &Object) -> Result<Option<StorageLeft>, Fault> {
        let team = match (teams::owner(view, object)?.team, self.party()) {
            (owner, Party::Team(own)) if owner == teams::DEFAULT && teams::is_free(view, object)? => own,
            (owner, _) => owner,
        };
        teams::storage_left(view, &team, (object.kind == Owned::File).then_some(&object.name))
    }

    /// The token with a secret of this hash, as far as this node knows.
    pub fn token_of(&self, hash: &Hash) -> Option<String> {
        let Node { reader, recent, .. } = &*self.node;
        let known = recent.known_name(reader.stamp().applied, hash);
        known.or_else(|| reader.read(|view| recent.name(view, hash)))
    }

    /// Whether the caller has what their request needs. It reads the state only if an earlier request does not tell.
    ///
    /// # Errors
    /// Where not.
    pub fn admit(&self) -> Result<(), Refusal> {
        let Node {
            proposer,
            reader,
            recent,
            ..
        } = &*self.node;
        if let Asker {
            caller: Caller::Token(token),
            need: Some(need),
            ..
        } = &*self.asker
            && need.written_app().is_none()
            && let Some(found) = recent.known(reader.stamp().applied, token, proposer.now())
            && need.is_met(&found.grants)
        {
            self.asker.admitted_with.get_or_init(|| found);
            return Ok(());
        }
        self.look(|_| Ok(()))
    }

    /// The caller's permissions at `now`. The time is read before the view is taken, since calls to ports may not nest.
    fn grants(
        &self,
        view: &dyn View,
        clock: &Clock,
        now: Millis,
    ) -> Result<Result<Arc<Grants>, Refusal>, Fault> {
        let Caller::Token(token) = &self.asker.caller else {
            return Ok(Ok(Arc::new(Grants::All)));
        };
        let found = match self.node.recent.of(view, clock, token, now)? {
            Ok(found) => found,
            Err(refusal) => return Ok(Err(refusal)),
        };
        // A stream must not outlive its token because another one has taken the name.
        if self
            .asker
            .admitted_with
            .get()
            .is_some_and(|first| first.created != found.created)
        {
            return Ok(Err(Refusal::TokenUnknown { token: token.clone() }));
        }
        let grants = Arc::clone(&found.grants);
        let missing = match &self.asker.need {
            Some(need) => need.missing(view, &grants)?,
            None => None,
        };
        Ok(match missing {
            Some(missing) => Err(grants.refusal(token, missing)),
            None => {
                self.asker.admitted_with.get_or_init(|| found);
                Ok(grants)
            }
        })
    }

    /// Whether the caller is still authorized: for work that continues after admission.
    pub fn is_good(&self) -> bool {
        match self.asker.caller {
            Caller::Trusted => true,
            Caller::Anybody => !self.node.reader.read(|view| is_required(view)),
            Caller::Token(_) => {
                self.note_use();
                self.look(|_| Ok(())).is_ok()
            }
        }
    }

    /// Reads whatever this node has now, if the caller may.
    ///
    /// # Errors
    /// Where the caller may not.
    pub fn look<T>(&self, read: impl FnOnce(&AuthorizedView<'_>) -> Result<T, Fault>) -> Result<T, Refusal> {
        self.look_stamped(read).map(|(_, value)| value)
    }

    /// As [`Session::look`], with the revision that was read.
    fn look_stamped<T>(
        &self,
        read: impl FnOnce(&AuthorizedView<'_>) -> Result<T, Fault>,
    ) -> Result<(Revision, T), Refusal> {
        let now = self.node.proposer.now();
        self.node.reader.read(|view| {
            let clock = system::clock(view)?;
            Ok(match self.grants(view, &clock, now)? {
                Ok(grants) => Ok((
                    clock.revision,
                    read(&AuthorizedView {
                        view,
                        grants: &grants,
                    })?,
                )),
                Err(refusal) => Err(refusal),
            })
        })
    }

    /// Waits until this replica is as fresh as asked, then reads one consistent view of it; with `at`, of what it was then.
    ///
    /// # Errors
    /// Where the caller may not, or nobody confirms the state, or it is no longer kept.
    pub async fn read<T>(
        &self,
        freshness: Freshness,
        at: Option<Revision>,
        read: impl FnOnce(&AuthorizedView<'_>) -> Result<T, Fault> + Send,
    ) -> Result<ReadResult<T>, Denied> {
        if let Freshness::AtLeast(revision) = freshness {
            let checked = self
                .node
                .reader
                .read(|view| recovery::check_revision(view, revision));
            checked.map_err(PastError::Lost)?;
        }
        let stamp = self.node.reader.barrier(freshness).await?;
        if let Some(at) = at {
            let value = self.read_at(at, read).await?;
            // Past state is reconstructed from the present state.
            let head = self.node.reader.read(|view| Ok(system::clock(view)?.revision));
            self.confirm_state(freshness, head).await?;
            return Ok(ReadResult {
                value,
                revision: at,
                age_ms: None,
            });
        }
        let (revision, value) = self.look_stamped(read)?;
        self.confirm_state(freshness, revision).await?;
        let age_ms = (freshness == Freshness::Local).then_some(stamp.age_ms);
        Ok(ReadResult {
            value,
            revision,
            age_ms,
        })
    }

    /// Waits until other members confirm the state read at `seen`, unless the caller accepts local reads.
    async fn confirm_state(&self, freshness: Freshness, seen: Revision) -> Result<(), ReadError> {
        if freshness == Freshness::Linearizable {
            self.node.reader.confirm_state(seen).await?;
        }
        Ok(())
    }

    /// Reads the state as of `at`, which is the present state if nothing happened since. The caller's present
    /// permissions apply.
    async fn read_at<T>(
        &self,
        at: Revision,
        read: impl FnOnce(&AuthorizedView<'_>) -> Result<T, Fault> + Send,
    ) -> Result<T, Denied> {
        let (head, now) = (self.node.reader.stamp().applied, self.node.proposer.now());
        let found = self.node.reader.read(|view| {
            let grants = match self.grants(view, &system::clock(view)?, now)? {
                Ok(grants) => grants.as_of(at).into_owned(),
                Err(refusal) => return Ok(Err(refusal)),
            };
            if let Asker {
                caller: Caller::Token(token),
                need: Some(need),
                ..
            } = &*self.asker
                && !need.is_met(&grants)
            {
                return Ok(Err(grants.refusal(token, need.describe())));
            }
            if history::check(view, at, head)?.is_ok() && history::is_present(view, at)? {
                let value = read(&AuthorizedView {
                    view: &Logged::of(view)?,
                    grants: &grants,
                })?;
                return Ok(Ok(Ok(value)));
            }
            Ok(Ok(Err((read, grants))))
        });
        let (read, grants) = match found? {
            Ok(value) => return Ok(value),
            Err(left) => left,
        };
        let past = self.past(at).await?;
        Ok(past.read(|view| {
            read(&AuthorizedView {
                view: &Logged::of(view)?,
                grants: &grants,
            })
        }))
    }

    /// The state as of `at`, of which the caller must not be shown more than they may see.
    ///
    /// # Errors
    /// Where it cannot be put together.
    pub async fn past(&self, at: Revision) -> Result<Arc<dyn Past>, PastError> {
        self.node.reader.past(at).await
    }

    /// Proposes a command, if the caller may, and waits for its outcome. The log checks the permission again.
    ///
    /// # Errors
    /// Where the caller may not, or there is no outcome.
    pub async fn propose(&self, proposal: Proposal, deadline_ms: u64) -> Result<Outcome, NotProposed> {
        // Key-value writes are the most frequent commands, and their permissions depend only on the rules.
        let grants = match self.asker.caller {
            Caller::Anybody => Some(&*OPEN),
            _ => self.asker.admitted_with.get().map(|first| &*first.grants),
        };
        if !grants.is_some_and(|grants| allows_keys(grants, &proposal.command)) {
            self.permit(&proposal.command)?;
        }
        Ok(self.node.proposer.propose(proposal, deadline_ms).await?)
    }

    /// Whether the caller may propose this.
    ///
    /// # Errors
    /// Where not.
    pub fn permit(&self, command: &Command) -> Result<(), Refusal> {
        let token = match &self.asker.caller {
            Caller::Trusted => return Ok(()),
            Caller::Anybody => {
                let missing = self.node.reader.read(|view| missing(view, &OPEN, command));
                return missing.map_or(Ok(()), |missing| Err(Refusal::OnlyLocally { missing }));
            }
            Caller::Token(token) => token,
        };
        let refusal = self.look(|view| {
            let missing = missing(view.view, view.grants, command)?;
            Ok(missing.map(|missing| view.grants.refusal(token, missing)))
        })?;
        refusal.map_or(Ok(()), Err)
    }
}

/// Everybody's permissions while access is not required: all but making tokens, roles and invitations.
static OPEN: LazyLock<Grants> = LazyLock::new(|| Grants::rules(built_in("operator").unwrap_or_default()));
