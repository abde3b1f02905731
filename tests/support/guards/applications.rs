//! Applications that use the names of the user's topic and group.
