//! The requests of an edge to its hub: addresses, the token, the session, and what each failure means.

mod advice;

use std::time::{Duration, Instant};

use kvs_client::transport::{Proxies, Tls, Transport, Trust};
use kvs_client::{Client, ClientError, ErrorClass, ErrorCode, with_scheme};
use kvs_core::causes::with_root_cause;
use kvs_core::cursor_key::CursorKey;
use kvs_edge::invitation::Invitation;
use kvs_edge::message::{LoggedIn, Login, Request, Response, WAIT_SECONDS, transfer_time};
use kvs_edge::mirror::Fault;
use kvs_edge::roll_call::Call;
use kvs_system::time::monotonic;
use reqwest::Method;
use tokio_util::task::AbortOnDropHandle;

use self::advice::Adviser;
use crate::database::edges::OwnMirror;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// The longest silence of the hub. It ends a half-open connection.
const READ_TIMEOUT: Duration = Duration::from_secs(WAIT_SECONDS + 15);
const ANSWER_TIMEOUT: Duration = Duration::from_secs(20);
/// How often the edge leaves a node that is cut off. That may be the last one, with all edges on it.
const SEARCH_INTERVAL: Duration = Duration::from_secs(50);

/// For how long requests name a roll call. A node of the hub that lags may begin to ask for it this late.
const CALL_MEMORY: Duration = Duration::from_mins(1);

type Answer = Result<Response, Fault>;

pub struct HubConnection {
    invitation: Invitation,
    http: Transport,
    /// The index of the address in use.
    address: usize,
    next_search: Instant,
    /// Has the session, which all requests share.
    session: Client,
    renewed_token: Option<String>,
    is_disconnected: bool,
    /// Whether this is a route that the edge only tries, so that the hub can still correct it.
    is_on_trial: bool,
    /// A request that waits for changes. To cancel it for each push would cost a new connection.
    waiting: Option<(Request, AbortOnDropHandle<Answer>)>,
    /// The roll calls that have yet to be answered.
    new_calls: Vec<Call>,
    /// The ids of all recent ones, with the time of their arrival.
    heard: Vec<(String, Instant)>,
}

impl std::fmt::Debug for HubConnection {
    /// Omits the token.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("HubConnection").field(&self.invitation).finish()
    }
}

impl HubConnection {
    pub fn new(invitation: &Invitation, saved: &OwnMirror) -> Result<Self, Fault> {
        let (http, address) =
            (http(invitation, READ_TIMEOUT)?, rand::random_range(..invitation.hub.len()));
        let session = Client::with_transport(&invitation.hub[address], None, http.clone())
            .map_err(|error| fault(&error))?;
        session.join_session(saved.session.as_deref().unwrap_or_default());
        let renewed_token = renewed_token(invitation, saved);
        Ok(Self {
            invitation: invitation.clone(),
            http,
            address,
            session,
            renewed_token,
            is_disconnected: false,
            is_on_trial: false,
            waiting: None,
            new_calls: Vec::new(),
            heard: Vec::new(),
            next_search: monotonic(),
        })
    }

    pub(super) const fn invitation(&self) -> &Invitation {
        &self.invitation
    }

    /// All that is saved about the connection.
    pub(super) fn to_save(&self) -> OwnMirror {
        let token = self
            .renewed_token
            .as_ref()
            .and_then(|token| Some(token_key(&self.invitation)?.encrypt(token)));
        OwnMirror {
            session: self.session.session(),
            token,
            is_disconnected: self.is_disconnected,
            ..OwnMirror::default()
        }
    }

    pub async fn call(&mut self, request: Request) -> Answer {
        if !matches!(request, Request::Write(_) | Request::Report(_)) {
            // Its answer could have older values than this one.
            self.waiting = None;
        }
        // Each failure is followed by a report, so only small requests have to be repeated.
        let is_small = !matches!(request, Request::Write(_) | Request::Compare { .. });
        let again = (is_small && self.invitation.token_file.is_none()).then(|| request.clone());
        let mut answer = self.send_in_time(request).await;
        if let (Err(Fault::TokenRefused(_)), Some(request)) = (&answer, again) {
            match self.log_in().await {
                Ok(()) => answer = self.send_in_time(request).await,
                Err(fault) if self.invitation.enrolment.is_some() => answer = Err(fault),
                // The refusal of the token says more.
                Err(_) => {}
            }
        }
        self.finish(answer)
    }

    /// Tries each address of the hub until one answers.
    pub async fn call_any(&mut self, request: Request) -> Answer {
        for _ in 1..self.invitation.hub.len() {
            if let Ok(response) = self.call(request.clone()).await {
                return Ok(response);
            }
        }
        self.call(request).await
    }

    /// Reads no keys. With the saved token and session, this succeeds only at the edge's own hub.
    pub(super) async fn test(
        invitation: &Invitation,
        saved: &OwnMirror,
        is_on_trial: bool,
    ) -> Result<(), Fault> {
        let mut hub = Self { is_on_trial, ..Self::new(invitation, saved)? };
        match hub.call_any(Request::Read(Vec::new())).await {
            Ok(_) | Err(Fault::WritesLost) => Ok(()),
            Err(fault) => Err(fault),
        }
    }

