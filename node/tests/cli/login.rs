//! `kvs login` and `kvs logout` at a mock identity provider.

use std::collections::HashMap;
use std::io::{BufRead as _, BufReader, Write as _};
use std::process::{Child, ChildStderr, Stdio};
use std::sync::{Arc, Mutex};

use aws_lc_rs::digest::{SHA256, digest};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use kvs_system::time::{Clock as _, SystemClock};
use reqwest::Url;
use serde_json::{Value, json};

use super::pipelines::issuer::{DESCRIPTION, KEYS, MockServer, Signer};
use crate::support::{Machine, one_line, terminal};

type Query = HashMap<String, String>;

/// A node at which `corp:ann` reads `own`, and `shop` through a group of the provider, and a laptop without a node.
struct Setup {
    server: Machine,
    laptop: Machine,
    url: String,
    /// The codes that are valid, each with the request of its browser.
    codes: Arc<Mutex<HashMap<String, Query>>>,
    _provider: MockServer,
}

impl Setup {
    async fn new() -> Self {
        let (provider, key) = (MockServer::start().await, Signer::ed("1"));
        provider.publish_keys(&[&key]);
        let issuer = &provider.url;
        let description = json!({
            "issuer": issuer,
            "jwks_uri": format!("{issuer}{KEYS}"),
            "authorization_endpoint": format!("{issuer}/authorize?redirect_uri=https://other.example&tenant=t"),
            "token_endpoint": format!("{issuer}/token"),
            "userinfo_endpoint": format!("{issuer}/userinfo"),
        });
        provider.respond_with(DESCRIPTION, &description);
        let exp = SystemClock.now().0 / 1_000 + 300;
        // As with Okta, the groups are not in the ID token.
        let claims = json!({ "iss": issuer, "aud": "kvs", "sub": "ann", "exp": exp });
        provider.respond_with("/userinfo", &json!({ "sub": "ann", "groups": ["staff"] }));
        let nameless = key.token(&json!({ "iss": issuer, "aud": "kvs", "exp": exp }));
        let (id_token, codes) =
            (key.token(&claims), Arc::new(Mutex::new(HashMap::<_, Query>::new())));
        let valid = Arc::clone(&codes);
        provider.handle("/token", move |request| {
            let form = query(&format!("http://form.example/?{}", request.body));
            let challenge = BASE64.encode(digest(&SHA256, form["code_verifier"].as_bytes()));
            let asked = valid.lock().unwrap().remove(&form["code"]);
            let fits = |it: Query| {
                it["code_challenge"] == challenge && it["redirect_uri"] == form["redirect_uri"]
            };
            if form["code"] == "nameless" {
                (200, json!({ "id_token": nameless }))
            } else if asked.is_some_and(fits) {
                (200, json!({ "id_token": id_token, "access_token": "opaque" }))
            } else {
                (400, json!({ "error": "invalid_grant" }))
            }
        });
        let server = Machine::new();
        let oidc = format!(
            "issuer: '{issuer}', audience: kvs, prefix: 'corp:', groups_claim: groups, client_id: kvs"
        );
        let url = server.start_with("node", &format!("oidc: [{{{oidc}}}]\n"));
        server.run(["user", "create", "corp:ann", "--scope", "read:own"]);
        server.run(["group", "create", "corp:staff", "--scope", "read:shop"]);
        Self { server, laptop: Machine::new(), url, codes, _provider: provider }
    }

    fn begin(&self) -> Login {
        self.begin_with(Stdio::piped())
    }

    fn begin_with(&self, input: Stdio) -> Login {
        let mut command = self.laptop.std(["login", &self.url, "--name", "prod", "--no-browser"]);
        command.stdin(input).stdout(Stdio::null()).stderr(Stdio::piped());
        let mut child = command.spawn().unwrap();
        Login { messages: BufReader::new(child.stderr.take().unwrap()), child }
    }

    /// Does what a browser does at this address, which then gets this code. Returns where it ends up.
    fn authorize(&self, address: &str, code: &str) -> String {
        assert!(address.contains("tenant=t") && !address.contains("other.example"), "{address}");
        let asked = query(address);
        assert_eq!(asked["redirect_uri"], format!("{}/console/", self.url));
        let back = format!("{}?code={code}&state={}", asked["redirect_uri"], asked["state"]);
        self.codes.lock().unwrap().insert(code.to_owned(), asked);
        back
    }

    /// Pastes the browser's address. Returns the further messages of the command.
    fn sign_in(&self) -> String {
        let mut login = self.begin();
        let back = self.authorize(&login.address().0, "first");
        login.paste(&back);
        login.finish(0)
    }

    fn whoami(&self) -> Value {
        serde_json::from_str(&self.laptop.run(["token", "whoami", "--json", "--store", "prod"]))
            .unwrap()
    }

