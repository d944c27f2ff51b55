//! Enums whose variants have a number for wire and disk, and a name for people.
//!
//! Owns: the macro `numbered!`.
//! Never: gives a meaning to an unknown number or name.
//! Invariants: a number keeps its meaning for ever.
//! Source: KIP-140 for the numbers.

macro_rules! numbered {
    ($(#[$doc:meta])* pub enum $enum:ident { $($(#[$each:meta])* $variant:ident = $number:literal $name:literal,)+ }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum $enum {
            $($(#[$each])* $variant = $number,)+
        }

        impl $enum {
            /// Every variant.
            pub const ALL: &[Self] = &[$(Self::$variant),+];

            /// Its number in Kafka's protocol and in the metadata.
            #[must_use]
            pub const fn number(self) -> i8 {
                self as i8
            }

            /// The variant with this number.
            #[must_use]
            pub fn from_number(number: i8) -> Option<Self> {
                Self::ALL.iter().copied().find(|one| one.number() == number)
            }

            /// Its name.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)+
                }
            }

            /// The variant with this name. Case, `-` and `_` do not matter.
            #[must_use]
            pub fn parse(name: &str) -> Option<Self> {
                let folded = |name: &str| name.replace(['-', '_'], "").to_ascii_lowercase();
                Self::ALL.iter().copied().find(|one| folded(one.name()) == folded(name))
            }
        }

        impl std::fmt::Display for $enum {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str(self.name())
            }
        }
    };
}
