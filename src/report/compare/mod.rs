//! Renders a comparison as text, HTML, CSV and JSON.
//!
//! The output is deterministic. This module neither analyzes runs nor writes files.

pub(crate) mod csv;
pub(crate) mod html;
pub(crate) mod json;
pub(crate) mod markdown;
mod overview;
pub(crate) mod screen;
pub(crate) mod text;

#[cfg(test)]
mod tests;
