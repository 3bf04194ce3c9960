//! [`record!`] declares a record once: its fields, their types, which are required, their bounds and their
//! documentation. Decoding, "did you mean", the JSON Schema and the reference follow from it. [`choice!`] does the
//! same for a field that takes one of a fixed list of keywords.

/// Declares a record of the spec language: plain fields first, then `maps` with user-chosen keys.
///
/// ```text
/// record! {
///     /// A machine that servers run on.
///     "a host"
///     pub struct HostSpec {
///         /// Its IP address or host name.
///         address: required String,
///     }
/// }
/// ```
///
/// This generates the struct, its description in `RECORD`, and its `Decode` implementation. Even a required field is an
/// `Option`: it is `None` after its error has been reported, so that the other fields can still be checked.
///
/// `$expecting` names the record in messages ("a host"), and `$presence` is `required` or `optional`. Fields are
/// declared as `Option<…>` without a type alias, because the derive macro of `validator` looks for that name.
macro_rules! record {
    (
        $(#[doc = $doc:literal])+
        $expecting:literal
        pub struct $name:ident {
            $(
                $(#[doc = $field_doc:literal])+
                $(#[validate(range(min = $min:literal, max = $max:literal, message = $range_message:literal))])?
                $field:ident: $presence:ident $ty:ty,
            )*
        }
        $(maps {
            $($(#[doc = $map_doc:literal])+ $map:ident: $item:ty,)*
        })?
    ) => {
        $(#[doc = $doc])+
        #[derive(Debug, Clone, Default, PartialEq, validator::Validate)]
        #[allow(unreachable_pub, reason = "only some records are exported")]
        pub struct $name {
            $(
                $(#[doc = $field_doc])+
                $(#[validate(range(min = $min, max = $max, message = $range_message))])?
                pub $field: Option<cachewright_diagnostic::Spanned<$ty>>,
            )*
            $($(
                $(#[doc = $map_doc])+
                pub $map: $crate::spec::name_map::NameMap<$item>,
            )*)?
        }

        impl $name {
            /// Describes the record's fields, for the decoder, the JSON Schema and the language reference.
            #[allow(unreachable_pub)]
            pub const RECORD: &'static $crate::spec::shape::Record = &$crate::spec::shape::Record {
                expecting: $expecting,
                doc: concat!($($doc, "\n"),+),
                fields: &[
                    $($crate::spec::shape::Field {
                        key: $crate::spec::declare::kebab!($field),
                        doc: concat!($($field_doc, "\n"),+),
                        presence: $crate::spec::shape::Presence::$presence(),
                        bounds: $crate::spec::declare::bounds!($($min, $max)?),
                        shape: <$ty as $crate::spec::shape::DescribeSyntax>::shape,
                    },)*
                    $($($crate::spec::shape::Field {
                        key: $crate::spec::declare::kebab!($map),
                        doc: concat!($($map_doc, "\n"),+),
                        presence: $crate::spec::shape::Presence::optional(),
                        bounds: None,
                        shape: <$item as $crate::spec::shape::DescribeSyntax>::map_shape,
                    },)*)?
                ],
            };
            const NAMES: &'static [&'static str] = &[
                $($crate::spec::declare::kebab!($field),)*
                $($($crate::spec::declare::kebab!($map),)*)?
            ];
        }

        impl $crate::spec::shape::DescribeSyntax for $name {
            fn shape() -> $crate::spec::shape::Shape {
                $crate::spec::shape::Shape::Record(Self::RECORD)
            }
        }

        impl $crate::spec::decode::Decode for $name {
            const EXPECTED: &'static str = $expecting;

            fn decode(
                node: &$crate::spec::raw::RawNode,
                decoder: &mut $crate::spec::decode::Decoder<'_>,
            ) -> Option<Self> {
                // `mut` is only needed if the record has a required field.
                #[allow(unused_mut)]
                let mut fields = $crate::spec::record_decoder::RecordDecoder::open(node, Self::RECORD, Self::NAMES, decoder)?;
                let record = $name {
                    $($field: fields.$presence($crate::spec::declare::kebab!($field), decoder),)*
                    $($($map: fields.map($crate::spec::declare::kebab!($map), decoder),)*)?
                };
                fields.report_missing(decoder);
                fields.report_validation_errors(validator::Validate::validate(&record), decoder);
                Some(record)
            }
        }
    };
}

/// The bounds of a field, if it has any.
macro_rules! bounds {
    () => {
        None
    };
    ($min:literal, $max:literal) => {
        Some(($min, $max))
    };
}

/// A field's name as written in specs: `data_dir` is `data-dir`.
macro_rules! kebab {
    ($field:ident) => {{
        // Drops the prefix of a raw identifier such as `r#type`.
        const NAME: &[u8] = match stringify!($field).as_bytes() {
            [b'r', b'#', name @ ..] | name => name,
        };
        const BYTES: [u8; NAME.len()] = $crate::spec::declare::kebab_bytes(NAME);
        match std::str::from_utf8(&BYTES) {
            Ok(text) => text,
            Err(_) => stringify!($field),
        }
    }};
}

/// Replaces `_` with `-` at compile time, for [`kebab!`]. `N` is the length of `name`.
pub(super) const fn kebab_bytes<const N: usize>(name: &[u8]) -> [u8; N] {
    let mut out = [0; N];
    let mut i = 0;
    while i < N {
        out[i] = if name[i] == b'_' { b'-' } else { name[i] };
        i += 1;
    }
    out
}

/// Declares a field type that takes one of a fixed list of keywords.
macro_rules! choice {
    (
        $(#[doc = $doc:literal])+
        $expecting:literal
        pub enum $name:ident { $($(#[doc = $keyword_doc:literal])+ $variant:ident = $keyword:literal,)+ }
    ) => {
        $(#[doc = $doc])+
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum $name { $($(#[doc = $keyword_doc])+ $variant,)+ }

        impl $name {
            /// The keywords, in declaration order.
            pub const WORDS: &'static [&'static str] = &[$($keyword,)+];

            /// The keyword as written in specs.
            pub const fn name(self) -> &'static str {
                match self { $($name::$variant => $keyword,)+ }
            }
        }

        impl $crate::spec::shape::DescribeSyntax for $name {
            fn shape() -> $crate::spec::shape::Shape {
                const WORDS: &$crate::spec::shape::Keywords = &$crate::spec::shape::Keywords {
                    expecting: $expecting,
                    doc: concat!($($doc, "\n"),+),
                    keywords: &[$(($keyword, concat!($($keyword_doc, "\n"),+)),)+],
                };
                $crate::spec::shape::Shape::Keywords(WORDS)
            }
        }

        impl $crate::spec::decode::Decode for $name {
            const EXPECTED: &'static str = $expecting;

            fn decode(
                node: &$crate::spec::raw::RawNode,
                decoder: &mut $crate::spec::decode::Decoder<'_>,
            ) -> Option<Self> {
                match $crate::spec::decode::decode_choice(node, $expecting, Self::WORDS, decoder)? {
                    $($keyword => Some($name::$variant),)+
                    _ => None,
                }
            }
        }
    };
}

pub(super) use bounds;
pub(super) use choice;
pub(super) use kebab;
pub(super) use record;
