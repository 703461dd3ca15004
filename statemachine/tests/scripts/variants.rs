//! The names of all commands, events and refusals, and which of them a script has shown.
//!
//! The names come out of the types themselves: a derived `Deserialize` tells its deserializer which variants there
//! are. So an area or a variant that is added is looked for without anybody listing it.

use onward_statemachine::{Command, Event, Refusal};
use serde::de::value::{Error, StrDeserializer};
use serde::de::{
    DeserializeOwned, DeserializeSeed, Deserializer, EnumAccess, Error as _, VariantAccess, Visitor,
};
use serde_json::Value;
use std::collections::BTreeSet;

/// Names as `Kv.Put`.
#[derive(Default)]
pub struct Names {
    pub commands: BTreeSet<String>,
    pub events: BTreeSet<String>,
    pub refusals: BTreeSet<String>,
}

impl Names {
    pub fn extend(&mut self, other: Names) {
        self.commands.extend(other.commands);
        self.events.extend(other.events);
        self.refusals.extend(other.refusals);
    }

    pub fn command(&mut self, command: &Command) {
        if let Command::Batch(commands) = command {
            self.commands.insert("Batch".to_owned());
            commands.iter().for_each(|command| self.command(command));
            return;
        }
        self.commands.insert(name_of(command));
    }

    pub fn event(&mut self, event: &Event) {
        self.events.insert(name_of(event));
    }

    /// Takes note of the refusal, and returns its name.
    pub fn refusal(&mut self, refusal: &Refusal) -> String {
        if let Refusal::Batch { refusal, .. } = refusal {
            self.refusals.insert("Batch".to_owned());
            return format!("Batch of {}", self.refusal(refusal));
        }
        let name = name_of(refusal);
        self.refusals.insert(name.clone());
        name
    }
}

/// The tags of an area's value: `{"Kv": {"Put": ...}}` is `Kv.Put`.
fn name_of<T: serde::Serialize>(value: &T) -> String {
    let value = serde_json::to_value(value).expect("log types are plain values");
    let (area, inner) = tag(&value);
    let (variant, _) = tag(inner.unwrap_or(&Value::Null));
    format!("{area}.{variant}")
}

fn tag(value: &Value) -> (&str, Option<&Value>) {
    match value {
        Value::String(tag) => (tag, None),
        Value::Object(fields) => {
            let (tag, inner) = fields.iter().next().expect("an enum has a tag");
            (tag, Some(inner))
        }
        other => panic!("{other} is no enum"),
    }
}

/// The names of all declared variants.
pub fn declared() -> Names {
    Names {
        commands: names::<Command>(),
        events: names::<Event>(),
        refusals: names::<Refusal>(),
    }
}

/// The variants of each area of an enum over all areas, and its variants that are no area.
fn names<T: DeserializeOwned>() -> BTreeSet<String> {
    let areas = variants::<T>(None).expect("the type is an enum");
    let of_area = |area: &&'static str| match variants::<T>(Some(area)) {
        Some(variants) => variants
            .iter()
            .map(|variant| format!("{area}.{variant}"))
            .collect(),
        None => vec![(*area).to_owned()],
    };
    areas.iter().flat_map(of_area).collect()
}

/// The variants of an enum, or of the enum that its variant `within` holds.
fn variants<T: DeserializeOwned>(within: Option<&'static str>) -> Option<&'static [&'static str]> {
    let mut asked = VariantProbe {
        within,
        variants: None,
    };
    let _ = T::deserialize(&mut asked);
    asked.variants
}

/// A deserializer that has no value, and only listens to what it is asked for.
struct VariantProbe {
    within: Option<&'static str>,
    variants: Option<&'static [&'static str]>,
}

fn no_value<T>() -> Result<T, Error> {
    Err(Error::custom("only the names were wanted"))
}

impl<'de> Deserializer<'de> for &mut VariantProbe {
    type Error = Error;

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _name: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        if self.within.is_some() {
            return visitor.visit_enum(self);
        }
        self.variants = Some(variants);
        no_value()
    }

    fn deserialize_any<V: Visitor<'de>>(self, _visitor: V) -> Result<V::Value, Error> {
        no_value()
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf option unit unit_struct
        newtype_struct seq tuple tuple_struct map struct identifier ignored_any
    }
}

impl<'de> EnumAccess<'de> for &mut VariantProbe {
    type Error = Error;
    type Variant = Self;

    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, Self), Error> {
        let variant = self.within.take().unwrap_or_default();
        Ok((seed.deserialize(StrDeserializer::new(variant))?, self))
    }
}

impl<'de> VariantAccess<'de> for &mut VariantProbe {
    type Error = Error;

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, Error> {
        seed.deserialize(self)
    }

    fn unit_variant(self) -> Result<(), Error> {
        no_value()
    }

    fn tuple_variant<V: Visitor<'de>>(self, _length: usize, _visitor: V) -> Result<V::Value, Error> {
        no_value()
    }

    fn struct_variant<V: Visitor<'de>>(
        self,
        _fields: &'static [&'static str],
        _visitor: V,
    ) -> Result<V::Value, Error> {
        no_value()
    }
}
