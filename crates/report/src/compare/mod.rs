//! Renders a comparison as text, HTML, CSV and JSON.
//!
//! The output is deterministic. This module neither analyzes runs nor writes files.

pub mod csv;
pub mod html;
pub mod json;
mod overview;
pub mod summary;
mod tables;

#[cfg(test)]
mod tests;
