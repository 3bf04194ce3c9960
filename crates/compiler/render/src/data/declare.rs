//! The `record!` macro, which declares template data together with its reference documentation.

use std::collections::BTreeMap;
use std::marker::PhantomData;

use minijinja::Value;
use minijinja::value::Serde;
use serde::{Serialize, Serializer};

/// The documentation of one record, from which docs/templates.md is generated.
#[derive(Debug, Clone, Copy)]
pub struct RecordDoc {
    pub name: &'static str,
    pub about: &'static str,
    pub fields: &'static [FieldDoc],
}

/// The documentation of one field of a record.
#[derive(Debug, Clone, Copy)]
pub struct FieldDoc {
    pub name: &'static str,
    /// Returns the name of its type, as Markdown.
    pub kind: fn() -> String,
    pub about: &'static str,
}

/// Declares a record: its fields, each with its documentation.
macro_rules! record {
    (
        $(#[doc = $doc:literal])+
        $vis:vis struct $name:ident $(<$life:lifetime>)? {
            $($(#[doc = $field_doc:literal])+ $field_vis:vis $field:ident: $ty:ty,)*
        }
    ) => {
        $(#[doc = $doc])+
        #[derive(Debug, Clone, serde::Serialize)]
        $vis struct $name $(<$life>)? {
            $($(#[doc = $field_doc])+ $field_vis $field: $ty,)*
        }

        impl $(<$life>)? $name $(<$life>)? {
            pub(crate) const RECORD: $crate::data::RecordDoc = $crate::data::RecordDoc {
                name: stringify!($name),
                about: concat!($($doc),+),
                fields: &[$($crate::data::FieldDoc {
                    name: stringify!($field),
                    kind: <$ty as $crate::data::DocumentedType>::kind,
                    about: concat!($($field_doc),+),
                },)*],
            };
        }

        impl $(<$life>)? $crate::data::DocumentedType for $name $(<$life>)? {
            fn kind() -> String {
                format!("[{0}](#{1})", stringify!($name), stringify!($name).to_lowercase())
            }
        }
    };
}

pub(crate) use record;

/// Names a type in the reference documentation.
pub(crate) trait DocumentedType {
    fn kind() -> String;
}

/// Implements [`DocumentedType`] for scalar types: `"name in the documentation": types;`.
macro_rules! kinds {
    ($($word:literal: $($ty:ty),+;)*) => {
        $($(impl DocumentedType for $ty {
            fn kind() -> String {
                $word.to_owned()
            }
        })+)*
    };
}

kinds! {
    "text": String, str;
    "number": u16, u32, u64, i64, usize;
    "true or false": bool;
}

impl<T: DocumentedType + ?Sized> DocumentedType for &T {
    fn kind() -> String {
        T::kind()
    }
}

impl<T: DocumentedType> DocumentedType for Option<T> {
    fn kind() -> String {
        format!("{} or none", T::kind())
    }
}

impl<T: DocumentedType> DocumentedType for Vec<T> {
    fn kind() -> String {
        format!("list of {}", T::kind())
    }
}

impl<T: DocumentedType> DocumentedType for [T] {
    fn kind() -> String {
        format!("list of {}", T::kind())
    }
}

impl<T: DocumentedType> DocumentedType for BTreeMap<String, T> {
    fn kind() -> String {
        format!("table of {}", T::kind())
    }
}

/// A record that is converted to a template value once, and is then cheap to clone.
#[derive(Debug)]
pub(crate) struct SharedValue<T>(Value, PhantomData<fn() -> T>);

impl<T> Clone for SharedValue<T> {
    fn clone(&self) -> Self {
        SharedValue(self.0.clone(), PhantomData)
    }
}

impl<T: Serialize> SharedValue<T> {
    pub(crate) fn new(record: &T) -> Self {
        SharedValue(Value::from(Serde(record)), PhantomData)
    }
}

impl<T> Serialize for SharedValue<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.0.serialize(serializer)
    }
}

impl<T: DocumentedType> DocumentedType for SharedValue<T> {
    fn kind() -> String {
        T::kind()
    }
}