    /// Fails if the hub refuses plain HTTP at one of its addresses. It is asked without credentials, since those would have
    /// crossed the network by the time of the refusal.
    pub(super) async fn check_encryption(&self) -> Result<(), Fault> {
        let needs_tls = |address: &str| with_scheme(address).starts_with("https:");
        let is_exposed = |url: &&String| url.strip_prefix("http://").is_some_and(needs_tls);
        for url in self.invitation.hub.iter().filter(is_exposed) {
            let client = Client::with_transport(url, None, self.http.clone());
            if let Err(error) = client.map_err(|error| fault(&error))?.sign_ins().await
                && error.code() == Some(ErrorCode::TlsRequired)
            {
                return Err(Adviser::new(&self.invitation, self.is_on_trial).fault(&error));
            }
        }
        Ok(())
    }

    /// For an enrolment file without a secret: asks whether a device of its name could enrol.
    pub async fn check_enrolment(&mut self) -> Result<(), Fault> {
        for _ in 1..self.invitation.hub.len() {
            if self.log_in().await.is_ok() {
                return Ok(());
            }
            self.change_node()?;
        }
        self.log_in().await
    }

    async fn log_in(&mut self) -> Result<(), Fault> {
        let Invitation { name, hub, enrolment, .. } = &self.invitation;
        let login = Login {
            name: name.clone(),
            secret: self.invitation.login_secret(),
            enrolment: enrolment.clone(),
        };
        let sending = async {
            let client = Client::with_transport(&hub[self.address], None, self.http.clone())?;
            client.call_route(Method::POST, "api/mirror/login", &login).await
        };
        // Another node of the hub may know the secret already.
        let unavailable = |error| Fault::Unavailable(self.adviser().fault(&error).to_string());
        let LoggedIn { token } = sending.await.map_err(unavailable)?;
        self.renewed_token = token;
        Ok(())
    }

    async fn send_in_time(&self, request: Request) -> Answer {
        match time_limit(&request) {
            None => {
                send(self.client(self.http.clone())?, request, self.heard(), self.adviser()).await
            }
            Some(limit) => {
                // The hub is silent while a large push is on its way.
                let http = if limit > READ_TIMEOUT {
                    http(&self.invitation, limit)?
                } else {
                    self.http.clone()
                };
                let late = format!("the hub did not answer within {} seconds", limit.as_secs());
                let sending = send(self.client(http)?, request, Vec::new(), self.adviser());
                tokio::time::timeout(limit, sending).await.unwrap_or(Err(Fault::Unavailable(late)))
            }
        }
    }

    /// If this is cancelled, the next call with the same request continues it.
    pub(super) async fn poll(&mut self, request: Request) -> Answer {
        let waiting = match self.waiting.take() {
            Some(waiting) if waiting.0 == request => waiting,
            _ => {
                let (client, sent) = (self.client(self.http.clone()), request.clone());
                let (heard, adviser) = (self.heard(), self.adviser());
                let sending = async { send(client?, sent, heard, adviser).await };
                let sending = tokio::runtime::Handle::current().spawn(sending);
                (request, AbortOnDropHandle::new(sending))
            }
        };
        let answer = (&mut self.waiting.insert(waiting).1).await;
        self.waiting = None;
        self.finish(answer.unwrap_or_else(|error| Err(Fault::Unavailable(error.to_string()))))
    }

    pub(super) fn take_calls(&mut self) -> Vec<(Call, Client)> {
        let calls = std::mem::take(&mut self.new_calls).into_iter();
        calls.filter_map(|call| Some((call, self.client(self.http.clone()).ok()?))).collect()
    }

    fn heard(&self) -> Vec<Call> {
        let recent = self.heard.iter().filter(|(_, at)| at.elapsed() < CALL_MEMORY);
        recent.map(|(id, _)| Call { id: id.clone(), prefixes: Vec::new() }).collect()
    }

    fn note_calls(&mut self, calls: Vec<Call>) {
        self.heard.retain(|(_, at)| at.elapsed() < CALL_MEMORY);
        for call in calls {
            if self.heard.iter().all(|(id, _)| *id != call.id) {
                self.heard.push((call.id.clone(), monotonic()));
                self.new_calls.push(call);
            }
        }
    }

    fn finish(&mut self, mut answer: Answer) -> Answer {
        if let Ok(Response::Changes(changes)) = &mut answer {
            self.note_calls(std::mem::take(&mut changes.calls));
        }
        if let Err(Fault::TokenRefused(cause)) = answer {
            answer = Err(Fault::Unavailable(cause));
        }
        self.is_disconnected = matches!(answer, Err(Fault::Unavailable(_)));
        match &answer {
            Ok(Response::Report(welcome)) if welcome.token.is_some() => {
                self.renewed_token.clone_from(&welcome.token);
            }
            Err(Fault::Unavailable(_) | Fault::OtherStore) => self.change_node()?,
            Ok(Response::Changes(changes))
                if changes.is_cut_off && self.next_search <= monotonic() =>
            {
                self.next_search = monotonic() + SEARCH_INTERVAL;
                self.change_node()?;
            }
            _ => {}
        }
        if self.session.take_lost_members().is_some() { Err(Fault::WritesLost) } else { answer }
    }

