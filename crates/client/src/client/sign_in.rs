//! The requests of `kvs login` and `kvs logout`.

use reqwest::Method;

use super::{Client, with_json};
use crate::{ClientError, SignInRequest, SignIns, SignedIn};

impl Client {
    #[doc(hidden)]
    pub async fn sign_ins(&self) -> Result<SignIns, ClientError> {
        self.get_json(self.route("api/sign-in")).await
    }

    #[doc(hidden)]
    pub async fn sign_in(&self, code: &SignInRequest) -> Result<SignedIn, ClientError> {
        self.call(with_json(self.request(Method::POST, self.route("api/sign-in")), code)?).await
    }

    /// Revokes the token of this client, which must come from a sign-in with `login`.
    #[doc(hidden)]
    pub async fn sign_out(&self) -> Result<(), ClientError> {
        self.send(self.request(Method::DELETE, self.route("api/sign-in"))).await.map(drop)
    }
}
