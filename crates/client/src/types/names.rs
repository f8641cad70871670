//! Enums for the fields of the API that are strings, so that later releases can add values.

/// Defines an enum with the name of each variant in the API, and with `Unknown` for all other names.
macro_rules! names {
    (
        $(#[$about:meta])*
        $type:ident { $($(#[$doc:meta])* $variant:ident = $name:literal,)* }
    ) => {
        kvs_types::named! {
            $(#[$about])*
            #[non_exhaustive]
            $type { $($(#[$doc])* #[doc = concat!("Named `", $name, "` in the API.")] $variant = $name,)* }
            else {
                /// A name that this release does not know.
                Unknown = "unknown",
            }
        }

        impl $type {
            /// The variant with this name in the API.
            pub fn from_name(name: &str) -> Self {
                Self::named(name).unwrap_or(Self::Unknown)
            }
        }
    };
}

pub(super) use names;
