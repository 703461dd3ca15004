//! Describes how bincode lays a type out, by watching the type deserialize itself from made-up values.

use serde::de::value::{Error, U32Deserializer};
use serde::de::{
    DeserializeOwned, DeserializeSeed, Deserializer, EnumAccess, MapAccess, SeqAccess, VariantAccess, Visitor,
};
use std::collections::{BTreeMap, BTreeSet};

/// Enough to reach every variant, as each enum takes its variants in turn.
const ROUNDS_MAX: usize = 50_000;

#[derive(Default)]
pub struct Layouts {
    /// One line for each struct, and for each variant with its number.
    pub lines: BTreeSet<String>,
    /// For each enum, how often each variant was chosen.
    visits: BTreeMap<(&'static str, &'static [&'static str]), Vec<usize>>,
}

impl Layouts {
    pub fn add<T: DeserializeOwned>(&mut self) {
        for _ in 0..ROUNDS_MAX {
            let mut shapes = Vec::new();
            let made = T::deserialize(Tracer(self, &mut shapes));
            made.unwrap_or_else(|error| {
                panic!("{} rejects a made-up value: {error}", std::any::type_name::<T>())
            });
            if self.visits.values().flatten().all(|count| *count > 0) {
                return;
            }
        }
        panic!("some variants were not reached: {:?}", self.visits);
    }
}

/// Appends the shape of the value that it deserializes to a list.
struct Tracer<'a>(&'a mut Layouts, &'a mut Vec<String>);

/// So many more values of a sequence.
struct Items<'a>(Tracer<'a>, usize);

/// The variant with this number.
struct Variant<'a>(Tracer<'a>, u32);

impl Tracer<'_> {
    fn again(&mut self) -> Tracer<'_> {
        Tracer(self.0, self.1)
    }

    /// Returns the shapes of the parts of a value.
    fn parts<T>(
        &mut self,
        visit: impl FnOnce(Tracer<'_>) -> Result<T, Error>,
    ) -> Result<(T, Vec<String>), Error> {
        let mut shapes = Vec::new();
        Ok((visit(Tracer(self.0, &mut shapes))?, shapes))
    }

    fn container<T>(
        mut self,
        kind: &str,
        visit: impl FnOnce(Tracer<'_>) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let (value, shapes) = self.parts(visit)?;
        self.1.push(format!("{kind}({})", shapes.join(", ")));
        Ok(value)
    }

    /// A type that gets a line of its own.
    fn named<T>(
        mut self,
        name: &str,
        head: &str,
        visit: impl FnOnce(Tracer<'_>) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let (value, shapes) = self.parts(visit)?;
        self.0.lines.insert(
            format!("{head} = {}", shapes.join(", "))
                .trim_end_matches([' ', '='])
                .to_owned(),
        );
        self.1.push(name.to_owned());
        Ok(value)
    }

    /// Includes the names of the fields, so that swapping two of the same type is noticed.
    fn fields<'de, V: Visitor<'de>>(mut self, names: &[&str], visitor: V) -> Result<V::Value, Error> {
        let (value, shapes) = self.parts(|tracer| visitor.visit_seq(Items(tracer, names.len())))?;
        self.1.extend(
            names
                .iter()
                .zip(shapes)
                .map(|(name, shape)| format!("{name}: {shape}")),
        );
        Ok(value)
    }
}

macro_rules! primitives {
    ($($method:ident $shape:literal $visit:ident($($value:expr)?),)*) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
            self.1.push($shape.to_owned());
            visitor.$visit($($value)?)
        }
    )*};
}

impl<'de> Deserializer<'de> for Tracer<'_> {
    type Error = Error;

    fn is_human_readable(&self) -> bool {
        false
    }

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Error> {
        Err(serde::de::Error::custom("the codec cannot decode this type"))
    }

    serde::forward_to_deserialize_any! { char i8 i16 i128 u128 identifier ignored_any }

    primitives! {
        deserialize_bool "bool" visit_bool(true),
        deserialize_u8 "u8" visit_u8(1),
        deserialize_u16 "u16" visit_u16(1),
        deserialize_u32 "u32" visit_u32(1),
        deserialize_u64 "u64" visit_u64(1),
        deserialize_i32 "i32" visit_i32(1),
        deserialize_i64 "i64" visit_i64(1),
        deserialize_f32 "f32" visit_f32(1.0),
        deserialize_f64 "f64" visit_f64(1.0),
        deserialize_str "string" visit_str("a"),
        deserialize_string "string" visit_str("a"),
        deserialize_bytes "bytes" visit_bytes(&[1; 16]),
        deserialize_byte_buf "bytes" visit_bytes(&[1; 16]),
        deserialize_unit "()" visit_unit(),
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.container("option", |tracer| visitor.visit_some(tracer))
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.container("list", |tracer| visitor.visit_seq(Items(tracer, 1)))
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.container("map", |tracer| visitor.visit_map(Items(tracer, 1)))
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, length: usize, visitor: V) -> Result<V::Value, Error> {
        self.container("", |tracer| visitor.visit_seq(Items(tracer, length)))
    }

    fn deserialize_unit_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.named(name, name, |_| visitor.visit_unit())
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.named(name, name, |tracer| visitor.visit_newtype_struct(tracer))
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        length: usize,
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.named(name, name, |tracer| visitor.visit_seq(Items(tracer, length)))
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.named(name, name, |tracer| tracer.fields(fields, visitor))
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        name: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        let visits = self
            .0
            .visits
            .entry((name, variants))
            .or_insert(vec![0; variants.len()]);
        let number = visits.iter().sum::<usize>() % variants.len();
        visits[number] += 1;
        let head = format!("{name} {number:02} {}", variants[number]);
        self.named(name, &head, |tracer| {
            visitor.visit_enum(Variant(tracer, number as u32))
        })
    }
}

impl<'de> SeqAccess<'de> for Items<'_> {
    type Error = Error;

    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, Error> {
        if self.1 == 0 {
            return Ok(None);
        }
        self.1 -= 1;
        seed.deserialize(self.0.again()).map(Some)
    }
}

impl<'de> MapAccess<'de> for Items<'_> {
    type Error = Error;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, Error> {
        self.next_element_seed(seed)
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, Error> {
        seed.deserialize(self.0.again())
    }
}

impl<'de> EnumAccess<'de> for Variant<'_> {
    type Error = Error;
    type Variant = Self;

    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, Self), Error> {
        Ok((seed.deserialize(U32Deserializer::<Error>::new(self.1))?, self))
    }
}

impl<'de> VariantAccess<'de> for Variant<'_> {
    type Error = Error;

    fn unit_variant(self) -> Result<(), Error> {
        Ok(())
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, Error> {
        seed.deserialize(self.0)
    }

    fn tuple_variant<V: Visitor<'de>>(self, length: usize, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_seq(Items(self.0, length))
    }

    fn struct_variant<V: Visitor<'de>>(
        self,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.0.fields(fields, visitor)
    }
}
