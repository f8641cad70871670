//! Routes: the path and method of an operation, its handler, and who may call it.

use http::Method;
use kvs_config::Settings;
use kvs_core::consul::KeyPath;
use kvs_core::{Key, KeyError, Prefix, Right};
use percent_encoding::percent_decode_str;

use super::handler::Handler;
use super::openapi::describe::Description;
use super::routes::consul;
use super::{Call, HandlerResult, Problem, ROUTES};

/// A row of the route table, which drives dispatch, authorization, the OpenAPI document and the tests.
#[derive(Debug)]
pub struct Route {
    /// The unique name of the operation, in the OpenAPI document and in metrics.
    pub operation: &'static str,
    pub method: Method,
    /// The path with its parameters, as in the OpenAPI document.
    pub path: &'static str,
    pub endpoint: Endpoint,
    /// What follows a key or prefix in the path, such as `_history`; empty for the key itself.
    sub_resource: &'static str,
    pub access: Access,
    pub body: BodyRule,
    /// Whether the body is stored as it is, which takes less memory than parsing it.
    pub(crate) stores_body: bool,
    /// Whether the route of a prefix does not exist for the root.
    pub(crate) refuses_root: bool,
    /// Whether other machines may call it over plain HTTP if they send no token, as probes and scrapers do.
    pub(crate) allows_plain_http: bool,
    /// Adds the summary, parameters, bodies and responses to the OpenAPI document.
    pub(crate) describe: fn(Description) -> Description,
}

