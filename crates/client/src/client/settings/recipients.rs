//! Which of the servers that a program names may receive the token of the Secret.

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

    /// Whether the server has the scheme, host, port and path of one of the addresses.
    pub fn include(&self, server: &str) -> bool {
        parse_urls(server).is_ok_and(|urls| urls.iter().all(|url| self.0.contains(url)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_same_address_is_a_recipient() {
        let recipients = Recipients(parse_urls("https://db/kvs,db2").unwrap());
        for server in ["https://db/kvs", "https://DB:443/kvs/", "db2:8080", "http://db2:8080/"] {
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
}
