//! Enums whose variants have names in the API, in metrics or on the command line.

/// Defines an enum with `ALL`, `KNOWN`, `name` and `named`, from one line for each variant.
///
/// A number in parentheses after a variant is its discriminant. A variant after `else` stands for all other names, and is
/// in neither list. Variants after `later` are for an enum that was released without them. They are only in `KNOWN`, because the
/// length of `ALL` is part of its type, and they leave the discriminants of the others unchanged.
#[macro_export]
macro_rules! named {
    (
        $(#[$about:meta])*
        $type:ident { $($(#[$doc:meta])* $variant:ident $(($code:literal))? = $name:literal,)* }
        $(else { $(#[$other_doc:meta])* $other:ident = $other_name:literal, })?
        $(later { $($(#[$later_doc:meta])* $later:ident = $later_name:literal,)* })?
    ) => {
        $(#[$about])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum $type {
            $($(#[$doc])* $variant $(= $code)?,)*
            $($(#[$other_doc])* $other,)?
            $($($(#[$later_doc])* $later,)*)?
        }

        impl $type {
            /// The known variants, in their order. An array cannot grow without changing its type, so only
            /// [`KNOWN`](Self::KNOWN) is sure to have the variants that later releases add.
            pub const ALL: [Self; [$($name),*].len()] = [$(Self::$variant),*];

            /// All variants that this release knows, in their order.
            pub const KNOWN: &'static [Self] = &[$(Self::$variant,)* $($(Self::$later,)*)?];

            /// The name, which is the same in all releases.
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)*
                    $(Self::$other => $other_name,)?
                    $($(Self::$later => $later_name,)*)?
                }
            }

            /// The known variant with this name.
            pub fn named(name: &str) -> Option<Self> {
                Self::KNOWN.iter().copied().find(|variant| variant.name() == name)
            }
        }
    };
}
