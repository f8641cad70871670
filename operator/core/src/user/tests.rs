use serde_json::{Value, json};

use super::*;

const NOW: UnixMillis = UnixMillis(1_000_000);
const ID: Uuid = Uuid::from_u128(7);
const OTHER: Uuid = Uuid::from_u128(8);
const TOKEN: Uuid = Uuid::from_u128(9);

/// A `KvsUser` with this ownership and, if it is set, the finalizer.
fn user(mark: Option<Ownership>, spec: Value) -> KvsUser {
    let mut object = json!({
        "apiVersion": "kvs.kalzu.dev/v1alpha1", "kind": "KvsUser",
        "metadata": { "name": "cart", "namespace": "shop" },
        "spec": { "cluster": "db" },
    });
    let Value::Object(fields) = spec else { panic!() };
    for (name, value) in fields {
        object["spec"][name] = value;
    }
    if let Some(mark) = mark {
        object["metadata"]["annotations"] = json!({ OWNERSHIP: mark.to_string() });
        object["metadata"]["finalizers"] = json!([FINALIZER]);
    }
    serde_json::from_value(object).unwrap()
}

fn leaving(mark: Option<Ownership>) -> KvsUser {
    let mut user = user(mark, json!({}));
    user.metadata.deletion_timestamp = Some(time(NOW));
    user
}

fn account(id: Uuid, created: u64) -> Account {
    let created = UnixMillis(created);
    Account {
        id,
        name: "cart".into(),
        scopes: Vec::new(),
        groups: Vec::new(),
        disabled: false,
        created,
        records: [].into(),
    }
}

/// With the claim of a `KvsUser`, and further records.
fn claimed(account: Account, name: &str, owns: bool, more: &[Record]) -> Account {
    let claim = Record::Claim(Claim { site: String::new(), name: name.into(), owns });
    Account {
        records: more.iter().cloned().chain([claim]).map(|it| (it, NOW)).collect(),
        ..account
    }
}

fn marked(id: Uuid, created: u64) -> Account {
    claimed(account(id, created), "cart", true, &[Record::Owned("cart".into())])
}

fn token_record() -> Record {
    Record::Token(IssuedToken { site: String::new(), name: "cart".into(), id: TOKEN, expires: NOW })
}

/// With the record of [`TOKEN`].
fn with_token(mut account: Account) -> Account {
    account.records.insert(token_record(), NOW);
    account
}

fn observed(account: Option<Account>) -> ObservedUser {
    ObservedUser {
        node_now: NOW,
        account,
        secret: SecretState::Absent,
        token: None,
        all_tokens: BTreeSet::new(),
        missing_groups: Vec::new(),
        verification_problem: None,
        sites: Sites::default(),
        is_asked_for: false,
        is_owner_site: true,
        manager: None,
    }
}

/// The next step, or the reason why there is none.
fn step(user: &KvsUser, observed: &ObservedUser) -> String {
    match next(user, observed) {
        UserDecision::Run(step) => step.to_string(),
        UserDecision::Report(ready) => ready.reason.to_owned(),
    }
}

const MAKE: &str = "create the user";
const NOTE: &str = "record the owner of the user";
const WITHDRAW: &str =
    "record that its access ends with its last claim; record that its KvsUser was deleted";
const IS: Option<Ownership> = Some(Ownership::User(ID));
const ADOPTED: Option<Ownership> = Some(Ownership::Adopted(ID));
const SINCE: Option<Ownership> = Some(Ownership::CreatedSince(UnixMillis(500)));

