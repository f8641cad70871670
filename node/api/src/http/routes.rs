//! The route table. The modules have the handlers, by area.

pub(super) mod accounts;
pub(super) mod changes;
pub(super) mod cluster;
pub(super) mod consul;
pub(super) mod deployments;
pub(super) mod edges;
pub(super) mod history;
pub(super) mod instances;
pub(super) mod keys;
pub(super) mod node;
pub(super) mod operator;
pub(super) mod pages;

use kvs_core::Right;

use self::accounts::{groups, permissions, sign_in, tokens, users};
use self::cluster::{admin, site};
use self::history::{conflicts, erasure, recent, retention, rollback};
use self::keys::listing::{self, tree};
use self::keys::{batch, export, import, kv, metadata, schemas, transfer, usage};
use self::node::{audit, backups, ca, health, metrics};
use self::pages::{console, docs};
use super::{Access, BodyRule, Endpoint, Route, Switch, openapi};

const READ: Access = Access::Keys(&[Right::Read]);
const WRITE: Access = Access::Keys(&[Right::Write]);
const READ_WRITE: Access = Access::Keys(&[Right::Read, Right::Write]);
const DELETE: Access = Access::Keys(&[Right::Delete]);
const RULES: Access = Access::Keys(&[Right::UpdateResources]);
/// No scope on keys is enough, since the team that a quota limits has those.
const QUOTAS: Access = Access::Keys(&[Right::UpdateCluster]);
const CLUSTER: Access = Access::Admin(Right::UpdateCluster);

