//! Commands whose terminal or pipe takes no output.
