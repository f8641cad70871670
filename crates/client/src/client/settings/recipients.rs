//! Which of the servers that a program names may receive the token of the Secret, and which of them need TLS.

use reqwest::Url;

use super::{parse_urls, variable};

/// The addresses that the token of the Secret came with.
#[derive(Clone, Debug)]
#[doc(hidden)]
pub struct Recipients(pub(super) Vec<Url>);

impl Recipients {
    /// What is added to the error if another server asks for credentials.
    pub const ADVICE: &str = "the Secret's token was not sent, since it came with another address; if both are of one store, \
                              use that address, or name the token in KVS_TOKEN_FILE or KVS_TOKEN";

    /// The addresses for a Secret without any, such as the token of a `ServiceAccount`. An invalid list has none.
    pub(super) fn of_variable() -> Option<Self> {
        let list: String = variable("KVS_SERVER")?;
        Some(Self(parse_urls(&list).unwrap_or_default()))
    }

    /// Whether the server has the host, port and path of one of the addresses, and uses TLS if that does.
    pub fn include(&self, server: &str) -> bool {
        let is_own = |url: &Url| self.0.iter().any(|own| own == url || with("https", own) == *url);
        parse_urls(server).is_ok_and(|urls| urls.iter().all(is_own))
    }

    /// The address that stands for a server which differs at most in its scheme. So a program keeps its token when its
    /// Secret changes to TLS, and does not send it in clear. A server with `https://` never loses TLS.
    pub fn resolve(&self, server: &str) -> Option<Url> {
        let url = parse_urls(server).ok()?.pop()?;
        let plain = (!server.contains("://")).then(|| with("http", &url));
        [Some(with("https", &url)), plain].into_iter().flatten().find(|url| self.0.contains(url))
    }
}

fn with(scheme: &str, url: &Url) -> Url {
    let mut url = url.clone();
    // This cannot fail between `http` and `https`.
    let _ = url.set_scheme(scheme);
    url
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_same_address_is_a_recipient() {
        let recipients = Recipients(parse_urls("https://db/kvs,http://db2:8080").unwrap());
        for server in [
            "https://db/kvs",
            "https://DB:443/kvs/",
            "db2:8080",
            "http://db2:8080/",
            "https://db2:8080",
        ] {
            assert!(recipients.include(server), "{server}");
        }
        for server in [
            "http://db/kvs",
            "https://db",
            "https://db/kvs/other",
            "https://db:8443/kvs",
            "https://db.example/kvs",
            "db2,db3",
            "",
        ] {
            assert!(!recipients.include(server), "{server}");
        }
    }

    #[test]
    fn only_the_same_address_takes_the_scheme_of_the_secret() {
        let recipients = Recipients(parse_urls("https://db:8080,http://db2:8080").unwrap());
        for server in ["db", "http://DB:8080/"] {
            assert_eq!(recipients.resolve(server).unwrap().as_str(), "https://db:8080/");
        }
        assert_eq!(recipients.resolve("db2").unwrap().as_str(), "http://db2:8080/");
        for server in ["https://db2:8080", "db:8081", "db/kvs", "db3", "unix:db"] {
            assert_eq!(recipients.resolve(server), None, "{server}");
        }
    }
}
