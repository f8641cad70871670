//! Ways of writing a value that a common reader would silently misunderstand.

use kvs_client::Value;
use kvs_formats::diagnostic::{Diagnostic, Remedy};
use kvs_formats::import::Format;
use kvs_system::text::escaped;

#[derive(Clone, Copy, Debug)]
pub(crate) enum Caveat {
    /// A binding looks for the field `cart`, and not for `cart.yaml`.
    Unparsed,
    /// Consul's API returns the stored bytes, which its clients take for the text.
    Quoted,
}

impl Caveat {
    pub(crate) fn applies(self, key: &str, value: &Value) -> bool {
        match self {
            Self::Unparsed => {
                key.rsplit_once('.').is_some_and(|(_, end)| Format::of_extension(end).is_some())
            }
            Self::Quoted => matches!(value, Value::Json(json) if json.get().starts_with('"')),
        }
    }

    /// `key` is an example.
    pub(crate) fn describe(self, key: &str) -> Diagnostic {
        let key = escaped(key);
        match self {
            Self::Unparsed => Diagnostic::new(format!(
                "files such as {key} keep their extensions, so `bind` does not find their fields"
            ))
            .with_remedy(Remedy::Parse),
            Self::Quoted => Diagnostic::new(format!(
                "Consul clients, such as Spring, get strings such as {key} with their quotation marks; give those a document \
                 that is not split"
            )),
        }
    }
}