#[test]
fn only_own_users_are_changed() {
    let adopt = json!({ "adopt": true });
    for (mark, spec, account, does) in [
        // Ownership is recorded before and after the user is created.
        (None, json!({}), None, NOTE),
        (SINCE, json!({}), None, MAKE),
        (SINCE, json!({}), Some(account(ID, 500)), NOTE),
        (
            IS,
            json!({}),
            Some(account(ID, 500)),
            "record that KvsUser cart claims it; record that KvsUser cart owns it",
        ),
        (IS, json!({}), Some(marked(ID, 500)), "AsAsked"),
        // A deleted user is recreated.
        (IS, json!({}), None, NOTE),
        // The user does not belong to this `KvsUser`.
        (None, json!({}), Some(account(ID, 400)), "UserTaken"),
        (SINCE, json!({}), Some(account(ID, 499)), "UserTaken"),
        (IS, json!({}), Some(account(OTHER, 900)), "UserTaken"),
        // `adopt` takes it over.
        (None, adopt.clone(), Some(account(ID, 400)), NOTE),
        (SINCE, adopt.clone(), Some(account(ID, 400)), NOTE),
        (IS, adopt.clone(), Some(account(OTHER, 400)), NOTE),
        (ADOPTED, adopt, Some(claimed(account(ID, 400), "cart", false, &[])), "AsAsked"),
    ] {
        let (of, is) = (user(mark, spec.clone()), observed(account.clone()));
        assert_eq!(step(&of, &is), does, "{mark:?} {spec} {account:?}");
    }
}

#[test]
fn only_one_of_two_kvs_users_sets_the_permissions_of_their_user() {
    let first = user(IS, json!({ "scopes": ["write"] }));
    let second = |scope: &str| {
        let spec = json!({ "userName": "cart", "adopt": true, "scopes": [scope] });
        let mut second = user(ADOPTED, spec);
        second.metadata.name = Some("audit".to_owned());
        second
    };
    let other = second("read");
    assert!(is_managed_by(&other, &first));
    assert!(!is_managed_by(&first, &other) && !is_managed_by(&first, &first));
    let unrelated = [json!({ "cluster": "other" }), json!({ "userName": "other" })];
    let unrelated = unrelated.map(|spec| user(IS, spec)).into_iter();
    for no_manager in unrelated.chain([leaving(IS), user(None, json!({}))]) {
        assert!(!is_managed_by(&other, &no_manager), "{no_manager:?}");
    }

    let shared = Account {
        scopes: vec!["write".to_owned()],
        ..claimed(account(ID, 400), "audit", false, &[])
    };
    let managed = ObservedUser { manager: Some("cart".to_owned()), ..observed(Some(shared)) };
    assert_eq!(step(&other, &managed), "UserTaken");
    assert_eq!(step(&second("write"), &managed), "AsAsked");
    assert_eq!(step(&other, &ObservedUser { manager: None, ..managed }), "set its scopes to read");
}

#[test]
fn ownership_round_trips() {
    for mark in [Ownership::CreatedSince(NOW), Ownership::User(ID), Ownership::Adopted(ID)] {
        assert_eq!(mark.to_string().parse(), Ok(mark));
    }
    for text in ["", "since-", "since-x", "7", "since--1"] {
        assert_eq!(text.parse::<Ownership>(), Err(()), "{text}");
    }
    assert_eq!(
        next(&user(SINCE, json!({})), &observed(Some(account(ID, 500)))),
        UserDecision::Run(UserStep::RecordOwnership(Ownership::User(ID)))
    );
    assert_eq!(
        next(&user(None, json!({})), &observed(None)),
        UserDecision::Run(UserStep::RecordOwnership(Ownership::CreatedSince(NOW)))
    );
}

#[test]
fn the_record_of_a_token_reads_back_and_cannot_be_forged_without_its_scope() {
    let (group, scopes) = (token_record().group(ID), token_record().scopes());
    assert_eq!(Record::of_group(&group, &scopes), Some((ID, token_record())));
    assert_eq!(Record::of_group(&group, &[]), None);
}

#[test]
fn removed_finalizer_is_restored() {
    let mut of = user(IS, json!({}));
    of.metadata.finalizers = None;
    let is = observed(Some(account(ID, 1)));
    assert_eq!(next(&of, &is), UserDecision::Run(UserStep::RecordOwnership(Ownership::User(ID))));
    assert_eq!(
        next(&of, &observed(None)),
        UserDecision::Run(UserStep::RecordOwnership(Ownership::CreatedSince(NOW)))
    );
}

