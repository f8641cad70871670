//! Tokens as providers document them, and the users and groups that they result in.

use kvs_core::account::{AccountPath, Name};
use serde_json::{Value, json};

use super::claims::{Claims, IgnoredGroups, Mapping};

/// Maps the claims of an issuer with the prefix `x:`. `user` and `groups` are each a claim and its expected result.
/// Checks that each name can have a record.
fn check(user: (&str, &str), groups: (&str, &[&str]), mut claims: Value) {
    claims[user.0] = user.1.into();
    let mapping = Mapping {
        prefix: "x:".to_owned(),
        user: user.0.to_owned(),
        groups: Some(groups.0.to_owned()),
        others: Vec::new(),
        ignored: IgnoredGroups::new("https://issuer.example"),
    };
    let claims: Claims = serde_json::from_value(claims).unwrap();
    let (name, found) = mapping.apply(&claims).unwrap();
    assert_eq!(name.as_str(), format!("x:{}", user.1));
    let wanted: Vec<String> = groups.1.iter().map(|group| format!("x:{group}")).collect();
    assert_eq!(found.iter().map(Name::as_str).collect::<Vec<_>>(), wanted);
    for place in found.into_iter().map(AccountPath::Group).chain([AccountPath::User(name)]) {
        assert_eq!(AccountPath::parse(&place.key().unwrap()), Some(place));
    }
}

/// <https://auth0.com/docs/users/identify-users>
#[test]
fn auth0() {
    for sub in ["auth0|123456", "facebook|1234567890", "google-oauth2|103547991597142817347"] {
        // Custom claims have a URL as their name.
        let roles = "https://example.com/roles";
        check(("sub", sub), (roles, &["caregiver"]), json!({ roles: ["caregiver"] }));
    }
}

/// <https://docs.github.com/en/actions/reference/security/oidc#example-subject-claims>
#[test]
fn github_actions() {
    for sub in [
        "repo:octo-org/octo-repo:environment:prod",
        "repo:octo-org/octo-repo:environment:Production%3AV1",
        "repo:octo-org/octo-repo:pull_request",
        "repo:octo-org/octo-repo:ref:refs/heads/demo-branch",
        "repo:octo-org@123456/octo-repo@456789:ref:refs/heads/main",
    ] {
        check(
            ("sub", sub),
            ("repository_owner", &["octo-org"]),
            json!({ "repository_owner": "octo-org" }),
        );
    }
}

/// <https://docs.gitlab.com/ci/secrets/id_token_authentication>
#[test]
fn gitlab_ci() {
    let sub = "project_path:my-group/my-project:ref_type:branch:ref:feature-branch-1";
    let namespace = json!({ "namespace_path": "my-group/my-subgroup" });
    check(("sub", sub), ("namespace_path", &["my-group/my-subgroup"]), namespace);
}

/// The mapper "Group Membership" writes full paths by default:
/// <https://github.com/keycloak/keycloak/blob/main/services/src/main/java/org/keycloak/protocol/oidc/mappers/GroupMembershipMapper.java>
#[test]
fn keycloak() {
    let groups: &[&str] = &["/staff", "/top/level1/level2", "/Büro Süd"];
    let sub = "f1b2c3d4-0000-4000-8000-1234567890ab";
    check(("sub", sub), ("groups", groups), json!({ "groups": groups }));
    check(("preferred_username", "ann"), ("groups", groups), json!({ "groups": groups }));
}

/// <https://developer.okta.com/docs/reference/api/oidc/#id-token-payload>, and groups as directories name
/// them.
#[test]
fn okta() {
    let groups: &[&str] = &["Everyone", "Domain Users", "R&D (Berlin)"];
    check(("sub", "00uid4BxXw6I6TV4m0g3"), ("groups", groups), json!({ "groups": groups }));
    check(("sub", "john.doe@example.com"), ("groups", &[]), json!({}));
}

/// <https://learn.microsoft.com/en-us/entra/identity-platform/id-token-claims-reference>
#[test]
fn entra_id() {
    let groups: &[&str] = &["07dd8a60-bf6d-4e17-8844-230b77145381"];
    let sub = "AAAAAAAAAAAAAAAAAAAAAIkzqFVrSaSaFHy782bbtaQ";
    check(("sub", sub), ("groups", groups), json!({ "groups": groups }));
    check(
        ("oid", "00000000-0000-0000-66f3-3332eca7ea81"),
        ("roles", &["Task.Read"]),
        json!({ "roles": ["Task.Read"] }),
    );
    let elsewhere =
        json!({ "_claim_names": { "groups": "src1" }, "_claim_sources": { "src1": {} } });
    check(("sub", sub), ("groups", &[]), elsewhere);
}

/// <https://developers.google.com/identity/openid-connect/reference>
#[test]
fn google() {
    check(
        ("sub", "10769150350006150715113082367"),
        ("hd", &["example.com"]),
        json!({ "hd": "example.com" }),
    );
    let verified = json!({ "email_verified": true });
    check(("email", "jsmith@example.com"), ("groups", &[]), verified);
}

/// <https://github.com/dexidp/dex#id-tokens>
#[test]
fn dex() {
    let groups: &[&str] = &["admins", "developers", "my-org:my-team"];
    check(("sub", "CgcyMzQyNzQ5EgZnaXRodWI"), ("groups", groups), json!({ "groups": groups }));
}

/// <https://docs.aws.amazon.com/cognito/latest/developerguide/amazon-cognito-user-pools-using-the-id-token.html>
#[test]
fn cognito() {
    let groups: &[&str] = &["test-group-a", "test-group-b", "test-group-c"];
    let claims = || json!({ "cognito:groups": groups });
    check(("sub", "aaaaaaaa-bbbb-cccc-dddd-eeeeeeeeeeee"), ("cognito:groups", groups), claims());
    check(("cognito:username", "my-test-user"), ("cognito:groups", groups), claims());
}

/// A cluster as an OpenID Connect issuer. The node's own cluster is in `issuer.rs`:
/// <https://kubernetes.io/docs/reference/access-authn-authz/authentication/#service-account-tokens>
#[test]
fn kubernetes() {
    let sub = "system:serviceaccount:my-namespace:my-serviceaccount";
    check(
        ("sub", sub),
        ("groups", &[]),
        json!({ "kubernetes.io": { "namespace": "my-namespace" } }),
    );
}
