//! Renders a comparison as text, HTML, CSV and JSON.
//!
//! The output is deterministic. This module neither analyzes runs nor writes files.

pub mod csv;
pub mod html;
pub mod json;
pub mod markdown;
mod overview;
pub mod screen;
pub mod text;

#[cfg(test)]
mod tests;
