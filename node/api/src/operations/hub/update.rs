//! Changes all edges and enrolments that match a pattern. All are checked before one is changed, and an update that is
//! interrupted can be repeated.

use futures_util::future::try_join_all;
use kvs_core::ScopeSet;
use kvs_core::account::User;
use kvs_edge::fleet::{EdgeUpdate, Route, UpdatedEdge, UpdatedEdges, matches};
use kvs_edge::invitation::{Grant, MAX_PREFIXES, NAME_PLACEHOLDER};
use kvs_runtime::database::edges::EdgeRecord;
use kvs_runtime::database::edges::terms::{EnrolmentTerms, StoredRoute, Terms};
use kvs_runtime::node::accounts::{AccountAdmin, UserChange, widest_scopes};
use kvs_runtime::node::edge::check_route;

use super::terms::{self, invalid, known};
use crate::operations::{Context, Error};

/// So many edges are changed together. Each commit wakes all edges that wait for changes.
const GROUP: usize = 200;
const MAX_PATTERN: usize = 256;

/// What becomes of one edge or enrolment.
struct Plan {
    user: User,
    terms: Terms,
    enrolment: Option<EnrolmentTerms>,
    /// Those of the user, if they change.
    scopes: Option<ScopeSet>,
    changes: Vec<String>,
}

pub(crate) async fn update(context: &Context, update: &EdgeUpdate) -> Result<UpdatedEdges, Error> {
    let lists = [&update.add_pull, &update.add_push, &update.remove];
    if update.pattern.len() > MAX_PATTERN || lists.iter().any(|list| list.len() > MAX_PREFIXES) {
        return Err(invalid(format!(
            "a pattern has at most {MAX_PATTERN} bytes, and an edge at most {MAX_PREFIXES} prefixes"
        )));
    }
    check_route(&update.route).map_err(invalid)?;
    let _turn = context.database().edges().turn_of_administrators().await;
    let mut plans = matching(context, &update.pattern);
    for plan in &mut plans {
        plan.apply(context, update)?;
        tokio::task::consume_budget().await;
    }
    let changed: Vec<&Plan> = plans.iter().filter(|plan| !plan.changes.is_empty()).collect();
    let edges = changed.iter().filter(|plan| plan.scopes.is_some() && !update.add_push.is_empty());
    let wanted: Vec<_> = edges.map(|plan| (&plan.user.name, &plan.terms.grant)).collect();
    terms::check_owners(context, &wanted)?;
    if !update.dry_run {
        for group in changed.chunks(GROUP) {
            terms::save_authorities(context, &update.route).await?;
            save(context, group).await?;
        }
    }
    Ok(UpdatedEdges { items: plans.into_iter().map(|plan| plan.describe(context)).collect() })
}

/// An enrolment also matches if all names of its devices do, so that later devices get what the others have.
fn matching(context: &Context, pattern: &str) -> Vec<Plan> {
    let database = context.database();
    let Some(known) = database.edges().read() else { return Vec::new() };
    let plan = |user: &User| {
        let enrolment = known.enrolments.get(&user.id);
        let terms =
            enrolment.map(|file| &file.terms).or_else(|| Some(known.terms.get(&user.id)?))?;
        let is_match = matches(pattern, user.name.as_str())
            || enrolment.is_some_and(|file| matches(pattern, &file.names));
        is_match.then(|| Plan {
            user: user.clone(),
            terms: terms.clone(),
            enrolment: enrolment.cloned(),
            scopes: None,
            changes: Vec::new(),
        })
    };
    database.authenticator().directory().users(database.now()).filter_map(plan).collect()
}

async fn save(context: &Context, plans: &[&Plan]) -> Result<(), Error> {
    let (admin, mut updates) =
        (AccountAdmin::for_caller(&context.node, &context.caller), Vec::new());
    for plan in plans.iter().filter(|plan| plan.scopes.is_some()) {
        let change = UserChange { scopes: plan.scopes.clone(), disabled: None };
        updates.push(admin.update_user(&plan.user.name, change));
    }
    try_join_all(updates).await?;
    let records: Vec<EdgeRecord> = plans.iter().map(|plan| plan.record()).collect();
    super::save(context, &records).await
}

