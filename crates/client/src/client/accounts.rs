//! Users, groups, tokens and signing keys.
//!
//! All requests fail with [`ClientError::Problem`] if the caller is not authorized. A caller can only change accounts and
//! tokens whose scopes it has.

use reqwest::{Method, Url};
use serde::de::DeserializeOwned;
use uuid::Uuid;

use super::{Client, add_parameter, with_json};
use crate::{
    ClientError, CreatedToken, Explanation, Group, GroupMember, GroupPatch, GroupReference,
    NewAccount, NewToken, Page, RevokedTokens, RotateKeys, RotatedKeys, Token, TokenKey, User,
    UserPatch, WhoAmI,
};

/// The most items of a page.
const MAX_PAGE: u32 = 1000;

impl Client {
    /// Returns the user and the scopes of this client.
    ///
    /// # Errors
    /// [`ClientError::Problem`] if the token is invalid, or the node has no authentication.
    pub async fn whoami(&self) -> Result<WhoAmI, ClientError> {
        self.get_json(self.route("api/whoami")).await
    }

    /// Explains whether the caller, or another user, may do something with a key.
    ///
    /// # Errors
    /// [`ClientError::Problem`] if there is no such action, or the caller may not check other users.
    pub async fn explain(
        &self,
        key: &str,
        action: &str,
        user: Option<&str>,
    ) -> Result<Explanation, ClientError> {
        let mut url = self.route("api/explain");
        url.query_pairs_mut().append_pair("key", key).append_pair("action", action);
        add_parameter(&mut url, "user", user);
        self.get_json(url).await
    }

    /// Creates a user.
    ///
    /// # Errors
    /// [`ClientError::Problem`] if the name is in use, or the caller lacks one of the scopes.
    pub async fn create_user(&self, user: &NewAccount) -> Result<User, ClientError> {
        self.call(with_json(self.request(Method::POST, self.route("api/users")), user)?).await
    }

    /// Lists all users, by name.
    pub async fn users(&self) -> Result<Vec<User>, ClientError> {
        self.all_pages(self.route("api/users")).await
    }

    /// Reads a user.
    pub async fn user(&self, name: &str) -> Result<User, ClientError> {
        self.get_json(self.account_url("users", &[name])).await
    }

    /// Changes a user.
    pub async fn update_user(&self, name: &str, patch: &UserPatch) -> Result<User, ClientError> {
        let request = self.request(Method::PATCH, self.account_url("users", &[name]));
        self.call(with_json(request, patch)?).await
    }

    /// Deletes a user permanently, with all tokens.
    pub async fn delete_user(&self, name: &str) -> Result<(), ClientError> {
        let request = self.request(Method::DELETE, self.account_url("users", &[name]));
        self.send(request).await.map(drop)
    }

    /// Creates a group.
    ///
    /// # Errors
    /// [`ClientError::Problem`] if the name is in use, or the caller lacks one of the scopes.
    pub async fn create_group(&self, group: &NewAccount) -> Result<Group, ClientError> {
        self.call(with_json(self.request(Method::POST, self.route("api/groups")), group)?).await
    }

    /// Lists all groups, by name.
    pub async fn groups(&self) -> Result<Vec<Group>, ClientError> {
        self.all_pages(self.route("api/groups")).await
    }

    /// Reads a group.
    pub async fn group(&self, name: &str) -> Result<Group, ClientError> {
        self.get_json(self.account_url("groups", &[name])).await
    }

    /// Looks up the id of a group, in order to give a key to it.
    ///
    /// # Errors
    /// [`ClientError::Problem`] unless the caller is in the group, or has `admin:resources:update` for the key or
    /// `admin:groups:read`.
    pub async fn group_id(&self, name: &str, key: &str) -> Result<Uuid, ClientError> {
        let mut url = self.account_url("groups", &[name, "id"]);
        add_parameter(&mut url, "key", Some(key));
        self.get_json(url).await.map(|GroupReference { id }| id)
    }

    /// Changes a group.
    pub async fn update_group(&self, name: &str, patch: &GroupPatch) -> Result<Group, ClientError> {
        let request = self.request(Method::PATCH, self.account_url("groups", &[name]));
        self.call(with_json(request, patch)?).await
    }

    /// Deletes a group.
    pub async fn delete_group(&self, name: &str) -> Result<(), ClientError> {
        let request = self.request(Method::DELETE, self.account_url("groups", &[name]));
        self.send(request).await.map(drop)
    }

    /// Lists the members of a group, by name.
    pub async fn group_members(&self, group: &str) -> Result<Vec<GroupMember>, ClientError> {
        self.all_pages(self.account_url("groups", &[group, "members"])).await
    }

