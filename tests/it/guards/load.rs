//! What bounds a load on an existing cluster.
