//! Code generated from the lists of [`areas`](crate::areas): the enums over all areas, and the dispatch of a value to
//! its area.

macro_rules! areas {
    ($($(#[$doc:meta])* $Area:ident $name:tt = $($Log:ident),+: $($folder:ident)::+;)*) => {
        /// An event: `area` and `event` name its type, and the other fields belong to that type.
        #[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize, utoipa::ToSchema)]
        #[serde(tag = "area", rename_all = "snake_case")]
        pub enum Event {
            $($(#[$doc])* $Area(crate::$($folder)::+::Event),)*
        }

        impl Event {
            /// The names of the areas, as `area` has them.
            pub const AREAS: [&'static str; [$($name),*].len()] = [$($name),*];

            /// The name of the area that an event belongs to.
            pub(crate) fn area(event: &onward_statemachine::Event) -> &'static str {
                match event {
                    $($(onward_statemachine::Event::$Log(_))|+ => $name,)*
                }
            }
        }

        impl From<onward_statemachine::Event> for Event {
            fn from(event: onward_statemachine::Event) -> Self {
                match event {
                    $($(onward_statemachine::Event::$Log(event) => Event::$Area(event.into()),)+)*
                }
            }
        }

        /// Finds the objects that an event affects.
        pub(crate) fn affected_objects(
            event: &onward_statemachine::Event,
            found: &mut std::collections::BTreeSet<Subject>,
        ) {
            use crate::history::AffectedObjects as _;
            match event {
                $($(onward_statemachine::Event::$Log(event) => event.affected_objects(found),)+)*
            }
        }

        /// The code of a refusal; of a batch, that of the command that was refused.
        pub(crate) fn code(refusal: &onward_statemachine::Refusal) -> crate::server::problem::Code {
            use crate::server::problem::Coded as _;
            match refusal {
                onward_statemachine::Refusal::Batch { refusal, .. } => code(refusal),
                $($(onward_statemachine::Refusal::$Log(refusal) => refusal.code(),)+)*
            }
        }

        /// The codes of all refusals.
        pub(crate) fn codes() -> Vec<crate::server::problem::Code> {
            use crate::server::problem::{Code, Coded};
            fn of<R: Coded>(_: fn(R) -> onward_statemachine::Refusal) -> &'static [Code] {
                R::CODES
            }
            [$($(of(onward_statemachine::Refusal::$Log),)+)*].concat()
        }

        /// Adds every route of the API.
        pub(crate) fn add_routes(routes: Routes) -> Routes {
            $(let routes = crate::$($folder)::+::routes(routes);)*
            OTHER_ROUTES.iter().fold(routes, |routes, add| add(routes))
        }
    };
}

macro_rules! commands {
    ($($(#[$doc:meta])* $Command:ident($($type:ident)::+): $Log:ident $(by $how:path)?;)*) => {
        /// One command of a batch: an object with one member, whose name is the kind of command.
        #[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize, utoipa::ToSchema)]
        #[serde(rename_all = "snake_case")]
        #[allow(clippy::large_enum_variant)] // clients make them as they are, and few live at a time
        pub enum Command {
            $($(#[$doc])* $Command($($type)::+),)*
        }

        impl TryFrom<Command> for onward_statemachine::Command {
            type Error = crate::wire::Invalid;
            fn try_from(command: Command) -> Result<Self, crate::wire::Invalid> {
                Ok(match command {
                    $(Command::$Command(command) => {
                        onward_statemachine::Command::$Log(crate::dispatch::of_log!(command $($how)?))
                    })*
                })
            }
        }
    };
}

/// The log's form of a command: its only one, or that which a function makes.
macro_rules! of_log {
    ($command:ident) => {
        $command.try_into()?
    };
    ($command:ident $how:path) => {
        $how($command)?
    };
}

macro_rules! subjects {
    ($($Subject:ident($($type:ident)::+);)*) => {
        /// An object of any area, as a subject of history.
        #[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
        pub(crate) enum Subject {
            $($Subject($($type)::+),)*
        }

        const _: () = {
            use crate::history::{Life, HistoryObject};
            use crate::server::problem::Problem;
            use onward_statemachine::{Fault, View};
            use std::collections::BTreeSet;
            use std::fmt;

            impl fmt::Display for Subject {
                fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                    match self {
                        $(Subject::$Subject(subject) => HistoryObject::write(subject, f),)*
                    }
                }
            }

            impl Subject {
                pub(crate) const FORMS: &[&str] = &[$(<$($type)::+ as HistoryObject>::FORM),*];

                pub(crate) fn access_key(&self) -> (crate::server::access::Kind, std::borrow::Cow<'_, [u8]>) {
                    match self {
                        $(Subject::$Subject(subject) => HistoryObject::access_key(subject),)*
                    }
                }

                pub(crate) fn parse(text: &[u8]) -> Result<Option<Self>, Problem> {
                    $(if let Some(subject) = <$($type)::+ as HistoryObject>::parse(text)? {
                        return Ok(Some(Subject::$Subject(subject)));
                    })*
                    Ok(None)
                }

                pub(crate) fn stored(self, view: &dyn View) -> Result<Self, Fault> {
                    Ok(match self {
                        $(Subject::$Subject(subject) => Subject::$Subject(HistoryObject::stored(subject, view)?),)*
                    })
                }

                pub(crate) fn is_affected_by(&self, event: &onward_statemachine::Event) -> bool {
                    match self {
                        $(Subject::$Subject(subject) => HistoryObject::is_affected_by(subject, event),)*
                    }
                }

                pub(crate) fn lifetime(&self, view: &dyn View) -> Result<Option<Life>, Fault> {
                    match self {
                        $(Subject::$Subject(subject) => HistoryObject::lifetime(subject, view),)*
                    }
                }

                pub(crate) fn value(&self, view: &dyn View) -> Result<Option<Value>, Fault> {
                    match self {
                        $(Subject::$Subject(subject) => HistoryObject::value(subject, view),)*
                    }
                }

                pub(crate) fn parts(&self, view: &dyn View, found: &mut BTreeSet<Subject>) -> Result<(), Fault> {
                    match self {
                        $(Subject::$Subject(subject) => HistoryObject::parts(subject, view, found),)*
                    }
                }
            }
        };
    };
}

macro_rules! kinds {
    ($($(#[$meta:meta])* $Kind:ident $name:tt: $($type:ident)::+;)*) => {
        /// One object of a manifest.
        #[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize, utoipa::ToSchema)]
        #[serde(tag = "kind", rename_all = "snake_case")]
        #[allow(clippy::large_enum_variant)] // clients make them as they are, and few live at a time
        pub enum Declaration {
            $($(#[$meta])* $Kind($($type)::+),)*
        }

        /// The kinds of objects, as `kind` has them, in the order in which they are applied.
        pub const KINDS: [&str; [$($name),*].len()] = [$($name),*];

        /// A declaration in the types of the log.
        #[derive(Clone)]
        pub(crate) enum Desired {
            $($Kind(<$($type)::+ as crate::manifest::Kind>::Desired),)*
        }

        /// A declaration beside the current object.
        pub(crate) struct Comparison {
            pub wanted: Desired,
            pub before: Option<Declaration>,
            pub after: Declaration,
            /// The revision at which the object was last modified; 0 where there is none.
            pub modified: onward_statemachine::Revision,
            pub needs_deploy: bool,
        }

        const _: () = {
            use crate::manifest::Kind;
            use crate::wire::Invalid;
            use onward_statemachine::{Fault, Revision, View};

            impl Declaration {
                /// The object's kind and name, which are unique within a manifest.
                pub fn id(&self) -> Result<(&'static str, String), Invalid> {
                    Ok(match self {
                        $(Declaration::$Kind(object) => ($name, Kind::name(object)?),)*
                    })
                }

                /// The kind and name that a caller must be allowed to read to see the object.
                pub(crate) fn access_key(&self) -> Result<(crate::server::access::Kind, Vec<u8>), Invalid> {
                    match self {
                        $(Declaration::$Kind(object) => Kind::access_key(object),)*
                    }
                }

                pub(crate) fn wanted(self) -> Result<Desired, Invalid> {
                    Ok(match self {
                        $(Declaration::$Kind(object) => Desired::$Kind(Kind::wanted(object)?),)*
                    })
                }
            }

            impl Desired {
                pub(crate) fn compared(self, view: &dyn View) -> Result<Comparison, Fault> {
                    Ok(match self {
                        $(Desired::$Kind(wanted) => {
                            type Object = $($type)::+;
                            let wanted = Object::stored(wanted, view)?;
                            let (before, modified) = Object::present(&wanted, view)?.unzip();
                            Comparison {
                                after: Declaration::$Kind(Object::shown(&wanted, before.as_ref())),
                                before: before.map(Declaration::$Kind),
                                modified: modified.unwrap_or(Revision(0)),
                                needs_deploy: Object::needs_deploy(&wanted, view)?,
                                wanted: Desired::$Kind(wanted),
                            }
                        })*
                    })
                }
            }
        };

        /// The commands that apply the declarations, each on condition that its object was last modified at the given
        /// revision.
        pub(crate) fn commands(
            changes: &[(Desired, onward_statemachine::Revision)],
        ) -> Vec<onward_statemachine::Command> {
            let mut commands = Vec::new();
            $({
                let changes = changes.iter().filter_map(|(wanted, modified)| match wanted {
                    Desired::$Kind(wanted) => Some((wanted.clone(), *modified)),
                    _ => None,
                });
                commands.extend(<$($type)::+ as crate::manifest::Kind>::commands(changes.collect()));
            })*
            commands
        }

        /// Everything of `kinds` as a manifest declares it; of key-value pairs, those whose keys begin with `prefix`.
        pub(crate) fn export(
            view: &onward_access::AuthorizedView<'_>,
            kinds: &std::collections::BTreeSet<&'static str>,
            prefix: &[u8],
        ) -> Result<Result<Vec<Value>, crate::manifest::TooMuch>, onward_statemachine::Fault> {
            let mut found = Vec::new();
            $(if kinds.contains($name) {
                match <$($type)::+ as crate::manifest::Kind>::all(view, prefix)? {
                    Ok(objects) => found.extend(
                        objects
                            .into_iter()
                            .filter(|object| {
                                let place = crate::manifest::Kind::access_key(object);
                                place.is_ok_and(|(kind, name)| view.may_read(kind, &name))
                            })
                            .map(|object| crate::manifest::json(&Declaration::$Kind(object))),
                    ),
                    Err(too_much) => return Ok(Err(too_much)),
                }
            })*
            Ok(Ok(found))
        }
    };
}

pub(crate) use {areas, commands, kinds, of_log, subjects};