    /// Adds a user to a group.
    pub async fn add_member(&self, group: &str, user: &str) -> Result<(), ClientError> {
        let url = self.account_url("groups", &[group, "members", user]);
        self.send(self.request(Method::PUT, url)).await.map(drop)
    }

    /// Removes a user from a group.
    pub async fn remove_member(&self, group: &str, user: &str) -> Result<(), ClientError> {
        let url = self.account_url("groups", &[group, "members", user]);
        self.send(self.request(Method::DELETE, url)).await.map(drop)
    }

    /// Creates a token.
    pub async fn create_token(&self, token: &NewToken) -> Result<CreatedToken, ClientError> {
        self.call(with_json(self.request(Method::POST, self.route("api/tokens")), token)?).await
    }

    /// Lists all tokens, or those of one user.
    pub async fn tokens(&self, user: Option<&str>) -> Result<Vec<Token>, ClientError> {
        let mut url = self.route("api/tokens");
        add_parameter(&mut url, "user", user);
        self.all_pages(url).await
    }

    /// Revokes a token, and all that was created with it.
    pub async fn revoke_token(&self, id: Uuid) -> Result<(), ClientError> {
        let request = self.request(Method::DELETE, self.account_url("tokens", &[&id.to_string()]));
        self.send(request).await.map(drop)
    }

    /// Revokes all tokens of a user, also those that the node has no record of, and all that the user has created.
    pub async fn revoke_tokens_of(&self, user: &str) -> Result<RevokedTokens, ClientError> {
        self.call(self.request(Method::DELETE, self.account_url("users", &[user, "tokens"]))).await
    }

    /// Lists the keys that sign tokens.
    pub async fn token_keys(&self) -> Result<Vec<TokenKey>, ClientError> {
        self.all_pages(self.route("api/keys")).await
    }

    /// Creates a new key that signs tokens. This requires all scopes.
    pub async fn rotate_keys(&self, rotate: RotateKeys) -> Result<RotatedKeys, ClientError> {
        self.call(with_json(self.request(Method::POST, self.route("api/keys")), &rotate)?).await
    }

    fn account_url(&self, kind: &str, names: &[&str]) -> Url {
        let mut url = self.route(&format!("api/{kind}"));
        if let Ok(mut segments) = url.path_segments_mut() {
            segments.extend(names);
        }
        url
    }

    async fn all_pages<T: DeserializeOwned>(&self, url: Url) -> Result<Vec<T>, ClientError> {
        let (mut items, mut after) = (Vec::new(), None::<String>);
        loop {
            let mut url = url.clone();
            add_parameter(&mut url, "limit", Some(MAX_PAGE));
            add_parameter(&mut url, "after", after);
            let page: Page<T> = self.get_json(url).await?;
            items.extend(page.items);
            after = page.next;
            if after.is_none() {
                return Ok(items);
            }
        }
    }
}

/// For the program `kvs`: routes whose types are not a part of this crate.
#[doc(hidden)]
impl Client {
    pub async fn call_route<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        body: &(impl serde::Serialize + Sync),
    ) -> Result<T, ClientError> {
        let has_body = matches!(method, Method::POST | Method::PUT);
        let request = self.request(method, self.route(path));
        self.call(if has_body { with_json(request, body)? } else { request }).await
    }

    /// What [`Self::revoke_token`] would end.
    pub async fn preview_revocation(&self, id: Uuid) -> Result<RevokedTokens, ClientError> {
        self.preview(self.account_url("tokens", &[&id.to_string()])).await
    }

    /// What [`Self::revoke_tokens_of`] would end.
    pub async fn preview_revocation_of(&self, user: &str) -> Result<RevokedTokens, ClientError> {
        self.preview(self.account_url("users", &[user, "tokens"])).await
    }

    async fn preview(&self, mut url: Url) -> Result<RevokedTokens, ClientError> {
        add_parameter(&mut url, "dry_run", Some(true));
        self.call(self.request(Method::DELETE, url)).await
    }

    /// Revokes a token, but not what was created with it.
    pub async fn retire_token(&self, id: Uuid) -> Result<(), ClientError> {
        let mut url = self.account_url("tokens", &[&id.to_string()]);
        add_parameter(&mut url, "keep_descendants", Some(true));
        self.send(self.request(Method::DELETE, url)).await.map(drop)
    }

    pub async fn list_route<T: DeserializeOwned>(&self, path: &str) -> Result<Vec<T>, ClientError> {
        self.all_pages(self.route(path)).await
    }
}
