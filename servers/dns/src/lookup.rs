//! A question on its way to its answer: along aliases and delegations, through the cluster's own names and those of others
//! (RFC 1034, 4.3.2 and 5.3.3).

use crate::answer::{Notes, Resolution, Rrset};
use crate::authority::{Asker, Authority, Own};
use crate::cache::Source;
use crate::config::Config;
use crate::records::{ALIASES_MAX, ANY, target_of};
use crate::resolve::{Question, Resolver};
use domain::base::iana::OptRcode;
use onward_access::Networks;
use onward_node::{BoxFuture, QueryTrace};
use onward_statemachine::dns::zones::{Name, kind};
use std::cell::RefCell;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

/// How long the servers of a delegation may take before the name is asked for as any other.
const DELEGATION_PATIENCE: Duration = Duration::from_secs(3);
/// The most referrals that are followed, name servers whose addresses are looked up, and such lookups inside each other.
const REFERRALS_MAX: usize = 8;
const SERVERS_MAX: usize = 4;
const NESTING_MAX: u8 = 2;

/// A question, and as much of its answer as there is.
pub(crate) struct Chain {
    pub(crate) found: Resolution,
    /// The zone that has the first name; the root where none has.
    pub(crate) zone: Name,
    /// The name that is to be answered next.
    name: Name,
    kind: u16,
    asker: Asker,
    /// The names that were answered.
    passed: Vec<Name>,
    /// For how many other questions this one finds a name server.
    nesting: u8,
    /// The explanation, where one is wanted.
    steps: Option<Vec<String>>,
}

/// A name that other servers have to answer.
pub(crate) enum Open {
    /// Those of `dns.forward` or `dns.recursion`; with the answer for where they give none.
    Outside(Option<Resolution>),
    /// Those that this referral names.
    Delegated(Resolution),
}

impl Chain {
    pub(crate) fn new(name: Name, kind: u16, asker: Asker) -> Self {
        Chain {
            found: Resolution::new(OptRcode::REFUSED),
            zone: Name::default(),
            name,
            kind,
            asker,
            passed: Vec::new(),
            nesting: 0,
            steps: None,
        }
    }

    /// Adds the answer for the present name, and returns whether the chain goes on, with `target`.
    fn add(&mut self, mut step: Resolution, target: Option<Name>) -> bool {
        if target.is_some() {
            // Of the rest, only the proofs about an alias still hold.
            step.authorities
                .retain(|set| [kind::NSEC, kind::NSEC3, kind::RRSIG].contains(&set.kind));
        }
        // They are of the zone that everybody sees.
        if self.asker.view.is_some() && step.cut().is_none() {
            step.additionals.clear();
        }
        if !self.passed.is_empty() {
            let before = &mut self.found;
            // An alias is an answer, also where nobody may be asked for its target.
            if step.code == OptRcode::REFUSED {
                return false;
            }
            step.is_authoritative = before.is_authoritative && !step.is_resolved;
            step.is_authentic &= before.is_authentic;
            step.is_open_ended = before.is_open_ended;
            step.gap = None;
            step.source = step
                .source
                .filter(|source| before.source.as_ref() == Some(source));
            step.answers.splice(..0, before.answers.drain(..));
            step.authorities.splice(..0, before.authorities.drain(..));
        }
        step.is_resolved = self.asker.resolves;
        self.found = step;
        let Some(target) = target else { return false };
        self.passed.push(std::mem::replace(&mut self.name, target));
        self.passed.len() < ALIASES_MAX && !self.passed.contains(&self.name)
    }

    /// The target of the alias at `name` among `answers`, unless the alias itself is asked for.
    fn target(&self, answers: &[Rrset], name: &Name) -> Option<Name> {
        let alias = answers
            .iter()
            .find(|set| set.kind == kind::CNAME && set.name == *name);
        let alias = alias.filter(|_| ![kind::CNAME, ANY].contains(&self.kind))?;
        target_of(alias.set.data.iter().next()?)
    }

    fn question(&self) -> Question {
        Question {
            name: self.name.clone(),
            kind: self.kind,
            wants_signatures: self.asker.wants_signatures,
            is_unchecked: self.asker.is_unchecked,
        }
    }
}

pub(crate) struct Lookup {
    pub(crate) authority: Authority,
    pub(crate) resolver: Arc<Resolver>,
    /// The clients that may have names of others.
    resolving: Networks,
    views: Vec<(Arc<str>, Networks)>,
}

impl Lookup {
    pub(crate) fn new(authority: Authority, config: &Config) -> Self {
        let views = config
            .views
            .iter()
            .map(|(name, clients)| (name.as_str().into(), clients.clone()));
        Lookup {
            authority,
            resolver: Arc::new(Resolver::new(config)),
            resolving: config.resolve.clone(),
            views: views.collect(),
        }
    }

