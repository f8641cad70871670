//! `kvs login --github`: signs a job of GitHub Actions in, for its later steps.
//!
//! The token is kept in `RUNNER_TEMP`, which the runner empties after each job. Later jobs may share the home folder.

use std::fs::OpenOptions;
use std::io::Write as _;
use std::path::absolute;

use kvs_client::NewToken;
use kvs_client::transport::Tls;
use kvs_system::config::Environment;
use kvs_system::text::escaped;
use reqwest::Url;
use serde::Deserialize;

use super::{Login, TIMEOUT};
use crate::remote::{self, Remote};
use crate::{CommandResult, Failure, output};

pub(super) async fn run(login: Login, environment: &Environment) -> CommandResult {
    let Login { address, ca, audience, ttl, .. } = login;
    if environment.token.is_some() {
        return Err(Failure::usage(
            "later steps would use KVS_TOKEN instead; remove that variable",
        ));
    }
    let (folder, variables) = (variable("RUNNER_TEMP")?, variable("GITHUB_ENV")?);
    let mut token = identity(&audience).await?;
    let client = Remote::at(address.clone(), ca.clone(), token.clone()).client(environment).await?;
    let user = client.whoami().await?.user.unwrap_or_default();
    if ttl.is_some() {
        token = client.create_token(&NewToken { user: None, scopes: None, ttl }).await?.token;
    }
    let mut file = tempfile::Builder::new().prefix("kvs-token-").tempfile_in(folder)?;
    file.write_all(token.as_bytes())?;
    let mut lines = vec![format!("KVS_TOKEN_FILE={}", file.path().display())];
    lines.extend(address.map(|address| format!("KVS_SERVER={address}")));
    lines.extend(ca.map(absolute).transpose()?.map(|ca| format!("KVS_CA={}", ca.display())));
    if lines.iter().any(|line| line.contains(char::is_control)) {
        return Err(Failure::usage("the address or a path has a control character"));
    }
    writeln!(OpenOptions::new().append(true).open(variables)?, "{}", lines.join("\n"))?;
    file.disable_cleanup(true);
    output::report(format_args!("The next steps of this job run as {}.", escaped(&user)))
}

async fn identity(audience: &str) -> Result<String, Failure> {
    #[derive(Deserialize)]
    struct Issued {
        value: String,
    }
    let failed = |reason: String| Failure::new(format!("cannot get a token from GitHub: {reason}"));
    let url = variable("ACTIONS_ID_TOKEN_REQUEST_URL")?;
    let mut url = Url::parse(&url).map_err(|error| failed(error.to_string()))?;
    url.query_pairs_mut().append_pair("audience", audience);
    // The authorities and the client certificate for the store are not for GitHub.
    let http = remote::transport(&Tls::default(), TIMEOUT)?;
    let request = http.request(reqwest::Method::GET, url);
    let request = request.bearer_auth(variable("ACTIONS_ID_TOKEN_REQUEST_TOKEN")?);
    let issued =
        async { http.send(request.build()?).await?.error_for_status()?.json::<Issued>().await };
    Ok(issued.await.map_err(|error| failed(Failure::from(error).to_string()))?.value)
}

fn variable(name: &str) -> Result<String, Failure> {
    std::env::var(name).ok().filter(|text| !text.is_empty()).ok_or_else(|| {
        Failure::usage(format!(
            "{name} is not set; --github needs a job of GitHub Actions with the permission `id-token: write`, \
             which pull requests from forks do not get"
        ))
    })
}
