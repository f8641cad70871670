//! Enums for the fields of the API that are strings, so that later releases can add values.

/// Defines an enum with the name of each variant in the API, and with `Unknown` for all other names.
macro_rules! names {
    ($(#[$about:meta])* $type:ident { $($(#[$doc:meta])* $variant:ident = $name:literal,)* }) => {
        $(#[$about])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[non_exhaustive]
        pub enum $type {
            $($(#[$doc])* #[doc = concat!("Named `", $name, "` in the API.")] $variant,)*
            /// A name that this release does not know.
            Unknown,
        }

        impl $type {
            /// All variants except `Unknown`.
            pub const ALL: [Self; [$($name),*].len()] = [$(Self::$variant),*];

            /// The variant with this name in the API.
            pub fn from_name(name: &str) -> Self {
                match name {
                    $($name => Self::$variant,)*
                    _ => Self::Unknown,
                }
            }

            /// The name in the API, which never changes.
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)*
                    Self::Unknown => "unknown",
                }
            }
        }
    };
}

pub(super) use names;
