//! Enums whose variants have names in the API, in metrics or on the command line.

/// Defines an enum with `ALL`, `name` and `named`, from one line for each variant.
///
/// A number in parentheses after a variant is its discriminant. A variant after `else` stands for all other names, and is
/// not in `ALL`.
#[macro_export]
macro_rules! named {
    (
        $(#[$about:meta])*
        $type:ident { $($(#[$doc:meta])* $variant:ident $(($code:literal))? = $name:literal,)* }
        $(else { $(#[$other_doc:meta])* $other:ident = $other_name:literal, })?
    ) => {
        $(#[$about])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum $type {
            $($(#[$doc])* $variant $(= $code)?,)*
            $($(#[$other_doc])* $other,)?
        }

        impl $type {
            /// The known variants, in their order.
            pub const ALL: [Self; [$($name),*].len()] = [$(Self::$variant),*];

            /// The name, which is the same in all releases.
            pub const fn name(self) -> &'static str {
                match self { $(Self::$variant => $name,)* $(Self::$other => $other_name,)? }
            }

            /// The known variant with this name.
            pub fn named(name: &str) -> Option<Self> {
                Self::ALL.into_iter().find(|variant| variant.name() == name)
            }
        }
    };
}
