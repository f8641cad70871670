//! Signs in at an identity provider: the authorization code flow with PKCE (RFC 7636). The browser returns to the web console,
//! from which the person copies the code. So the provider needs no further redirect URI, and the browser may run on another
//! machine.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use kvs_client::{Client, ClientError, ErrorCode, SignInIssuer, SignInRequest, SignedIn};
use reqwest::Url;
use sha2::{Digest as _, Sha256};

use super::{ask, login_id};
use crate::remote::saved::SavedStore;
use crate::{Failure, output};

/// The beginning of a `state` for which the console shows the code.
const STATE_PREFIX: &str = "cli.";

/// `None` if the store offers no provider, and none is wanted.
pub(super) fn choose(
    mut issuers: Vec<SignInIssuer>,
    wanted: Option<&str>,
) -> Result<Option<SignInIssuer>, Failure> {
    let options: Vec<_> = issuers.iter().map(|it| format!("--issuer {}", it.issuer)).collect();
    issuers.retain(|it| wanted.is_none_or(|wanted| it.issuer == wanted));
    match (issuers.len(), wanted) {
        (1, _) | (0, None) => Ok(issuers.pop()),
        _ if options.is_empty() => Err(Failure::new("the node reaches no identity provider")),
        _ => Err(Failure::usage(format!("choose an identity provider: {}", options.join(" or ")))),
    }
}

/// Returns a token. Asks again for as long as the provider refuses the code.
pub(super) async fn sign_in(
    node: &Client,
    store: &SavedStore,
    issuer: SignInIssuer,
    opens_browser: bool,
) -> Result<String, Failure> {
    let state = format!("{STATE_PREFIX}{}", random());
    let mut request = SignInRequest {
        issuer: issuer.issuer.clone(),
        code: String::new(),
        code_verifier: random(),
        // If the node chose it, the node could get a code that is meant for another store.
        redirect_uri: format!("{}/console/", store.urls().next().unwrap_or_default()),
        login: true,
    };
    let address = authorization_url(&issuer, &request, &state)?;
    output::notice(format_args!("sign in with a browser at\n\n  {address}\n"));
    if opens_browser {
        // The address is printed for machines without a browser.
        let _ = open::that_detached(address.as_str());
    }
    loop {
        let pasted = ask("Paste the code that appears, or else the whole address of that page:")?;
        let refusal = match code_in(&pasted, &state) {
            Ok(code) => {
                request.code = code;
                match exchange(node, &request).await {
                    Ok(token) => return Ok(token),
                    Err(error) if may_accept_another_code(&error) => error.to_string(),
                    // The usual advice would be to sign in.
                    Err(error) if error.status() == Some(401) => {
                        return Err(Failure::new(error.to_string()));
                    }
                    Err(error) => return Err(error.into()),
                }
            }
            Err(refusal) => refusal,
        };
        output::notice(format_args!(
            "{refusal}\nA code is valid once, and only briefly. To get a new one, open\n\n  {address}\n"
        ));
    }
}

/// Whether the provider has refused the code, and not the client. A fault in the provider's token has the same error code,
/// and every further code would lead to it again.
fn may_accept_another_code(error: &ClientError) -> bool {
    let says = |words| error.problem().is_some_and(|problem| problem.detail.contains(words));
    error.code() == Some(ErrorCode::TokenMalformed)
        && says("refuses the sign-in")
        && !says("invalid_client")
}

async fn exchange(node: &Client, request: &SignInRequest) -> Result<String, ClientError> {
    let SignedIn { token, notice } = node.sign_in(request).await?;
    if let Some(notice) = notice {
        output::notice(notice);
    }
    if login_id(&token).is_none() {
        output::notice(
            "the node refuses writes, so you get the provider's token, which may expire soon",
        );
    }
    Ok(token)
}

fn authorization_url(
    issuer: &SignInIssuer,
    request: &SignInRequest,
    state: &str,
) -> Result<Url, Failure> {
    let endpoint = &issuer.authorization_endpoint;
    // Another scheme could open a file or a program.
    let url = Url::parse(endpoint).ok().filter(|url| matches!(url.scheme(), "https" | "http"));
    let mut url = url.ok_or_else(|| Failure::new(format!("{endpoint} is no web address")))?;
    let challenge = BASE64.encode(Sha256::digest(&request.code_verifier));
    let query = [
        ("response_type", "code"),
        ("client_id", issuer.client_id.as_str()),
        ("redirect_uri", request.redirect_uri.as_str()),
        ("scope", issuer.scopes.as_str()),
        ("state", state),
        ("code_challenge", challenge.as_str()),
        ("code_challenge_method", "S256"),
    ];
    // The node must not add a redirect URI of its own.
    let is_other = |(name, _): &(String, String)| query.iter().all(|(ours, _)| name != ours);
    let others: Vec<_> = url.query_pairs().into_owned().filter(is_other).collect();
    url.query_pairs_mut().clear().extend_pairs(others).extend_pairs(query);
    Ok(url)
}

/// The input is a code, or the address to which the provider has sent the browser.
fn code_in(pasted: &str, state: &str) -> Result<String, String> {
    if pasted.is_empty() {
        return Err("nothing was pasted".to_owned());
    }
    let Some(url) = Url::parse(pasted).ok().filter(Url::has_host) else {
        return Ok(pasted.to_owned());
    };
    let value =
        |wanted: &str| Some(url.query_pairs().find(|(name, _)| name == wanted)?.1.into_owned());
    if value("state").as_deref() != Some(state) {
        return Err("that address is not from this sign-in".to_owned());
    }
    value("code").ok_or_else(|| match value("error_description").or_else(|| value("error")) {
        Some(reason) => format!("the provider has refused the sign-in: {reason}"),
        None => "that address has no code".to_owned(),
    })
}

fn random() -> String {
    BASE64.encode(rand::random::<[u8; 32]>())
}