impl Plan {
    fn apply(&mut self, context: &Context, update: &EdgeUpdate) -> Result<(), Error> {
        let (name, old) = (&self.user.name.to_string(), self.terms.grant.clone());
        let admin = AccountAdmin::for_caller(&context.node, &context.caller);
        let refused = |error| invalid(format!("{name}: {error}; nothing was changed"));
        if self.enrolment.is_some() {
            self.terms.grant = update.apply(NAME_PLACEHOLDER, old.clone()).map_err(refused)?;
            self.terms.grant.check_template().map_err(refused)?;
            admin.check_manages_edge(None, &widest_scopes(&old).map_err(invalid)?)?;
            admin.check_manages_edge(None, &widest_scopes(&self.terms.grant).map_err(invalid)?)?;
        } else {
            self.terms.set_grant(update.apply(name, old.clone()).map_err(refused)?);
            self.end_blocked_pushes(context, &old);
            self.terms.grant.check().map_err(refused)?;
            admin.check_manages_edge(Some(&self.user), &terms::scopes(&self.terms.grant)?)?;
            self.scopes = (old != self.terms.grant).then(|| self.new_scopes(&old)).transpose()?;
        }
        let is_edge_ahead = terms::reported_revision(context, self.user.id)
            > self.terms.route.revision
            && self.uses_other_route(context);
        if is_edge_ahead && update.route != Route::default() {
            // The hub was restored, and its route must not replace the parts of a later one that this update leaves out.
            self.terms.route = StoredRoute::default();
        }
        terms::revise(context, &mut self.terms, self.user.id);
        self.changes = old.changes_to(&self.terms.grant);
        self.changes.extend(self.terms.set_route(&update.route));
        Ok(())
    }

    /// Draining needs no scopes, and must not reopen a prefix whose scopes a person has removed.
    fn end_blocked_pushes(&mut self, context: &Context, old: &Grant) {
        let held = context.database().authenticator().directory().scopes_of(&self.user);
        let is_open = |prefix: &String| {
            let needed = terms::scopes(&Grant { push: vec![prefix.clone()], ..Grant::default() });
            needed.is_ok_and(|needed| needed.iter().all(|scope| held.covers(scope)))
        };
        self.terms.draining.retain(|prefix| !old.push.contains(prefix) || is_open(prefix));
    }

    /// Whether the edge has a revision that the hub does not know, or other addresses.
    fn uses_other_route(&self, context: &Context) -> bool {
        let Terms { revision, route, .. } = &self.terms;
        let differs = known(context, |known| {
            Some(
                known
                    .profiles(self.user.id)
                    .any(|edge| edge.revision > *revision || edge.hub != route.hub),
            )
        });
        differs == Some(true)
    }

    /// Scopes that a person has added or removed stay so.
    fn new_scopes(&self, old: &Grant) -> Result<ScopeSet, Error> {
        let [old, new] = [old, &self.terms.grant].map(|grant| grant.scopes().collect::<Vec<_>>());
        let mut texts: Vec<String> = self.user.scopes.iter().map(ToString::to_string).collect();
        texts.retain(|scope| new.contains(scope) || !old.contains(scope));
        texts.extend(new.into_iter().filter(|scope| !old.contains(scope)));
        ScopeSet::parse(&texts).map_err(|error| invalid(format!("{}: {error}", self.user.name)))
    }

    fn record(&self) -> EdgeRecord {
        let terms = self.terms.clone();
        match self.enrolment.clone() {
            Some(file) => EdgeRecord::Enrolment(self.user.id, EnrolmentTerms { terms, ..file }),
            None => EdgeRecord::Grant(self.user.id, terms),
        }
    }

    fn describe(self, context: &Context) -> UpdatedEdge {
        let is_old = known(context, |known| {
            Some(known.reports.get(&self.user.id)?.values().any(|last| last.report.is_too_old()))
        });
        UpdatedEdge {
            name: self.user.name.to_string(),
            changes: self.changes,
            is_enrolment: self.enrolment.is_some(),
            needs_upgrade: is_old == Some(true),
        }
    }
}
