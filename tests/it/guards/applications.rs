//! What an application can reach on an existing cluster.
