use crate::json::Json;

/// A message in both of its encodings.
pub trait Message: prost::Message + Json + Default + 'static {}

impl<T: prost::Message + Json + Default + 'static> Message for T {}

/// Declares messages. A field is `NAME: TYPE = NUMBER KIND;`, optionally with its name in JSON if that differs, and with the
/// names of its values if it is an enumeration.
macro_rules! messages {
    ($(
        $(#[$doc:meta])*
        $Name:ident {
            $($field:ident: $type:ty = $number:tt $($kind:ident)+ $(, $json:literal)? $([$($value:literal),+])?;)*
        }
    )*) => {$(
        $(#[$doc])*
        #[derive(Clone, PartialEq, Eq, prost::Message)]
        pub struct $Name {
            $(#[prost($($kind,)+ tag = $number)] pub $field: $type,)*
        }

        impl $crate::json::Json for $Name {
            fn to_json(&self, _: &[&str]) -> serde_json::Value {
                $crate::json::object([$(
                    (self.$field != <$type>::default()).then(|| {
                        ([$($json,)? stringify!($field)][0], self.$field.to_json(&[$($($value),+)?]))
                    })
                ),*])
            }

            fn from_json(value: serde_json::Value, _: &[&str]) -> Result<Self, $crate::json::Invalid> {
                let _fields = &mut $crate::json::Fields::of(value)?;
                Ok($Name { $($field: _fields.take(stringify!($field), &[$($($value),+)?])?,)* })
            }
        }
    )*};
}

pub(crate) use messages;
