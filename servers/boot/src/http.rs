//! The routes that firmware and first-boot agents ask.

use crate::allowance::Allowance;
use crate::preview::{ONCE, template};
use crate::progress::note;
use crate::refusal::{Refusal, for_consoles, text};
use crate::render::{Source, With, render};
use crate::report::report;
use crate::request::BootRequest;
use crate::{agent, secrets, service, tang, tasks};
use axum::Router;
use axum::extract::{DefaultBodyLimit, FromRequestParts, Path, RawQuery, Request, State};
use axum::http::request::Parts;
use axum::http::uri::Authority;
use axum::http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, Uri, header};
use axum::middleware::{self, Next};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use onward_access::{AuthorizedView, Denied, DiskKeys, KeyRing, Session};
use onward_node::{Freshness, NodeContext, Proposal};
use onward_statemachine::machines::boots;
use onward_statemachine::machines::netboot::Kind;
use onward_statemachine::machines::progress::Stage;
use onward_statemachine::machines::provisioning::{self, HARDWARE_BYTES_MAX, Resolution};
use onward_statemachine::machines::registry::{Machine, Serial, State as Life};
use onward_statemachine::{Actor, Command, Fault, Outcome, Revision, View, recovery, system};
use std::net::IpAddr;
use std::ops::Deref;
use std::sync::Arc;

/// The deadline for logging that a document with secrets is handed out.
pub(crate) const GIVE_DEADLINE_MS: u64 = 5_000;

/// The header that carries the revision of the state that an answer was made from.
pub const REVISION_HEADER: HeaderName = HeaderName::from_static("onward-revision");

/// The client's address, as a request extension.
#[derive(Debug, Clone, Copy)]
pub struct Client(pub IpAddr);

/// A request extension that marks a preview: the caller only inspects what a machine would get.
#[derive(Debug, Clone, Copy)]
pub struct Preview;

/// A request extension that marks a client on a network of the setting `boot.inspect`.
#[derive(Debug, Clone, Copy)]
pub struct Inspect;

/// The node that serves the request.
#[derive(Clone)]
pub(crate) struct Node {
    context: NodeContext,
    /// Machines have no credentials, so the server reads in its own name.
    session: Session,
    pub(crate) allowance: Arc<Allowance>,
    pub(crate) keys: Option<KeyRing>,
    /// Whether clients on loopback get the disk keys of every machine.
    pub(crate) tang_on_loopback: bool,
}

impl Deref for Node {
    type Target = NodeContext;
    fn deref(&self) -> &NodeContext {
        &self.context
    }
}

/// The context of a request, apart from its parameters.
pub(crate) struct Caller {
    /// The URL under which the machine reached this node, by its own account.
    base_url: String,
    pub(crate) address: Option<IpAddr>,
    /// Whether no machine boots with the answer: a `HEAD` request or a preview.
    only_looks: bool,
    pub(crate) may_inspect: bool,
}

impl Caller {
    /// `None` unless a machine acts on the response.
    pub(crate) fn machine_address(&self) -> Option<IpAddr> {
        if self.only_looks { None } else { self.address }
    }
}

impl<S: Sync> FromRequestParts<S> for Caller {
    type Rejection = Refusal;
    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Refusal> {
        Ok(Caller {
            base_url: base_url(&parts.uri, &parts.headers)?,
            address: parts
                .extensions
                .get::<Client>()
                .map(|client| client.0.to_canonical()),
            may_inspect: parts.extensions.get::<Inspect>().is_some(),
            only_looks: parts.method == Method::HEAD || parts.extensions.get::<Preview>().is_some(),
        })
    }
}