#[test]
fn only_own_user_loses_its_permissions() {
    let (strip, release) = (WITHDRAW, "remove the finalizer");
    let account = |id, created| Account { scopes: vec!["read".into()], ..account(id, created) };
    for (mark, account, does) in [
        (IS, Some(account(ID, 1)), strip),
        (SINCE, Some(account(ID, 500)), strip),
        (IS, Some(account(OTHER, 900)), release),
        (SINCE, Some(account(ID, 499)), release),
        (IS, None, release),
        (None, Some(account(ID, 1)), "Leaving"),
    ] {
        assert_eq!(step(&leaving(mark), &observed(account.clone())), does, "{mark:?} {account:?}");
    }
    let mut adopts = leaving(SINCE);
    adopts.spec.adopt = true;
    assert_eq!(step(&adopts, &observed(Some(account(ID, 499)))), release);
}

#[test]
fn own_user_is_taken_back() {
    // The `KvsUser` was created again; or the store was restored with an earlier user of this name.
    for mark in [None, Some(Ownership::User(OTHER)), SINCE] {
        let decision = next(&user(mark, json!({})), &observed(Some(marked(ID, 1))));
        assert_eq!(decision, UserDecision::Run(UserStep::RecordOwnership(Ownership::User(ID))));
    }
}

#[test]
fn adopted_user_is_kept_without_its_token() {
    // An earlier operator recorded it like a user that it had created.
    let mut earlier = leaving(IS);
    earlier.spec.adopt = true;
    earlier.metadata.creation_timestamp = Some(time(UnixMillis(5_000)));
    for of in [leaving(ADOPTED), earlier.clone()] {
        let mut is = observed(Some(Account { scopes: vec!["read".into()], ..account(ID, 1) }));
        is.all_tokens.insert(OTHER);
        assert_eq!(next(&of, &is), UserDecision::Run(UserStep::RemoveFinalizer));
        is.all_tokens.insert(TOKEN);
        is.token = Some(Token { id: TOKEN, user: ID, issued: NOW, expires: NOW });
        assert_eq!(step(&of, &is), format!("revoke the token {TOKEN}"));
    }
    let created = observed(Some(account(ID, 5_000)));
    assert_eq!(step(&earlier, &created), WITHDRAW);
}

#[test]
fn deleted_cluster_releases_its_users() {
    assert_eq!(without_cluster(&leaving(IS)), UserDecision::Run(UserStep::RemoveFinalizer));
    let UserDecision::Report(ready) = without_cluster(&user(IS, json!({}))) else { panic!() };
    assert_eq!(ready.reason, "ClusterAbsent");
    let UserDecision::Report(ready) = without_cluster(&leaving(None)) else { panic!() };
    assert_eq!(ready.reason, "ClusterAbsent");
}

#[test]
fn permissions_are_removed_before_others_are_added() {
    let of = user(
        IS,
        json!({ "scopes": ["write:shop", "read"], "groups": ["staff"],
                "token": { "secretName": "s", "ttl": "24h" } }),
    );
    let mut account = with_token(marked(ID, 1));
    account.scopes = vec!["*".into()];
    account.groups = vec!["admin".into()];
    let mut is = observed(Some(account));
    let mut done = Vec::new();
    while let UserDecision::Run(step) = next(&of, &is) {
        done.push(step.to_string());
        let account = is.account.as_mut().unwrap();
        match step {
            UserStep::SetScopes(scopes) => account.scopes = scopes,
            UserStep::LeaveGroup(group) => account.groups.retain(|one| *one != group),
            UserStep::JoinGroup(group) => account.groups.push(group),
            UserStep::IssueToken => {
                is.secret = SecretState::Intact;
                let expires = UnixMillis(NOW.0 + 90_000);
                is.token = Some(Token { id: TOKEN, user: ID, issued: NOW, expires });
            }
            other => panic!("{other}"),
        }
    }
    assert_eq!(
        done,
        [
            "set its scopes to read, write:shop",
            "remove it from group admin",
            "store a new token in the Secret",
            "add it to group staff",
        ]
    );
}