    /// The number of the view that has the narrowest network with this client.
    fn view_of(&self, client: Option<IpAddr>) -> Option<usize> {
        let matches = self.views.iter().zip(0..);
        let matches =
            matches.filter_map(|((_, clients), number)| Some((clients.longest_match(client?)?, number)));
        matches.max().map(|(_, number)| number)
    }

    fn resolves_for(&self, client: Option<IpAddr>) -> bool {
        client.is_some_and(|client| self.resolving.contain(client))
    }

    /// A number that clients share if they get the same answers.
    pub(crate) fn class_of(&self, client: Option<IpAddr>) -> u8 {
        let view = self.view_of(client).map_or(0, |number| number as u8 + 1);
        view << 1 | u8::from(self.resolves_for(client))
    }

    pub(crate) fn asker(&self, client: Option<IpAddr>, wants_recursion: bool) -> Asker {
        Asker {
            view: self
                .view_of(client)
                .map(|number| Arc::clone(&self.views[number].0)),
            resolves: wants_recursion && self.resolves_for(client),
            ..Asker::default()
        }
    }

    /// Whether [`Lookup::walk`] would take its answer from this source alone.
    pub(crate) fn is_answered_by(&self, source: &Source, name: &Name, client: Option<IpAddr>) -> bool {
        self.view_of(client).is_none()
            && self.resolver.suffix(name).map_or(0, Name::depth) <= source.zone.depth()
            && self.authority.is_answered_by(source, name)
    }

    /// Answers as far as the cluster itself can; `None` once the answer is whole.
    pub(crate) fn walk(&self, chain: &mut Chain) -> Option<Open> {
        loop {
            let notes = chain.steps.take().map(RefCell::new);
            let own = self
                .authority
                .answer(&chain.name, chain.kind, &chain.asker, Notes(notes.as_ref()));
            chain.steps = notes.map(RefCell::into_inner);
            let Some(Own {
                found,
                zone,
                is_fallback,
            }) = own
            else {
                // A zone that has the target may be made later.
                chain.found.source = None;
                return chain.asker.resolves.then_some(Open::Outside(None));
            };
            if chain.asker.resolves {
                let suffix = self.resolver.suffix(&chain.name).map_or(0, Name::depth);
                let is_generated = zone == *self.authority.zone.name() && !chain.name.is_within(&zone);
                match found.cut() {
                    _ if is_fallback => return Some(Open::Outside(Some(found))),
                    _ if suffix > zone.depth() && !is_generated => return Some(Open::Outside(None)),
                    Some(_) => return Some(Open::Delegated(found)),
                    None => {}
                }
            }
            if chain.passed.is_empty() {
                chain.zone = zone;
            }
            let target = chain
                .target(&found.answers, &chain.name)
                .filter(|_| chain.asker.crosses_zones());
            if !chain.add(found, target) {
                return None;
            }
        }
    }