/// The boot routes, answered from this node's replica:
///
/// | `GET` (and `HEAD`) | answers |
/// |---|---|
/// | `/boot/v1/ipxe` | an iPXE script that comes back with the machine's serial and hardware addresses |
/// | `/boot/v1/ipxe?serial=S`, `?mac=M`, both, or `/boot/v1/ipxe/S` | the machine's iPXE script |
/// | `/boot/v1/agent` | this server's executable, for machines that join as agents |
/// | `/boot/v1/ignition/S` | its Ignition configuration |
/// | `/boot/v1/tang/S/adv` | its Tang advertisement; `POST /boot/v1/tang/S/rec/KID` recovers a disk key |
/// | `/boot/v1/cloud-init/S/user-data`, `meta-data`, `vendor-data`, `network-config` | its NoCloud documents: `ds=nocloud;dsmode=net;s=URL/boot/v1/cloud-init/S/` |
///
/// A machine calls `POST /boot/v1/report/S` from its own address once it is up; `?failed=WHY` reports a failure.
///
/// [`provisioning::resolve`] identifies the machine. Identifiers that contradict each other get status 409.
///
/// cloud-init asks for each of its documents ten times, a second apart, before it goes on without. So `vendor-data` is
/// always there and empty; without a template, `network-config` is empty, and `meta-data` has the serial as `instance-id`.
///
/// Machines boot without a majority, so their reads never wait. A preview takes the options of any other read:
/// `?consistency=linearizable`, `?at_least=REVISION`, and `?at=REVISION` for the document at that revision.
///
/// Refusals are plain text, which iPXE gets as a script that shows it and fails: 400 for an invalid parameter, 403 for
/// a machine that leaves service, 404 for an unknown machine or template, 410 for a revision that is not kept, 422 for
/// a template that fails for the machine, 429 and 503 where a retry may succeed.
pub fn router(context: NodeContext, keys: Option<KeyRing>, tang_on_loopback: bool) -> Router {
    Router::new()
        .route("/boot/v1/ipxe", get(ipxe))
        .route("/boot/v1/ipxe/{*serial}", get(ipxe_of))
        .layer(middleware::from_fn(for_consoles))
        // A serial may have a `/`, which `urlencode` leaves as it is.
        .route("/boot/v1/ignition/{*serial}", get(ignition_of))
        .route("/boot/v1/cloud-init/{*path}", get(cloud_init_of))
        .route("/boot/v1/agent", get(agent::binary))
        .route(
            "/boot/v1/tang/{*path}",
            get(tang::advertise)
                .post(tang::recover)
                .layer(DefaultBodyLimit::max(tang::REQUEST_BYTES_MAX)),
        )
        .route("/boot/v1/report/{*serial}", post(report))
        .route("/boot/v1/service", post(service::poll))
        .route("/boot/v1/service/progress", post(service::progress))
        .layer(DefaultBodyLimit::max(2 * HARDWARE_BYTES_MAX))
        .layer(middleware::from_fn(uncached))
        .with_state(Node {
            session: Session::trusted(context.proposer.clone(), context.reader.clone()),
            context,
            keys,
            allowance: Arc::default(),
            tang_on_loopback,
        })
}

/// A document that changes with the state must not be kept by a proxy on the way.
async fn uncached(request: Request, next: Next) -> Response {
    let mut response = next.run(request).await;
    let headers = response.headers_mut();
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}

async fn ipxe(
    State(node): State<Node>,
    RawQuery(query): RawQuery,
    caller: Caller,
) -> Result<Response, Refusal> {
    match BootRequest::parse(query.as_deref().unwrap_or_default(), None)? {
        Some(request) => answer(&node, &request, Document::Made(Kind::Ipxe), &caller).await,
        None => Ok(text(StatusCode::OK, chain_script(&caller.base_url))),
    }
}

async fn ipxe_of(
    State(node): State<Node>,
    Path(serial): Path<String>,
    RawQuery(query): RawQuery,
    caller: Caller,
) -> Result<Response, Refusal> {
    of_machine(&node, serial, Document::Made(Kind::Ipxe), query, &caller).await
}

async fn ignition_of(
    State(node): State<Node>,
    Path(serial): Path<String>,
    RawQuery(query): RawQuery,
    caller: Caller,
) -> Result<Response, Refusal> {
    of_machine(&node, serial, Document::Made(Kind::Ignition), query, &caller).await
}

