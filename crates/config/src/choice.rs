//! Settings with a few allowed words.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    error::Reason,
    value::{Bounds, Raw, Setting},
};

/// Declares an enum with its words in a configuration.
macro_rules! choice {
    (
        $(#[doc = $doc:literal])+
        $name:ident { $( $(#[doc = $word_doc:literal])+ $variant:ident = $word:literal, )+ }
    ) => {
        $(#[doc = $doc])+
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
        #[schemars(inline)]
        pub enum $name {
            $( $(#[doc = $word_doc])+ #[serde(rename = $word)] $variant, )+
        }

        impl $name {
            /// The word in a configuration.
            pub const fn as_str(self) -> &'static str {
                match self { $( Self::$variant => $word, )+ }
            }
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                out.write_str(self.as_str())
            }
        }

        impl Setting for $name {
            type Bound = u64;
            const CHOICES: &'static [&'static str] = &[$( $word ),+];

            fn read(raw: &Raw, _: &Bounds<u64>) -> Result<Self, Reason> {
                let text = raw.text()?;
                // Log levels are often written in upper case.
                $( if text.eq_ignore_ascii_case($word) { return Ok(Self::$variant); } )+
                Err(Reason::not_a_choice(text, Self::CHOICES))
            }

            fn raw(&self) -> Raw {
                Raw::shown(self)
            }
        }
    };
}

choice! {
    /// The field of a client certificate with the name of the user.
    ClientName {
        /// The common name of the subject.
        CommonName = "common_name",
        /// The e-mail address in the subject alternative names.
        Email = "email",
        /// The DNS name in the subject alternative names.
        Dns = "dns",
    }
}

choice! {
    /// When a write is acknowledged.
    Durability {
        /// After the write-ahead log is on disk.
        Sync = "sync",
        /// Before the flush, which follows within `flush_interval`.
        Async = "async",
    }
}

choice! {
    /// The minimum severity of log messages.
    LogLevel {
        /// Failures.
        Error = "error",
        /// Also possible problems.
        Warn = "warn",
        /// Also important events.
        Info = "info",
        /// Also details for debugging.
        Debug = "debug",
        /// Everything, also of libraries.
        Trace = "trace",
    }
}

choice! {
    /// The format of the log.
    LogFormat {
        /// For people.
        Text = "text",
        /// One JSON object a line, for log collectors.
        Json = "json",
    }
}