    /// Asks other servers for what is open, and goes on until the answer is whole.
    pub(crate) fn complete<'a>(self: &'a Arc<Self>, chain: &'a mut Chain, open: Open) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let mut next = Some(open);
            while let Some(open) = next {
                let question = chain.question();
                if let Some(steps) = &mut chain.steps {
                    steps.extend(
                        self.resolver
                            .explain(&question, matches!(open, Open::Delegated(_))),
                    );
                }
                let (mut step, within) = match open {
                    Open::Outside(fallback) => {
                        let found = self.resolver.resolve(question).await;
                        let is_failed = [OptRcode::SERVFAIL, OptRcode::REFUSED].contains(&found.code);
                        (fallback.filter(|_| is_failed).unwrap_or(found), None)
                    }
                    Open::Delegated(referral) => {
                        let within = referral.cut().cloned();
                        let work = Arc::clone(self).delegated(referral, question.clone(), chain.nesting);
                        (self.resolver.remembered(question, work).await, within)
                    }
                };
                step.source = None;
                let target = self.rest_of(chain, &mut step, within.as_ref());
                next = chain.add(step, target).then(|| self.walk(chain)).flatten();
            }
        })
    }

    /// The name with which an answer of others goes on: the first target of an alias that is not theirs to answer, or that
    /// they left open. What they said from there on is dropped. The servers of a delegation answer `within` it alone.
    fn rest_of(&self, chain: &Chain, step: &mut Resolution, within: Option<&Name>) -> Option<Name> {
        let mut names = vec![chain.name.clone()];
        let is_theirs = |name: &Name| {
            let own = self
                .authority
                .answer(name, chain.kind, &chain.asker, Notes::default());
            let is_own =
                own.is_some_and(|own| !own.is_fallback && (within.is_none() || own.found.cut() != within));
            let is_same = self.resolver.suffix(name) == self.resolver.suffix(&chain.name);
            !is_own && is_same && within.is_none_or(|cut| name.is_within(cut))
        };
        while let Some(target) = chain
            .target(&step.answers, names.last()?)
            .filter(|_| names.len() < ALIASES_MAX)
        {
            let is_denied =
                step.code != OptRcode::NOERROR || step.authorities.iter().any(|set| set.kind == kind::SOA);
            if !is_theirs(&target) || !is_denied && !step.answers.iter().any(|set| set.name == target) {
                let is_passed = |set: &Rrset| names.contains(&set.name) || set.kind == kind::DNAME;
                step.answers.retain(is_passed);
                step.code = OptRcode::NOERROR;
                return Some(target);
            }
            names.push(target);
        }
        None
    }

    /// The answer of the servers that a zone of the cluster delegates to. Where they give none, one that others know.
    async fn delegated(
        self: Arc<Self>,
        mut referral: Resolution,
        question: Question,
        nesting: u8,
    ) -> Option<Resolution> {
        let follow = async {
            for _ in 0..REFERRALS_MAX {
                let cut = referral.cut()?.clone();
                let servers = self.servers_of(&referral, nesting).await;
                let found = Resolver::ask_authorities(&servers, &question, &cut).await?;
                match found.cut() {
                    None => return Some(found),
                    Some(next) if *next != cut && question.name.is_within(next) => referral = found,
                    Some(_) => return None,
                }
            }
            None
        };
        match timeout(DELEGATION_PATIENCE, follow).await.ok().flatten() {
            Some(found) => Some(found),
            // That outsiders do not know a private name says nothing.
            None => self
                .resolver
                .ask(&question)
                .await
                .filter(|found| !found.answers.is_empty()),
        }
    }

    /// The addresses of the name servers of a referral: its glue, or else those of their names.
    async fn servers_of(self: &Arc<Self>, referral: &Resolution, nesting: u8) -> Vec<IpAddr> {
        let glue = addresses(&referral.additionals);
        if !glue.is_empty() || nesting >= NESTING_MAX {
            return glue;
        }
        let sets = referral.authorities.iter().filter(|set| set.kind == kind::NS);
        let names: Vec<Name> = sets
            .flat_map(|set| set.set.data.iter().filter_map(target_of))
            .take(SERVERS_MAX)
            .collect();
        let lookups = names.into_iter().map(|name| async move {
            let mut chain = Chain::new(
                name,
                kind::A,
                Asker {
                    resolves: true,
                    ..Asker::default()
                },
            );
            chain.nesting = nesting + 1;
            self.finish(&mut chain).await;
            addresses(&chain.found.answers)
        });
        futures::future::join_all(lookups).await.concat()
    }

    async fn finish(self: &Arc<Self>, chain: &mut Chain) {
        if let Some(open) = self.walk(chain) {
            self.complete(chain, open).await;
        }
    }

    /// The answer that a client would get, with an explanation.
    pub(crate) async fn explain(self: &Arc<Self>, name: Name, kind: u16, client: IpAddr) -> QueryTrace {
        let asker = Asker {
            is_trusted: true,
            ..self.asker(Some(client), true)
        };
        let view = asker
            .view
            .as_ref()
            .map(|view| format!("client {client} matches view {view} (dns.views)"));
        let mut chain = Chain::new(name, kind, asker);
        chain.steps = Some(Vec::from_iter(view));
        self.finish(&mut chain).await;
        let (found, mut steps) = (chain.found, chain.steps.unwrap_or_default());
        if found.code == OptRcode::REFUSED && !chain.asker.resolves {
            steps.push(format!(
                "the name is not in any local zone, and {client} is not allowed to resolve external names \
                 (dns.resolve)"
            ));
        }
        let shown = |sets: Vec<Rrset>| {
            sets.into_iter()
                .map(|set| (set.name, set.kind, set.set))
                .collect()
        };
        QueryTrace {
            code: found.code.to_string(),
            is_authoritative: found.is_authoritative,
            answers: shown(found.answers),
            authorities: shown(found.authorities),
            steps,
        }
    }
}

/// The addresses among records.
fn addresses(sets: &[Rrset]) -> Vec<IpAddr> {
    let sets = sets
        .iter()
        .filter(|set| [kind::A, kind::AAAA].contains(&set.kind));
    let address = |data: &[u8]| {
        let four = <[u8; 4]>::try_from(data).map(IpAddr::from);
        four.or_else(|_| <[u8; 16]>::try_from(data).map(IpAddr::from))
            .ok()
    };
    sets.flat_map(|set| set.set.data.iter().filter_map(address))
        .collect()
}