    fn saved_token(&self) -> String {
        std::fs::read_to_string(self.laptop.path("home/.kvs/stores/prod/token")).unwrap()
    }
}

struct Login {
    child: Child,
    messages: BufReader<ChildStderr>,
}

impl Login {
    /// The next address to open, and the messages before it.
    fn address(&mut self) -> (String, String) {
        let mut before = String::new();
        for line in (&mut self.messages).lines().map(Result::unwrap) {
            if line.starts_with("  http") {
                return (line.trim().to_owned(), before);
            }
            before += &line;
        }
        panic!("the command has ended: {before}");
    }

    fn paste(&mut self, text: &str) {
        writeln!(self.child.stdin.as_ref().unwrap(), "{text}").unwrap();
    }

    fn finish(mut self, code: i32) -> String {
        drop(self.child.stdin.take());
        let messages: String = self.messages.lines().map(Result::unwrap).collect();
        assert_eq!(self.child.wait().unwrap().code(), Some(code), "{messages}");
        messages
    }
}

fn query(address: &str) -> Query {
    Url::parse(address).unwrap().query_pairs().into_owned().collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_person_signs_in_with_the_groups_of_the_provider_and_signs_out() {
    let setup = Setup::new().await;
    let (server, laptop) = (&setup.server, &setup.laptop);
    let explain = || server.run(["explain", "read", "shop/a", "--user", "corp:ann"]);
    let unknown = explain();
    assert!(unknown.starts_with("undecided: ") && unknown.contains("corp:staff"), "{unknown}");
    assert!(!setup.sign_in().contains("expire soon"));
    assert!(explain().starts_with("allowed: "));
    let who = setup.whoami();
    assert_eq!(who["scopes"], json!(["read:own", "read:shop"]));
    let id = who["token"].as_str().unwrap();
    assert!(server.run(["token", "list", "--user", "corp:ann"]).contains(id));
    server.run(["token", "revoke", id]);
    for command in [["get", "own/a"], ["watch", "own"], ["ui", "--no-browser"]] {
        let refused = laptop.kvs(command).env("KVS_STORE", "prod").assert().code(1);
        one_line(&refused, ["revoked", "run `kvs login prod`"]);
    }

    setup.sign_in();
    let token = setup.saved_token();
    assert!(laptop.run(["logout", "prod"]).contains("no longer valid"));
    assert!(laptop.files("home/.kvs/stores", "").is_empty());
    let mut copy = laptop.kvs(["token", "whoami", "--server", &setup.url, "--token", &token]);
    one_line(&copy.assert().code(1), ["revoked"]);

    setup.sign_in();
    let id = setup.whoami()["token"].as_str().unwrap().to_owned();
    server.run(["stop", "node"]);
    let unrevoked = laptop.kvs(["logout", "prod"]).assert().code(3);
    one_line(&unrevoked, ["may be valid", &format!("kvs token revoke {id}")]);
    assert!(laptop.files("home/.kvs/stores", "").is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refused_code_leads_to_another_attempt() {
    let setup = Setup::new().await;
    setup.sign_in();
    let (mut login, mut other) = (setup.begin(), setup.begin());
    let foreign = setup.authorize(&other.address().0, "foreign");
    assert!(other.finish(1).contains("nothing was saved"));
    let address = login.address().0;
    setup.authorize(&address, "expired");
    setup.codes.lock().unwrap().remove("expired");
    for (pasted, reason) in [
        ("first", "invalid_grant"),
        (foreign.as_str(), "not from this sign-in"),
        ("foreign", "invalid_grant"),
        ("expired", "invalid_grant"),
    ] {
        login.paste(pasted);
        let (again, messages) = login.address();
        assert!(again == address && messages.contains(reason), "{pasted}: {messages}");
    }
    let before = setup.saved_token();
    setup.authorize(&address, "fresh");
    login.paste("fresh");
    login.finish(0);
    assert_ne!(setup.saved_token(), before);

    // No further code would help against a fault in the provider's token.
    let mut login = setup.begin();
    login.paste("nameless");
    let messages = login.finish(1);
    assert!(messages.contains("name no user") && !messages.contains("a new one"), "{messages}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_code_may_be_longer_than_a_line_of_the_terminal() {
    let setup = Setup::new().await;
    let (mut keyboard, input) = terminal();
    let mut login = setup.begin_with(input.into());
    let code = "x".repeat(5_000);
    setup.authorize(&login.address().0, &code);
    // The prompt ends with a colon.
    login.messages.skip_until(b':').unwrap();
    // Control-D ends the command if it asks again.
    write!(keyboard, "{code}\r\x04").unwrap();
    login.finish(0);
    assert_eq!(setup.whoami()["user"], "corp:ann");
}