#[test]
fn a_missing_group_is_awaited_without_a_request_that_would_be_refused() {
    let is = ObservedUser { missing_groups: vec!["new".into()], ..observed(Some(marked(ID, 1))) };
    assert_eq!(step(&user(IS, json!({ "groups": ["new", "old"] })), &is), "add it to group old");
    assert_eq!(step(&user(IS, json!({ "groups": ["new"] })), &is), "GroupAbsent");
}

#[test]
fn equivalent_scopes_are_not_changed() {
    let of = user(IS, json!({ "scopes": ["write:shop/carts", "write:shop", "read"] }));
    let mut account = marked(ID, 1);
    account.scopes = vec!["write:shop".into(), "read".into()];
    assert_eq!(step(&of, &observed(Some(account))), "AsAsked");
    let odd = user(IS, json!({ "scopes": ["fly"] }));
    assert_eq!(step(&odd, &observed(None)), "InvalidScope");
}

#[test]
fn token_is_renewed_when_a_third_of_its_ttl_is_left() {
    let of = user(IS, json!({ "token": { "secretName": "s", "ttl": "24h" } }));
    let issue = "store a new token in the Secret";
    let (issued, left) = (UnixMillis(NOW.0 - 60_000), |left: u64| UnixMillis(NOW.0 + left));
    let token = |expires| Some(Token { id: TOKEN, user: ID, issued, expires });
    let foreign = Some(Token { id: TOKEN, user: OTHER, issued, expires: left(90_000) });
    for (secret, token, does) in [
        (SecretState::Intact, token(left(30_001)), "AsAsked"),
        (SecretState::Intact, token(left(30_000)), issue),
        (SecretState::Intact, token(UnixMillis(0)), issue),
        (SecretState::Intact, foreign, issue),
        (SecretState::Intact, None, issue),
        (SecretState::Modified, token(left(90_000)), issue),
        (SecretState::Absent, token(left(90_000)), issue),
        (SecretState::Foreign, None, "SecretTaken"),
    ] {
        let is = ObservedUser { secret, token, ..observed(Some(with_token(marked(ID, 1)))) };
        assert_eq!(step(&of, &is), does, "{is:?}");
    }
}

#[test]
fn disabled_user_is_reported() {
    let disabled = Account { disabled: true, ..marked(ID, 1) };
    let UserDecision::Report(ready) = next(&user(IS, json!({})), &observed(Some(disabled))) else {
        panic!()
    };
    assert_eq!(ready.reason, "Disabled");
    assert!(ready.message.contains("kvs user enable cart"));
}

#[test]
fn a_service_account_is_ready_only_if_its_tokens_can_be_verified() {
    let account = user(IS, json!({ "serviceAccount": { "name": "web" } }));
    let of = |user: &KvsUser, config: Value| {
        let spec = json!({ "storage": { "size": "1Gi" }, "config": config });
        verification(user, &KvsCluster::new("db", serde_json::from_value(spec).unwrap()))
    };
    assert_eq!(of(&user(IS, json!({})), json!({})), Verification::Other);
    for (config, expected) in [
        (json!({}), Verification::Missing),
        (json!({ "kubernetes": { "token_review": true } }), Verification::Missing),
        (json!({ "oidc": [{ "prefix": "sso:" }] }), Verification::Missing),
        (json!({ "oidc": [{ "prefix": "" }] }), Verification::Other),
        (json!({ "kubernetes": { "audience": "kvs" } }), Verification::Kubernetes),
    ] {
        assert_eq!(of(&account, config.clone()), expected, "{config}");
    }
    let mut observed = observed(Some(marked(ID, 1)));
    assert_eq!(step(&account, &observed), "AsAsked");
    observed.verification_problem = Some("tokens have another issuer".into());
    assert_eq!(step(&account, &observed), "TokensUnverifiable");
}