async fn cloud_init_of(
    State(node): State<Node>,
    Path(path): Path<String>,
    RawQuery(query): RawQuery,
    caller: Caller,
) -> Result<Response, Refusal> {
    let (serial, name) = path.rsplit_once('/').unwrap_or((&path, ""));
    let document = match (name, name.parse()) {
        ("vendor-data", _) => Document::Empty,
        (_, Ok(kind @ (Kind::UserData | Kind::MetaData | Kind::NetworkConfig))) => Document::Made(kind),
        _ => {
            let document = name.to_owned();
            return Err(Refusal::UnknownDocument { document });
        }
    };
    of_machine(&node, serial.to_owned(), document, query, &caller).await
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Document {
    /// A document rendered from a template of this kind.
    Made(Kind),
    /// A document that machines request, but that has no kind of template.
    Empty,
}

/// The document of the machine that the path names.
async fn of_machine(
    node: &Node,
    serial: String,
    wanted: Document,
    query: Option<String>,
    caller: &Caller,
) -> Result<Response, Refusal> {
    let request =
        BootRequest::parse(query.as_deref().unwrap_or_default(), Some(serial))?.ok_or(Refusal::Nobody)?;
    answer(node, &request, wanted, caller).await
}

/// The inputs of a document, read in one consistent view.
struct Material {
    revision: Revision,
    machine: Option<Machine>,
    conflict: Option<String>,
    /// The script that Onward generates in place of a template.
    script: Option<String>,
    /// The template's name and text.
    template: Option<(String, String)>,
    with: With,
    /// Whether the machine retires, and boots to wipe its disks.
    wipes: bool,
    /// Whether a restore has paused the retirement or the reinstallation of the machine.
    is_paused: bool,
}

impl Material {
    /// The machine's serial, if a one-time template is pending for it.
    fn waits(&self) -> Option<Serial> {
        let template = self.template.as_ref().filter(|(name, _)| name == ONCE);
        let machine = template.and(self.machine.as_ref());
        if self.is_paused || self.conflict.is_some() || self.script.is_some() {
            return None;
        }
        machine.map(|machine| machine.serial.clone())
    }
}

/// Whether a machine is to boot its usual system.
fn is_in_service(machine: &Machine) -> bool {
    !matches!(machine.status.state, Life::Retiring | Life::Retired)
}

fn gather(
    view: &dyn View,
    request: &BootRequest,
    document: Document,
    caller: &Caller,
) -> Result<Material, Fault> {
    let address = if request.is_preview {
        None
    } else {
        caller.machine_address()
    };
    let (machine, conflict) = match request.machine.resolve(view, address)? {
        Resolution::Unknown => (None, None),
        Resolution::Match(machine, _) => (Some(machine), None),
        Resolution::Conflict(machine, conflict) => (Some(machine), Some(conflict.detail)),
    };
    let (template, with) = match (&machine, document) {
        (Some(machine), Document::Made(kind)) => (template(view, kind, machine)?, With::of(view, machine)?),
        _ => (None, With::default()),
    };
    let (wipes, is_paused) = match &machine {
        Some(machine) => (
            provisioning::wipes_by_template(view, machine)?,
            recovery::pauses_machine(view, machine)?,
        ),
        None => (false, false),
    };
    let has_override = template.as_ref().is_some_and(|(name, _)| name == ONCE);
    let script = match &machine {
        _ if document != Document::Made(Kind::Ipxe) => None,
        Some(machine) => tasks::script(view, machine, has_override, &caller.base_url)?,
        None if caller.may_inspect && !recovery::is_drill(view)? => {
            tasks::image_script(view, None, None, &caller.base_url)?
        }
        None => None,
    };
    Ok(Material {
        wipes,
        conflict,
        script,
        is_paused,
        revision: system::clock(view)?.revision,
        machine,
        template,
        with,
    })
}

/// Reads the inputs of a document, at the requested freshness and revision.
async fn read(
    node: &Node,
    request: &BootRequest,
    document: Document,
    caller: &Caller,
) -> Result<Material, Refusal> {
    let gather = |view: &AuthorizedView<'_>| gather(view, request, document, caller);
    match node.session.read(request.freshness, request.at, gather).await {
        Ok(read) => Ok(Material {
            revision: read.revision,
            ..read.value
        }),
        Err(Denied::Read(error)) => Err(Refusal::Read(error)),
        Err(Denied::Past(error)) => Err(Refusal::Past(error)),
        Err(Denied::Refused(refusal)) => {
            unreachable!("the server's own session may read everything: {refusal}")
        }
    }
}

async fn answer(
    node: &Node,
    request: &BootRequest,
    document: Document,
    caller: &Caller,
) -> Result<Response, Refusal> {
    let wants_it = !request.is_preview && !caller.only_looks;
    let mut material = read(node, request, document, caller).await;
    if wants_it
        && document == Document::Made(Kind::Ipxe)
        && let Some(address) = caller.address
    {
        let resolution = node
            .reader
            .read(|view| request.machine.resolve(view, Some(address)));
        tasks::record_identity(node, resolution.clone(), address).await;
        if let Resolution::Match(machine, _) = resolution {
            let is_started = tasks::record_boot(node, &machine).await?;
            if let Ok(found) = &mut material {
                found.wipes &= is_started;
            }
        }
    }
    if let (Document::Made(kind), Ok(found), true) = (document, &material, wants_it)
        && let Some(serial) = found.waits()
    {
        material = match take(node, serial, kind).await {
            Ok(true) => material,
            // This node had not yet seen that the one-time template was used.
            Ok(false) => read(node, request, document, caller).await,
            Err(refusal) => Err(refusal),
        };
    }
    let template = material
        .as_ref()
        .ok()
        .filter(|material| material.script.is_none())
        .and_then(|material| material.template.as_ref());
    let template = template.map(|(name, _)| name.clone());
    let (revision, made) = match material {
        Ok(material) => (
            material.revision,
            make(node, request, material, document, caller).await,
        ),
        Err(refusal) => (node.reader.stamp().applied, Err(refusal)),
    };
    if let (Document::Made(kind), true) = (document, wants_it) {
        let stage = match kind {
            Kind::Ipxe => Stage::Script,
            _ => Stage::Document,
        };
        let text = match &made {
            Ok(_) => match template {
                Some(template) => format!("{kind} from template {template}"),
                None => kind.to_string(),
            },
            Err(refusal) => format!("{kind}: {refusal}"),
        };
        let observation = request.machine.observation(text, caller.address);
        note(node, &node.allowance, stage, observation);
    }
    let mut response = match made {
        Ok(body) => {
            let mut response = text(StatusCode::OK, body);
            if document == Document::Made(Kind::Ignition) {
                let json = HeaderValue::from_static("application/json");
                response.headers_mut().insert(header::CONTENT_TYPE, json);
            }
            response
        }
        Err(refusal) => refusal.into_response(),
    };
    response
        .headers_mut()
        .insert(REVISION_HEADER, HeaderValue::from(revision.0));
    Ok(response)
}

async fn make(
    node: &Node,
    request: &BootRequest,
    material: Material,
    document: Document,
    caller: &Caller,
) -> Result<String, Refusal> {
    if let Some((machine, detail)) = material.machine.as_ref().zip(material.conflict.clone()) {
        return Err(Refusal::Conflict {
            serial: machine.serial.clone(),
            detail,
        });
    }
    if let Some(script) = material.script {
        return Ok(script);
    }
    let has_override = material.waits().is_some();
    let machine = material.machine.ok_or_else(|| request.machine.unknown())?;
    let serial = machine.serial.clone();
    if material.is_paused || !is_in_service(&machine) && !material.wipes && !has_override {
        let state = machine.status.state;
        let reason = if material.is_paused {
            "this was paused by a restore of the cluster; see `onward recovery status`".to_owned()
        } else if machine.status.reason.is_empty() {
            "no reason given".to_owned()
        } else {
            machine.status.reason
        };
        return Err(Refusal::OutOfService {
            serial,
            state,
            reason,
        });
    }
    let Document::Made(kind) = document else {
        return Ok(String::new());
    };
    let Some((name, body)) = material.template else {
        return match kind {
            Kind::NetworkConfig => Ok(String::new()),
            // The minimum that every machine needs; a JSON string is a valid YAML string.
            Kind::MetaData => {
                let line = |key: &str, text: String| format!("{key}: {}\n", serde_json::Value::from(text));
                let name = material.with.name.map(|name| line("local-hostname", name));
                Ok(line("instance-id", serial.0) + &name.unwrap_or_default())
            }
            _ => Err(Refusal::NoTemplate { serial, kind }),
        };
    };
    let source = Source {
        name: &name,
        kind,
        body: &body,
    };
    let render =
        |with: &With| render(source, &machine, &caller.base_url, with.clone()).map_err(Refusal::Template);
    let mut with = material.with;
    let failed = |reason: String| Refusal::Secrets {
        serial: serial.clone(),
        kind,
        reason,
    };
    let (mut made, asked) = render(&with)?;
    if asked.tang {
        let binding = DiskKeys(node.context.clone()).binding(&machine).await;
        with.tang = Some(binding.map_err(|error| failed(error.to_string()))?);
        made = render(&with)?.0;
    }
    let has_credentials = !asked.secrets.is_empty() || asked.join_token.is_some();
    if has_credentials && !request.is_preview && !caller.only_looks {
        with.secrets = secrets::give(
            node,
            &machine,
            kind,
            caller.address,
            Vec::from_iter(asked.secrets),
        )
        .await?;
        with.join_token = match asked.join_token {
            Some(roles) => Some(agent::invite(node, &serial, kind, roles).await?),
            None => None,
        };
        made = render(&with)?.0;
    }
    let revision = material.revision.0;
    tracing::info!(%serial, %kind, template = name, revision, "boot document served");
    Ok(made)
}

/// Logs that a machine gets its pending one-time template; `false` if it already got it.
async fn take(node: &NodeContext, serial: Serial, document: Kind) -> Result<bool, Refusal> {
    let give = boots::Command::GiveOnce {
        serial: serial.clone(),
        document,
    };
    let proposal = Proposal::new(Actor::new("applier:machines"), Command::Boots(give));
    match node.proposer.propose(proposal, GIVE_DEADLINE_MS).await {
        Ok(Outcome::Accepted { .. }) => Ok(true),
        Ok(Outcome::Refused {
            refusal: onward_statemachine::Refusal::Provisioning(refusal),
            ..
        }) => Err(Refusal::Task(refusal.to_string())),
        Ok(Outcome::Refused { revision, .. }) => {
            let observation = node.reader.barrier(Freshness::AtLeast(revision)).await;
            observation.map(|_| false).map_err(Refusal::Read)
        }
        // Without a majority it is unknown whether the template was used, and it must not be served twice.
        Err(error) => Err(Refusal::Once {
            serial,
            kind: document,
            reason: error.to_string(),
        }),
    }
}

/// The script for a machine that has not identified itself yet: it reloads this URL with the identifiers that iPXE
/// knows. `netX` is the interface that it boots from, which may not be the registered one.
fn chain_script(base_url: &str) -> String {
    format!(
        "#!ipxe\nchain --replace {base_url}/boot/v1/ipxe?serial=${{serial:uristring}}&mac=${{netX/mac}}&mac=${{net0/mac}}&uuid=${{uuid}}\n"
    )
}

/// The URL under which the machine reached this node: from the request's authority over HTTP/2 (RFC 9113, section
/// 8.3.1), else from `Host`.
fn base_url(uri: &Uri, headers: &HeaderMap) -> Result<String, Refusal> {
    let request = uri.authority().map(Authority::as_str);
    let named = || headers.get(header::HOST).and_then(|host| host.to_str().ok());
    let sound =
        |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'-' | b':' | b'[' | b']' | b'_');
    match request.or_else(named) {
        Some(host) if !host.is_empty() && host.bytes().all(sound) => Ok(format!("http://{host}")),
        _ => Err(Refusal::Host),
    }
}
