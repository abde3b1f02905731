//! Stores moments and durations as whole microseconds, with `#[serde(with = "as_micros")]`.

use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{Moment, micros};

pub trait Micros {
    type Number: Serialize + DeserializeOwned;
    fn to_number(&self) -> Self::Number;
    fn from_number(number: Self::Number) -> Self;
}

impl Micros for Moment {
    type Number = u64;

    fn to_number(&self) -> u64 {
        self.0
    }

    fn from_number(number: u64) -> Self {
        Self(number)
    }
}

impl Micros for Duration {
    type Number = u64;

    fn to_number(&self) -> u64 {
        micros(*self)
    }

    fn from_number(number: u64) -> Self {
        Self::from_micros(number)
    }
}

impl<T: Micros> Micros for Option<T> {
    type Number = Option<T::Number>;

    fn to_number(&self) -> Self::Number {
        self.as_ref().map(T::to_number)
    }

    fn from_number(number: Self::Number) -> Self {
        number.map(T::from_number)
    }
}

pub fn serialize<T: Micros, S: Serializer>(value: &T, serializer: S) -> Result<S::Ok, S::Error> {
    value.to_number().serialize(serializer)
}

pub fn deserialize<'de, T: Micros, D: Deserializer<'de>>(deserializer: D) -> Result<T, D::Error> {
    T::Number::deserialize(deserializer).map(T::from_number)
}