#[test]
fn user_name_defaults() {
    for (spec, called) in [
        (json!({}), "cart"),
        (json!({ "userName": "Ann" }), "Ann"),
        (json!({ "serviceAccount": { "name": "web" } }), "system:serviceaccount:shop:web"),
        (
            json!({ "serviceAccount": { "name": "web", "namespace": "front" } }),
            "system:serviceaccount:front:web",
        ),
    ] {
        assert_eq!(name(&user(None, spec)), called);
    }
}

#[test]
fn unchanged_status_is_equal() {
    let mut of = user(IS, json!({}));
    let first = status(&of, &ReadyCondition::ready("AsAsked"), Some(NOW), NOW);
    of.status = Some(first.clone());
    let later = UnixMillis(NOW.0 + 60_000);
    assert_eq!(status(&of, &ReadyCondition::ready("AsAsked"), None, later), first);
}

#[test]
fn another_site_than_the_owner_only_manages_its_own_token() {
    const ISSUE: &str = "store a new token in the Secret";
    let records = [Record::Owned("cart".into()), Record::UsedAt(String::new())];
    let marked = |id, created| claimed(account(id, created), "cart", false, &records);
    let elsewhere = |account| ObservedUser { is_owner_site: false, ..observed(account) };
    let plain = json!({ "token": { "secretName": "s" } });
    let wider = json!({ "token": { "secretName": "s" }, "scopes": ["read"] });
    for (mark, spec, account, does) in [
        (None, &plain, None, "AwaitingOwner"),
        (SINCE, &plain, None, "AwaitingOwner"),
        (None, &plain, Some(account(ID, 1)), "AwaitingOwner"),
        (None, &plain, Some(marked(ID, 1)), NOTE),
        (ADOPTED, &plain, Some(marked(ID, 1)), ISSUE),
        (ADOPTED, &wider, Some(marked(ID, 1)), "AwaitingOwner"),
        (ADOPTED, &json!({ "groups": ["staff"] }), Some(marked(ID, 1)), "AwaitingOwner"),
        (ADOPTED, &json!({}), Some(marked(ID, 1)), "AsAsked"),
    ] {
        assert_eq!(step(&user(mark, spec.clone()), &elsewhere(account)), does, "{mark:?} {spec}");
    }
    let token = Some(Token { id: TOKEN, user: ID, issued: UnixMillis(0), expires: NOW });
    let expiring = ObservedUser {
        secret: SecretState::Intact,
        token,
        ..elsewhere(Some(with_token(marked(ID, 1))))
    };
    assert_eq!(step(&user(ADOPTED, wider), &expiring), ISSUE);
    let expiring = ObservedUser { all_tokens: [TOKEN, OTHER].into(), ..expiring };
    let revocation = vec![Change::RevokeToken(TOKEN), Change::Unrecord(token_record())];
    assert_eq!(next(&leaving(IS), &expiring), UserDecision::Run(UserStep::Change(revocation)));
}

#[test]
fn a_cluster_triggers_its_users_when_it_stops_serving_or_has_settled() {
    let operation = json!({ "kind": "Rollout", "step": "", "since": time(NOW) });
    for (name, status, triggers) in [
        ("db", json!({ "readyReplicas": 3 }), true),
        ("db", json!({ "readyReplicas": 0, "operation": operation }), true),
        ("db", json!({ "readyReplicas": 2, "operation": operation }), false),
        ("other", json!({}), false),
    ] {
        let metadata = json!({ "name": name, "namespace": "shop" });
        let cluster = json!({ "metadata": metadata, "spec": { "storage": { "size": "1Gi" } }, "status": status });
        let cluster = serde_json::from_value(cluster).unwrap();
        assert_eq!(is_affected_by(&user(IS, json!({})), &cluster), triggers, "{name} {status}");
    }
}