/// All routes of the API.
pub static ROUTES: &[Route] = &[
    Route::get("read_value", "/kv/{key}", Endpoint::Key(&kv::read))
        .access(READ)
        .describe(kv::describe_read),
    Route::put("write_value", "/kv/{key}", Endpoint::Key(&kv::write))
        .access(WRITE)
        .stored_body()
        .describe(kv::describe_write),
    Route::patch("patch_value", "/kv/{key}", Endpoint::Key(&kv::patch))
        .access(READ_WRITE)
        .body(BodyRule::Value)
        .describe(kv::describe_patch),
    Route::delete("delete_value", "/kv/{key}", Endpoint::Key(&kv::delete))
        .access(DELETE)
        .describe(kv::describe_delete),
    Route::post("batch", "/kv/_batch", Endpoint::Plain(&batch::execute))
        .access(Access::EachItem)
        .body(BodyRule::Batch)
        .describe(batch::describe),
    Route::post("copy_keys", "/kv/_copy", Endpoint::Plain(&transfer::copy_keys))
        .access(Access::EachItem)
        .body(BodyRule::Value)
        .describe(transfer::describe_copy),
    Route::post("move_keys", "/kv/_move", Endpoint::Plain(&transfer::move_keys))
        .access(Access::EachItem)
        .body(BodyRule::Value)
        .describe(transfer::describe_move),
    Route::get("list_revisions", "/kv/{key}/_history", Endpoint::Key(&history::list))
        .access(READ)
        .describe(history::describe_list),
    Route::delete("erase_history", "/kv/{key}/_history", Endpoint::Key(&erasure::erase))
        .access(Access::Keys(&crate::operations::erasure::RIGHTS))
        .describe(erasure::describe),
    Route::post("restore_revision", "/kv/{key}/_restore", Endpoint::Key(&history::restore))
        .access(WRITE)
        .body(BodyRule::Value)
        .describe(history::describe_restore),
    Route::get("read_metadata", "/kv/{key}/_metadata", Endpoint::Key(&metadata::read))
        .access(READ)
        .describe(metadata::describe_read),
    Route::patch("patch_metadata", "/kv/{key}/_metadata", Endpoint::Key(&metadata::patch))
        .access(READ_WRITE)
        .body(BodyRule::Value)
        .describe(metadata::describe_patch),
    Route::put("replace_metadata", "/kv/{key}/_metadata", Endpoint::Key(&metadata::replace))
        .access(READ_WRITE)
        .body(BodyRule::Value)
        .describe(metadata::describe_replace),
    Route::get("list_children", "/kv/{prefix}/_ls", Endpoint::Prefix(&listing::list))
        .access(READ)
        .describe(listing::describe_list),
    Route::get("read_tree", "/kv/{prefix}/_tree", Endpoint::Prefix(&tree::read))
        .access(READ)
        .describe(tree::describe),
    Route::get("export", "/kv/{prefix}/_export", Endpoint::Prefix(&export::write))
        .access(READ)
        .describe(export::describe),
    Route::get("list_changes", "/kv/{prefix}/_changes", Endpoint::Prefix(&changes::list))
        .access(READ)
        .describe(changes::describe),
    Route::get("list_conflicts", "/kv/{prefix}/_conflicts", Endpoint::Prefix(&conflicts::list))
        .access(READ)
        .describe(conflicts::describe),
    Route::get("list_recent", "/kv/{prefix}/_recent", Endpoint::Prefix(&recent::list))
        .access(READ)
        .describe(recent::describe),
    Route::get("preview_rollback", "/kv/{prefix}/_rollback", Endpoint::Prefix(&rollback::preview))
        .access(READ)
        .describe(rollback::describe_preview),
    Route::post("rollback", "/kv/{prefix}/_rollback", Endpoint::Prefix(&rollback::execute))
        .access(READ_WRITE)
        .describe(rollback::describe_execute),
    Route::post("deploy", "/kv/{prefix}/_deployments", Endpoint::Prefix(&deployments::deploy))
        .access(READ_WRITE)
        .body(BodyRule::Batch)
        .without_root()
        .describe(deployments::describe_deploy),
    Route::get(
        "list_deployments",
        "/kv/{prefix}/_deployments",
        Endpoint::Prefix(&deployments::list),
    )
    .access(READ)
    .describe(deployments::describe_list),
    Route::get("read_deployment", "/kv/{prefix}/_deployment", Endpoint::Prefix(&deployments::read))
        .access(READ)
        .without_root()
        .describe(deployments::describe_read),
    Route::patch(
        "patch_deployment",
        "/kv/{prefix}/_deployment",
        Endpoint::Prefix(&deployments::patch),
    )
    .access(READ_WRITE)
    .body(BodyRule::Value)
    .without_root()
    .describe(deployments::describe_patch),
    Route::delete(
        "release_prefix",
        "/kv/{prefix}/_deployment",
        Endpoint::Prefix(&deployments::release),
    )
    .access(READ_WRITE)
    .without_root()
    .describe(deployments::describe_release),
    Route::get("read_delivery", "/kv/{prefix}/_delivery", Endpoint::Prefix(&deployments::delivery))
        .access(READ)
        .without_root()
        .describe(deployments::describe_delivery),
    Route::post(
        "check_reversals",
        "/kv/{prefix}/_reversals",
        Endpoint::Prefix(&deployments::reversals),
    )
    .access(READ)
    .body(BodyRule::Batch)
    .without_root()
    .describe(deployments::describe_reversals),
    Route::delete("lift_holds", "/kv/{prefix}/_holds", Endpoint::Prefix(&deployments::lift))
        .access(READ_WRITE)
        .without_root()
        .describe(deployments::describe_lift),
    Route::post("start_roll_call", "/kv/{prefix}/_roll-calls", Endpoint::Prefix(&instances::start))
        .access(READ)
        .body(BodyRule::Value)
        .without_root()
        .describe(instances::describe_start),
    Route::get("read_roll_call", "/kv/{prefix}/_roll-calls", Endpoint::Prefix(&instances::read))
        .access(READ)
        .without_root()
        .describe(instances::describe_read),
    // It uses up no rate limit, since the answers of many instances would otherwise lock their user out.
    Route::post("answer_roll_call", "/api/instances", Endpoint::Plain(&instances::answer))
        .access(Access::EachItem)
        .body(BodyRule::Value)
        .describe(instances::describe_answer),
    Route::get("list_retentions", "/kv/{prefix}/_retention", Endpoint::Prefix(&retention::list))
        .access(READ)
        .describe(retention::describe_list),
    Route::put("set_retention", "/kv/{prefix}/_retention", Endpoint::Prefix(&retention::set))
        .access(RULES)
        .body(BodyRule::Value)
        .describe(retention::describe_set),
    Route::delete(
        "delete_retention",
        "/kv/{prefix}/_retention",
        Endpoint::Prefix(&retention::delete),
    )
    .access(RULES)
    .describe(retention::describe_delete),
    Route::get("read_usage", "/kv/{prefix}/_usage", Endpoint::Prefix(&usage::read))
        .access(READ)
        .describe(usage::describe_read),
    // Readers see some quotas, and administrators all of them.
    Route::get("list_quotas", "/kv/{prefix}/_quota", Endpoint::Prefix(&usage::list_quotas))
        .access(Access::EachItem)
        .describe(usage::describe_list_quotas),
    Route::put("set_quota", "/kv/{prefix}/_quota", Endpoint::Prefix(&usage::set_quota))
        .access(QUOTAS)
        .body(BodyRule::Value)
        .describe(usage::describe_set_quota),
    Route::delete("delete_quota", "/kv/{prefix}/_quota", Endpoint::Prefix(&usage::delete_quota))
        .access(QUOTAS)
        .describe(usage::describe_delete_quota),
    Route::get("list_schemas", "/kv/{prefix}/_schemas", Endpoint::Prefix(&schemas::list))
        .access(READ)
        .describe(schemas::describe_list),
    Route::get("read_schema", "/kv/{prefix}/_schema", Endpoint::Prefix(&schemas::read))
        .access(READ)
        .describe(schemas::describe_read),
    Route::put("set_schema", "/kv/{prefix}/_schema", Endpoint::Prefix(&schemas::set))
        .access(RULES)
        .body(BodyRule::Value)
        .describe(schemas::describe_set),
    Route::delete("delete_schema", "/kv/{prefix}/_schema", Endpoint::Prefix(&schemas::delete))
        .access(RULES)
        .describe(schemas::describe_delete),
    Route::get(
        "list_violations",
        "/kv/{prefix}/_violations",
        Endpoint::Prefix(&schemas::violations),
    )
    .access(READ)
    .describe(schemas::describe_violations),
    Route::post("validate_value", "/kv/{key}/_validate", Endpoint::Key(&schemas::validate))
        .access(READ)
        .body(BodyRule::Value)
        .describe(schemas::describe_validate),
    Route::get("consul_read", "/v1/kv/{key}", Endpoint::ConsulKey(&consul::read))
        .access(READ)
        .describe(consul::describe::read),
    Route::put("consul_write", "/v1/kv/{key}", Endpoint::ConsulKey(&consul::write::put))
        .access(WRITE)
        .stored_body()
        .describe(consul::describe::write),
    Route::delete("consul_delete", "/v1/kv/{key}", Endpoint::ConsulKey(&consul::write::delete))
        .access(DELETE)
        .describe(consul::describe::delete),
    Route::get("consul_agent", "/v1/agent/self", Endpoint::Plain(&consul::agent::this_node))
        .access(READ)
        .describe(consul::describe::agent),
    Route::get("consul_leader", "/v1/status/leader", Endpoint::Plain(&consul::agent::leader))
        .access(Access::Public)
        .describe(consul::describe::leader),
    Route::get(
        "consul_datacenters",
        "/v1/catalog/datacenters",
        Endpoint::Plain(&consul::agent::datacenters),
    )
    .access(Access::Public)
    .describe(consul::describe::datacenters),
    Route::get(
        "consul_services",
        "/v1/catalog/services",
        Endpoint::Plain(&consul::agent::services),
    )
    .access(Access::Public)
    .describe(consul::describe::services),
    Route::get("livez", "/livez", Endpoint::Plain(&health::live))
        .access(Access::Public)
        .also_plain_http()
        .describe(health::describe_live),
    Route::get("readyz", "/readyz", Endpoint::Plain(&health::ready))
        .access(Access::Public)
        .also_plain_http()
        .describe(health::describe_ready),
    Route::get("health", "/health", Endpoint::Plain(&health::state))
        .access(Access::PublicInPart)
        .also_plain_http()
        .describe(health::describe_state),
    Route::get("ca", "/ca.crt", Endpoint::Plain(&ca::read))
        .access(Access::Public)
        .also_plain_http()
        .describe(ca::describe),
    Route::get("members", "/members/", Endpoint::Plain(&cluster::members))
        .access(Access::PublicIf(Switch::Members))
        .describe(cluster::describe_members),
    Route::get("cluster_status", "/cluster", Endpoint::Plain(&cluster::status))
        .access(Access::Reading(Right::ReadCluster))
        .describe(cluster::describe_status),
    Route::get("cluster_store", "/cluster/store", Endpoint::Plain(&cluster::store))
        .access(Access::Reading(Right::ReadCluster))
        .describe(cluster::describe_store),
    Route::post("cluster_sync", "/cluster/sync", Endpoint::Plain(&cluster::sync))
        .access(CLUSTER)
        .describe(cluster::describe_sync),
    Route::post("cluster_mode", "/cluster/mode", Endpoint::Plain(&admin::mode))
        .access(CLUSTER)
        .body(BodyRule::Value)
        .describe(admin::describe_mode),
    Route::post("cluster_drain", "/cluster/drain", Endpoint::Plain(&admin::drain))
        .access(CLUSTER)
        .describe(admin::describe_drain),
    Route::post("cluster_leave", "/cluster/leave", Endpoint::Plain(&admin::leave))
        .access(CLUSTER)
        .describe(admin::describe_leave),
    Route::post("cluster_rejoin", "/cluster/rejoin", Endpoint::Plain(&admin::rejoin))
        .access(CLUSTER)
        .describe(admin::describe_rejoin),
    Route::post("cluster_merge", "/cluster/merge", Endpoint::Plain(&admin::merge))
        .access(CLUSTER)
        .body(BodyRule::Batch)
        .describe(admin::describe_merge),
    Route::post("cluster_restart", "/cluster/restart", Endpoint::Plain(&admin::restart))
        .access(CLUSTER)
        .describe(admin::describe_restart),
    Route::post("cluster_forget", "/cluster/forget", Endpoint::Plain(&admin::forget))
        .access(CLUSTER)
        .body(BodyRule::Value)
        .describe(admin::describe_forget),
    Route::post("site_leave", "/cluster/site/leave", Endpoint::Plain(&site::leave))
        .access(CLUSTER)
        .describe(site::describe_leave),
    Route::post("site_rejoin", "/cluster/site/rejoin", Endpoint::Plain(&site::rejoin))
        .access(CLUSTER)
        .describe(site::describe_rejoin),
    Route::post("site_forget", "/cluster/site/forget", Endpoint::Plain(&site::forget))
        .access(CLUSTER)
        .body(BodyRule::Value)
        .describe(site::describe_forget),
    Route::post("cluster_upgrade", "/cluster/upgrade", Endpoint::Plain(&admin::upgrade))
        .access(CLUSTER)
        .describe(admin::describe_upgrade),
    Route::get("list_edges", "/api/edges", Endpoint::Plain(&edges::list))
        .access(Access::Reading(Right::ReadCluster))
        .describe(edges::describe_list),
    Route::put("invite_edge", "/api/edges/{name}", Endpoint::Name(&edges::invite))
        .access(Access::Accounts(Right::CreateUsers))
        .body(BodyRule::Batch)
        .describe(edges::describe_invite),
    Route::post("update_edges", "/api/edges", Endpoint::Plain(&edges::fleet::update))
        .access(Access::Accounts(Right::UpdateUsers))
        .body(BodyRule::Batch)
        .describe(edges::fleet::describe_update),
    Route::get(
        "list_enrolments",
        "/api/enrolments",
        Endpoint::Plain(&edges::fleet::list_enrolments),
    )
    .access(Access::Reading(Right::ReadCluster))
    .describe(edges::fleet::describe_list_enrolments),
    Route::put(
        "create_enrolment",
        "/api/enrolments/{name}",
        Endpoint::Name(&edges::fleet::create_enrolment),
    )
    .access(Access::Accounts(Right::CreateUsers))
    .body(BodyRule::Batch)
    .describe(edges::fleet::describe_create_enrolment),
    Route::get("edge_status", "/api/edge", Endpoint::Plain(&edges::status))
        .access(Access::Reading(Right::ReadCluster))
        .describe(edges::describe_status),
    Route::delete("leave_hub", "/api/edge", Endpoint::Plain(&edges::leave))
        .access(CLUSTER)
        .describe(edges::describe_leave),
    Route::post("check_hub", "/api/edge/check", Endpoint::Plain(&edges::check_hub))
        .access(CLUSTER)
        .body(BodyRule::Batch)
        .describe(edges::describe_check_hub),
    // Without a right, so that an edge which has lost all of its scopes can report that.
    Route::post("mirror", "/api/mirror", Endpoint::Plain(&edges::mirror::answer))
        .access(Access::EachItem)
        .body(BodyRule::Batch)
        .describe(edges::mirror::describe),
    Route::post("mirror_login", "/api/mirror/login", Endpoint::Plain(&edges::mirror::log_in))
        .access(Access::PublicInPart)
        .body(BodyRule::Value)
        .describe(edges::mirror::describe_log_in),
    Route::get("list_backups", "/api/backups", Endpoint::Plain(&backups::list))
        .access(Access::Admin(Right::ReadBackups))
        .describe(backups::describe_list),
    Route::post("create_backup", "/api/backups", Endpoint::Plain(&backups::create))
        .access(Access::Admin(Right::CreateBackups))
        .describe(backups::describe_create),
    Route::get("download_backup", "/api/backups/{name}", Endpoint::Name(&backups::download))
        .access(Access::Admin(Right::DownloadBackups))
        .describe(backups::describe_download),
    Route::delete("delete_backup", "/api/backups/{name}", Endpoint::Name(&backups::delete))
        .access(Access::Admin(Right::DeleteBackups))
        .describe(backups::describe_delete),
    Route::get("backup_status", "/api/backup/status", Endpoint::Plain(&backups::status))
        .access(Access::Admin(Right::ReadBackups))
        .describe(backups::describe_status),
    Route::get("list_users", "/api/users", Endpoint::Plain(&users::list))
        .access(Access::Accounts(Right::ReadUsers))
        .describe(users::describe_list),
    Route::post("create_user", "/api/users", Endpoint::Plain(&users::create))
        .access(Access::Accounts(Right::CreateUsers))
        .body(BodyRule::Value)
        .describe(users::describe_create),
    Route::get("read_user", "/api/users/{name}", Endpoint::Name(&users::read))
        .access(Access::Accounts(Right::ReadUsers))
        .describe(users::describe_read),
    Route::patch("update_user", "/api/users/{name}", Endpoint::Name(&users::update))
        .access(Access::Accounts(Right::UpdateUsers))
        .body(BodyRule::Value)
        .describe(users::describe_update),
    Route::delete("delete_user", "/api/users/{name}", Endpoint::Name(&users::delete))
        .access(Access::Accounts(Right::DeleteUsers))
        .describe(users::describe_delete),
    Route::get("list_groups", "/api/groups", Endpoint::Plain(&groups::list))
        .access(Access::Accounts(Right::ReadGroups))
        .describe(groups::describe_list),
    Route::post("create_group", "/api/groups", Endpoint::Plain(&groups::create))
        .access(Access::Accounts(Right::CreateGroups))
        .body(BodyRule::Value)
        .describe(groups::describe_create),
    Route::get("read_group", "/api/groups/{name}", Endpoint::Name(&groups::read))
        .access(Access::Accounts(Right::ReadGroups))
        .describe(groups::describe_read),
    Route::get("read_group_id", "/api/groups/{name}/id", Endpoint::Name(&groups::read_id))
        .access(Access::Authenticated)
        .describe(groups::describe_read_id),
    Route::patch("update_group", "/api/groups/{name}", Endpoint::Name(&groups::update))
        .access(Access::Accounts(Right::UpdateGroups))
        .body(BodyRule::Value)
        .describe(groups::describe_update),
    Route::delete("delete_group", "/api/groups/{name}", Endpoint::Name(&groups::delete))
        .access(Access::Accounts(Right::DeleteGroups))
        .describe(groups::describe_delete),
    Route::get(
        "list_group_members",
        "/api/groups/{name}/members",
        Endpoint::Name(&groups::list_members),
    )
    .access(Access::Accounts(Right::ReadGroups))
    .describe(groups::describe_list_members),
    Route::put(
        "add_group_member",
        "/api/groups/{name}/members/{user}",
        Endpoint::TwoNames(&groups::add_member),
    )
    .access(Access::Accounts(Right::UpdateGroups))
    .describe(groups::describe_add_member),
    Route::delete(
        "remove_group_member",
        "/api/groups/{name}/members/{user}",
        Endpoint::TwoNames(&groups::remove_member),
    )
    .access(Access::Accounts(Right::UpdateGroups))
    .describe(groups::describe_remove_member),
    Route::get("list_tokens", "/api/tokens", Endpoint::Plain(&tokens::list))
        .access(Access::Accounts(Right::ReadTokens))
        .describe(tokens::describe_list),
    Route::post("create_token", "/api/tokens", Endpoint::Plain(&tokens::create))
        .access(Access::Accounts(Right::CreateTokens))
        .body(BodyRule::Value)
        .describe(tokens::describe_create),
    Route::get("read_token", "/api/tokens/{token}", Endpoint::Name(&tokens::read))
        .access(Access::Accounts(Right::ReadTokens))
        .describe(tokens::describe_read),
    Route::delete("revoke_token", "/api/tokens/{token}", Endpoint::Name(&tokens::revoke))
        .access(Access::Accounts(Right::RevokeTokens))
        .describe(tokens::describe_revoke),
    Route::delete(
        "revoke_user_tokens",
        "/api/users/{name}/tokens",
        Endpoint::Name(&tokens::revoke_all),
    )
    .access(Access::Accounts(Right::RevokeTokens))
    .describe(tokens::describe_revoke_all),
    Route::get("list_token_keys", "/api/keys", Endpoint::Plain(&tokens::list_keys))
        .access(Access::Accounts(Right::ReadTokens))
        .describe(tokens::describe_list_keys),
    Route::post("rotate_token_keys", "/api/keys", Endpoint::Plain(&tokens::rotate_keys))
        .access(Access::Accounts(Right::UpdateCluster))
        .body(BodyRule::Value)
        .describe(tokens::describe_rotate_keys),
    Route::get("list_sign_ins", "/api/sign-in", Endpoint::Plain(&sign_in::list))
        .access(Access::Public)
        .describe(sign_in::describe_list),
    Route::post("sign_in", "/api/sign-in", Endpoint::Plain(&sign_in::exchange))
        .access(Access::Public)
        .body(BodyRule::Value)
        .describe(sign_in::describe_exchange),
    Route::delete("sign_out", "/api/sign-in", Endpoint::Plain(&sign_in::end))
        .access(Access::Authenticated)
        .describe(sign_in::describe_end),
    Route::post("parse_file", "/api/import", Endpoint::Plain(&import::parse))
        .access(WRITE)
        .body(BodyRule::File)
        .describe(import::describe),
    Route::get("whoami", "/api/whoami", Endpoint::Plain(&permissions::whoami))
        .access(Access::Authenticated)
        .describe(permissions::describe_whoami),
    Route::get("explain", "/api/explain", Endpoint::Plain(&permissions::explain))
        .access(Access::Authenticated)
        .describe(permissions::describe_explain),
    Route::get("list_audit_entries", "/api/audit", Endpoint::Plain(&audit::list))
        .access(Access::Admin(Right::ReadAudit))
        .describe(audit::describe_list),
    Route::get("audit_head", "/api/audit/head", Endpoint::Plain(&audit::head))
        .access(Access::Admin(Right::ReadAudit))
        .describe(audit::describe_head),
    Route::get("list_rewrites", "/api/audit/acknowledgements", Endpoint::Plain(&audit::rewrites))
        .access(Access::Admin(Right::ReadAudit))
        .describe(audit::describe_rewrites),
    Route::post(
        "acknowledge_rewrite",
        "/api/audit/acknowledgements",
        Endpoint::Plain(&audit::acknowledge),
    )
    .access(CLUSTER)
    .body(BodyRule::Value)
    .describe(audit::describe_acknowledge),
    Route::get("metrics", "/metrics", Endpoint::Plain(&metrics::serve))
        .access(Access::PublicIf(Switch::Metrics))
        .also_plain_http()
        .describe(metrics::describe),
    Route::get("openapi", "/openapi.json", Endpoint::Plain(&openapi::serve))
        .access(Access::Public)
        .describe(openapi::describe_document),
    Route::get("docs", "/docs", Endpoint::Plain(&docs::page))
        .access(Access::Public)
        .describe(docs::describe_page),
    Route::get("docs_script", "/docs/swagger-ui-bundle.js", Endpoint::Plain(&docs::viewer))
        .access(Access::Public)
        .describe(docs::describe_script),
    Route::get("docs_style", "/docs/swagger-ui.css", Endpoint::Plain(&docs::style))
        .access(Access::Public)
        .describe(docs::describe_style),
    Route::get("docs_start", "/docs/start.js", Endpoint::Plain(&docs::start))
        .access(Access::Public)
        .describe(docs::describe_script),
    Route::get("console_root", "/", Endpoint::Plain(&console::root))
        .access(Access::Public)
        .describe(console::describe_root),
    Route::get("console_without_slash", "/console", Endpoint::Plain(&console::root))
        .access(Access::Public)
        .describe(console::describe_root),
    Route::get("console", "/console/", Endpoint::Plain(&console::page))
        .access(Access::Public)
        .describe(console::describe_page),
    Route::get("console_file", "/console/{file}", Endpoint::Name(&console::file))
        .access(Access::Public)
        .describe(console::describe_file),
];