/// The handler of a route, by the parameters of its path.
#[derive(Clone, Copy, Debug)]
pub enum Endpoint {
    /// No parameters.
    Plain(&'static dyn Handler<()>),
    /// `/kv/{key}` and its sub-resources, such as `/kv/{key}/_history`.
    Key(&'static dyn Handler<(Key,)>),
    /// Sub-resources of a prefix, such as `/kv/{prefix}/_ls`; `/kv/_ls` is that of the root.
    Prefix(&'static dyn Handler<(Prefix,)>),
    /// `/v1/kv/{key}`, where Consul's clients send keys and prefixes.
    ConsulKey(&'static dyn Handler<(KeyPath,)>),
    /// One name or ID, such as `/api/users/{name}`.
    Name(&'static dyn Handler<(String,)>),
    /// Two names, such as `/api/groups/{name}/members/{user}`.
    TwoNames(&'static dyn Handler<(String, String)>),
}

/// Who may call a route.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// Everyone. Credentials are ignored.
    Public,
    /// Everyone while the setting is on, else callers with `admin:cluster:read`.
    PublicIf(Switch),
    /// Everyone; callers with `admin:cluster:read` see more. Invalid credentials are refused.
    PublicInPart,
    /// Callers with all of these rights on the key or, for lists, on any key. The handler then checks
    /// the modes of keys.
    Keys(&'static [Right]),
    /// The handler checks each item on its own.
    EachItem,
    /// Callers with this right; without authentication, everyone.
    Reading(Right),
    /// Callers with this right; without authentication, clients on this machine.
    Admin(Right),
    /// Callers with this right; without authentication, the route does not exist.
    Accounts(Right),
    /// Authenticated callers; without authentication, the route does not exist.
    Authenticated,
}

/// A setting that makes a route public.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Switch {
    /// `members_public`.
    Members,
    /// `metrics_public`.
    Metrics,
}

impl Switch {
    /// The setting's name.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Members => "members_public",
            Self::Metrics => "metrics_public",
        }
    }

    /// Whether the setting is on.
    pub const fn is_on(self, settings: &Settings) -> bool {
        match self {
            Self::Members => settings.members_public,
            Self::Metrics => settings.metrics_public,
        }
    }
}

/// How much of a request's body is read before the handler is called.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BodyRule {
    /// Nothing.
    Ignored,
    /// All of it, up to `limits.value_size`.
    Value,
    /// All of it, up to `limits.batch_size`.
    Batch,
    /// A file to read, up to `limits.value_size`, since it can become many times larger.
    File,
}

impl Route {
    pub(crate) const fn get(operation: &'static str, path: &'static str, to: Endpoint) -> Self {
        Self::new(Method::GET, operation, path, to)
    }

    pub(crate) const fn put(operation: &'static str, path: &'static str, to: Endpoint) -> Self {
        Self::new(Method::PUT, operation, path, to)
    }

    pub(crate) const fn post(operation: &'static str, path: &'static str, to: Endpoint) -> Self {
        Self::new(Method::POST, operation, path, to)
    }

    pub(crate) const fn patch(operation: &'static str, path: &'static str, to: Endpoint) -> Self {
        Self::new(Method::PATCH, operation, path, to)
    }

    pub(crate) const fn delete(operation: &'static str, path: &'static str, to: Endpoint) -> Self {
        Self::new(Method::DELETE, operation, path, to)
    }

    /// A route that ignores bodies and, unless [`Self::access`] follows, only administrators may call.
    const fn new(
        method: Method,
        operation: &'static str,
        path: &'static str,
        endpoint: Endpoint,
    ) -> Self {
        Self {
            operation,
            method,
            path,
            endpoint,
            sub_resource: sub_resource(path, &endpoint),
            access: Access::Admin(Right::UpdateCluster),
            body: BodyRule::Ignored,
            stores_body: false,
            refuses_root: false,
            allows_plain_http: false,
            describe: std::convert::identity,
        }
    }

    pub(crate) const fn access(mut self, access: Access) -> Self {
        self.access = access;
        self
    }

    pub(crate) const fn body(mut self, body: BodyRule) -> Self {
        self.body = body;
        self
    }

    pub(crate) const fn stored_body(mut self) -> Self {
        self.stores_body = true;
        self.body(BodyRule::Value)
    }

    pub(crate) const fn without_root(mut self) -> Self {
        self.refuses_root = true;
        self
    }

    pub(crate) const fn also_plain_http(mut self) -> Self {
        self.allows_plain_http = true;
        self
    }

    pub(crate) const fn describe(mut self, describe: fn(Description) -> Description) -> Self {
        self.describe = describe;
        self
    }

    /// Whether it is about keys, and not about the node.
    pub const fn is_of_keys(&self) -> bool {
        matches!(self.access, Access::Keys(_) | Access::EachItem)
    }

    /// Whether calling it may change keys or accounts.
    pub fn changes(&self) -> bool {
        match self.access {
            Access::Keys(rights) => rights.iter().any(|right| *right != Right::Read),
            Access::Accounts(_) => self.method != Method::GET,
            _ => false,
        }
    }

    /// The rights that callers need, as far as they do not depend on settings or on the request.
    pub const fn rights(&self) -> &[Right] {
        match &self.access {
            Access::Keys(rights) => rights,
            Access::Reading(right) | Access::Admin(right) | Access::Accounts(right) => {
                std::slice::from_ref(right)
            }
            _ => &[],
        }
    }
}

/// The part of `path` behind the key or prefix.
const fn sub_resource(path: &'static str, endpoint: &Endpoint) -> &'static str {
    let above = match endpoint {
        Endpoint::Key(_) => "/kv/{key}",
        Endpoint::Prefix(_) => "/kv/{prefix}",
        _ => return "",
    };
    if path.len() == above.len() { "" } else { path.split_at(above.len() + 1).1 }
}

/// The path of a request.
#[derive(Clone, Copy)]
pub(crate) enum RequestPath<'a> {
    /// A path outside `/kv/`, or one with a route of its own there.
    Other(&'a str),
    /// A key or prefix, percent-encoded, and its sub-resource.
    Kv { path: &'a str, sub_resource: &'a str },
    /// What follows [`consul::KV`].
    ConsulKey(&'a str),
}

impl<'a> RequestPath<'a> {
    pub(crate) fn parse(path: &'a str) -> Result<Self, Problem> {
        if let Some(rest) = path.strip_prefix(consul::KV)
            && (rest.is_empty() || rest.starts_with('/'))
        {
            return Ok(Self::ConsulKey(rest));
        }
        let Some(rest) = path.strip_prefix("/kv/") else {
            return if path == "/kv" { Err(KeyError::Empty.into()) } else { Ok(Self::Other(path)) };
        };
        let (above, last) = rest.rsplit_once('/').unwrap_or(("", rest));
        // The names of all other routes below `/kv/` begin with `_`, and no segment of a key does.
        if !last.starts_with('_') {
            return Ok(Self::Kv { path: rest, sub_resource: "" });
        }
        let is_plain = |route: &Route| matches!(route.endpoint, Endpoint::Plain(_));
        if ROUTES.iter().any(|route| is_plain(route) && route.path == path) {
            return Ok(Self::Other(path));
        }
        let is_sub_resource = ROUTES.iter().any(|route| route.sub_resource == last);
        Ok(if is_sub_resource {
            Self::Kv { path: above, sub_resource: last }
        } else {
            Self::Kv { path: rest, sub_resource: "" }
        })
    }

    /// The route for this path and a method. `HEAD` requests go to the route for `GET`.
    pub(crate) fn route(self, method: &Method) -> Result<&'static Route, Problem> {
        let here = || ROUTES.iter().filter(|route| self.matches(route));
        let with_method = |method: &Method| here().find(|route| route.method == *method);
        let for_head = (*method == Method::HEAD).then(|| with_method(&Method::GET)).flatten();
        with_method(method).or(for_head).ok_or_else(|| {
            let allowed: Vec<&'static str> = here().map(|route| route.method.as_str()).collect();
            if allowed.is_empty() {
                Problem::NoRoute
            } else {
                Problem::Method(with_head(allowed).join(", "))
            }
        })
    }

    fn matches(self, route: &Route) -> bool {
        match (self, route.endpoint) {
            (Self::Other(path), Endpoint::Plain(_)) => path == route.path,
            (Self::Other(path), Endpoint::Name(_) | Endpoint::TwoNames(_)) => {
                names(route.path, path).is_some()
            }
            (Self::Kv { path: "", .. }, _) if route.refuses_root => false,
            (Self::Kv { sub_resource, .. }, Endpoint::Key(_) | Endpoint::Prefix(_)) => {
                sub_resource == route.sub_resource
            }
            (Self::ConsulKey(_), Endpoint::ConsulKey(_)) => true,
            _ => false,
        }
    }

    /// Parses the parameters of the path for a route that matches.
    pub(crate) fn params(self, route: &Route) -> Result<Target, Problem> {
        match (route.endpoint, self) {
            (Endpoint::Plain(handler), _) => Ok(Target::Plain(handler)),
            (Endpoint::Key(handler), Self::Kv { path, .. }) => {
                Ok(Target::Key(handler, Key::from_url_path(path)?))
            }
            (Endpoint::Prefix(handler), Self::Kv { path: "", .. }) => {
                Ok(Target::Prefix(handler, Prefix::Root))
            }
            (Endpoint::Prefix(handler), Self::Kv { path, .. }) => {
                Ok(Target::Prefix(handler, Prefix::Under(Key::from_url_path(path)?)))
            }
            (Endpoint::ConsulKey(handler), Self::ConsulKey(path)) => {
                Ok(Target::ConsulKey(handler, KeyPath::parse(path)?))
            }
            (Endpoint::Name(handler), Self::Other(path)) => {
                let [name] = exactly(names(route.path, path))?;
                Ok(Target::Name(handler, name))
            }
            (Endpoint::TwoNames(handler), Self::Other(path)) => {
                let [first, second] = exactly(names(route.path, path))?;
                Ok(Target::TwoNames(handler, first, second))
            }
            _ => Err(Problem::NoRoute),
        }
    }
}

/// A handler with the parameters of a request's path.
pub(crate) enum Target {
    Plain(&'static dyn Handler<()>),
    Key(&'static dyn Handler<(Key,)>, Key),
    Prefix(&'static dyn Handler<(Prefix,)>, Prefix),
    ConsulKey(&'static dyn Handler<(KeyPath,)>, KeyPath),
    Name(&'static dyn Handler<(String,)>, String),
    TwoNames(&'static dyn Handler<(String, String)>, String, String),
}

impl Target {
    pub(crate) const fn key(&self) -> Option<&Key> {
        match self {
            Self::Key(_, key) => Some(key),
            _ => None,
        }
    }

    /// The prefix whose keys a read of this must have completely.
    pub(crate) fn listed(&self, route: &Route) -> Option<&Prefix> {
        let Self::Prefix(_, prefix) = self else { return None };
        // The console begins there, and must reach the other keys.
        let is_top_level = *prefix == Prefix::Root && route.sub_resource == "_ls";
        let is_of_store = matches!(
            route.sub_resource,
            "_usage" | "_quota" | "_retention" | "_schema" | "_schemas"
        );
        (!is_top_level && !is_of_store).then_some(prefix)
    }

    pub(crate) fn into_key(self) -> Option<Key> {
        match self {
            Self::Key(_, key) => Some(key),
            Self::ConsulKey(_, path) => path.key().ok(),
            _ => None,
        }
    }

    pub(crate) async fn call(self, call: Call) -> HandlerResult {
        let answering = match self {
            Self::Plain(handler) => handler.call(call, ()),
            Self::Key(handler, key) => handler.call(call, (key,)),
            Self::Prefix(handler, prefix) => handler.call(call, (prefix,)),
            Self::ConsulKey(handler, path) => handler.call(call, (path,)),
            Self::Name(handler, name) => handler.call(call, (name,)),
            Self::TwoNames(handler, first, second) => handler.call(call, (first, second)),
        };
        answering.await
    }
}

/// The parameters in a path, if it matches the template.
fn names(template: &str, path: &str) -> Option<Vec<String>> {
    let mut names = Vec::new();
    let mut segments = path.split('/');
    for expected in template.split('/') {
        let segment = segments.next()?;
        if expected.starts_with('{') {
            let name = percent_decode_str(segment).decode_utf8().ok()?;
            names.push(Some(name.into_owned()).filter(|name| !name.is_empty())?);
        } else if expected != segment {
            return None;
        }
    }
    segments.next().is_none().then_some(names)
}

fn exactly<const N: usize>(names: Option<Vec<String>>) -> Result<[String; N], Problem> {
    names.and_then(|names| names.try_into().ok()).ok_or(Problem::NoRoute)
}

/// Adds `HEAD`, which is allowed wherever `GET` is.
fn with_head(mut methods: Vec<&'static str>) -> Vec<&'static str> {
    if let Some(at) = methods.iter().position(|method| *method == Method::GET.as_str()) {
        methods.insert(at + 1, Method::HEAD.as_str());
    }
    methods
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_names_that_no_key_has_are_routes_below_kv() {
        for route in ROUTES.iter().filter(|route| route.path.starts_with("/kv/")) {
            let last = route.path.rsplit('/').next().unwrap_or_default();
            assert!(route.sub_resource.is_empty() || last == route.sub_resource, "{}", route.path);
            assert!(last == "{key}" || last.starts_with('_'), "{}", route.path);
        }
    }
}