    fn adviser(&self) -> Adviser {
        Adviser::new(&self.invitation, self.is_on_trial)
    }

    /// With new connections, which a load balancer may give to another node.
    fn change_node(&mut self) -> Result<(), Fault> {
        self.address = (self.address + 1) % self.invitation.hub.len();
        self.waiting = None;
        self.http = http(&self.invitation, READ_TIMEOUT)?;
        Ok(())
    }

    fn client(&self, http: Transport) -> Result<Client, Fault> {
        let token = match &self.invitation.token_file {
            Some(path) => Some(kvs_system::text::read(path).map_err(|error| {
                Fault::Unavailable(format!("cannot read the token in {}: {error}", path.display()))
            })?),
            None => self.renewed_token.clone().or_else(|| self.invitation.token.clone()),
        };
        let token = token
            .ok_or_else(|| Fault::TokenRefused("this device has not enrolled yet".to_owned()))?;
        let client =
            Client::with_transport(&self.invitation.hub[self.address], Some(token.trim()), http);
        Ok(client
            .map_err(|error| fault(&error))?
            .with_session_of(&self.session)
            .with_strict_session())
    }
}

/// For the requests that the hub answers at once, and briefly.
fn time_limit(request: &Request) -> Option<Duration> {
    let bytes = match request {
        Request::Report(_) => 0,
        Request::Write(push) => {
            push.entries.iter().map(|entry| 80 + entry.key.len() + entry.size() / 3 * 4).sum()
        }
        Request::Changes(_) | Request::Compare { .. } | Request::Read(_) => return None,
    };
    Some(ANSWER_TIMEOUT + transfer_time(bytes as u64))
}

async fn send(client: Client, mut request: Request, heard: Vec<Call>, adviser: Adviser) -> Answer {
    if let Request::Changes(follow) = &mut request {
        follow.calls = heard;
    }
    let answer = client.call_route(Method::POST, "api/mirror", &request).await;
    answer.map_err(|error| adviser.fault(&error))
}

fn http(invitation: &Invitation, read_timeout: Duration) -> Result<Transport, Fault> {
    let trust = invitation.ca.as_deref().map(Trust::from_pem).transpose();
    let trust =
        trust.map_err(|error| Fault::Unavailable(format!("the authority of the hub {error}")))?;
    let builder = reqwest::Client::builder()
        .connect_timeout(CONNECT_TIMEOUT)
        .read_timeout(read_timeout)
        // Probes would add a third to the traffic of an idle edge.
        .tcp_keepalive(None)
        .tcp_keepalive_interval(None)
        .tcp_keepalive_retries(None)
        .redirect(reqwest::redirect::Policy::none());
    Transport::new(builder, &Tls::from(trust.unwrap_or_default()), Proxies::from_env())
        .map_err(|error| Fault::Unavailable(with_root_cause(&error)))
}

/// A new invitation cannot decrypt the saved token, and begins with its own.
pub(in crate::node) fn renewed_token(invitation: &Invitation, saved: &OwnMirror) -> Option<String> {
    token_key(invitation)?.decrypt(saved.token.as_ref()?)
}

fn token_key(invitation: &Invitation) -> Option<CursorKey> {
    let secret = invitation.token.as_ref().or(invitation.secret.as_ref())?;
    Some(CursorKey::derive(blake3::hash(secret.as_bytes()).as_bytes()))
}

fn fault(error: &ClientError) -> Fault {
    let Some(problem) = error.problem() else {
        return match error.status() {
            Some(413) => Fault::TooLarge,
            _ => Fault::Unavailable(with_root_cause(error)),
        };
    };
    let text = format!("the hub answers: {}", problem.detail);
    match (problem.status, problem.code()) {
        _ if error.class() == ErrorClass::OtherStore => Fault::OtherStore,
        _ if error.class() == ErrorClass::Behind => Fault::Unavailable(
            "the hub lacks writes that this edge has seen at another of its nodes or sites; the edge waits \
             until they arrive, or until the hub forgets that node or site"
                .to_owned(),
        ),
        (_, ErrorCode::CursorUnknown | ErrorCode::CursorMalformed) => Fault::Reset,
        (401, ErrorCode::TokenKey | ErrorCode::TokenAudience | ErrorCode::TokenExpired | ErrorCode::TokenRevoked) => {
            Fault::TokenRefused(format!(
                "{text}; check that this is the hub of the invitation and that its clock is right, or invite the edge again"
            ))
        }
        // No login for a damaged token: a person should learn that the disk has changed the invitation.
        (401, ErrorCode::TokenUser | ErrorCode::TokenNotYetValid) => Fault::TokenRefused(text),
        (_, ErrorCode::HubBusy) => Fault::Busy,
        (403 | 409 | 413 | 422 | 500 | 507, _) | (_, ErrorCode::NotCopied) => Fault::Refused(text),
        _ => Fault::Unavailable(text),
    }
}
