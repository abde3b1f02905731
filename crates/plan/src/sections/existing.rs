//! The tables for existing clusters, and `[[abort-if]]`.

use chaos_config::grammar::Presence::{Optional, Required};
use chaos_config::grammar::{Key, Kind, NAME, NODE_ID, TEXT, Table, arguments, key};

const fn command(name: &'static str, example: &'static str, about: &'static str) -> Key {
    key(name, Kind::List(&TEXT), Optional, example, about)
}

pub(super) const COMPOSE_KEY: Key = key(
    "compose",
    Kind::Table(&COMPOSE),
    Optional,
    "[compose]",
    "The Compose project of an existing cluster.",
);
pub(super) const PODS_KEY: Key = key(
    "pods",
    Kind::Table(&PODS),
    Optional,
    "[pods]",
    "The Kubernetes pods of an existing cluster.",
);
pub(super) const NODE_KEY: Key = key(
    "node",
    Kind::Tables(&NODE),
    Optional,
    "[[node]]",
    "Containers or commands for the nodes of an existing cluster.",
);

/// The file of `--node-map`.
pub(in super::super) static NODES_FILE: Table = arguments(
    "the file",
    "nodes",
    "",
    &[COMPOSE_KEY, PODS_KEY, NODE_KEY],
    &[],
);

static NODE: Table = arguments(
    "[[node]]",
    "node",
    "Maps a node of an existing cluster to a container, or to commands. Commands run without a \
     shell and require `--allow-exec`.",
    &[
        key("id", NODE_ID, Required, "id = 1", "The node's `node.id`."),
        key(
            "container",
            TEXT,
            Optional,
            "container = \"kafka-1\"",
            "Name or ID of its container. Excludes the commands.",
        ),
        command(
            "kill",
            "kill = [\"ssh\", \"k1\", \"systemctl kill -s KILL kafka\"]",
            "Kills the process. Requires `start`.",
        ),
        command(
            "stop",
            "stop = [\"ssh\", \"k1\", \"systemctl stop kafka\"]",
            "Stops it and waits for its exit. Requires `start`.",
        ),
        command(
            "start",
            "start = [\"ssh\", \"k1\", \"systemctl start kafka\"]",
            "Starts it. Must be harmless if it is running.",
        ),
        command(
            "pause",
            "pause = [\"ssh\", \"k1\", \"systemctl kill -s STOP kafka\"]",
            "Freezes it. Requires `unpause`.",
        ),
        command(
            "unpause",
            "unpause = [\"ssh\", \"k1\", \"systemctl kill -s CONT kafka\"]",
            "Resumes it.",
        ),
        command(
            "shell",
            "shell = [\"ssh\", \"k1\", \"sudo sh\"]",
            "Runs a script from its standard input on the node's machine, so that chaos can check \
             that this is the node.",
        ),
    ],
    &[],
);

static COMPOSE: Table = arguments(
    "[compose]",
    "compose",
    "Maps the nodes of an existing cluster to the containers of a Compose project, by the node ID \
     in their environment.",
    &[key(
        "project",
        TEXT,
        Required,
        "project = \"kafka\"",
        "Project name, as `docker compose ls` shows it.",
    )],
    &[],
);

static PODS: Table = arguments(
    "[pods]",
    "pods",
    "Maps the nodes of an existing cluster to the pods of a StatefulSet or StrimziPodSet. \
     Excludes `[compose]` and `[[node]]`.",
    &[
        key(
            "selector",
            TEXT,
            Required,
            "selector = \"app=kafka\"",
            "Label selector, as for `kubectl get pods -l`.",
        ),
        key(
            "namespace",
            TEXT,
            Optional,
            "namespace = \"kafka\"",
            "Their namespace. Default: `--namespace`, or the context's.",
        ),
    ],
    &[],
);

pub(super) static WATCH: Table = arguments(
    "[watch]",
    "watch",
    "Detects broker restarts and leader moves on an existing cluster, instead of running steps.",
    &[key(
        "for",
        Kind::Duration,
        Optional,
        "for = \"30m\"",
        "How long to watch. Default: until Ctrl-C.",
    )],
    &[],
);

pub(super) static ABORT_IF: Table = arguments(
    "[[abort-if]]",
    "abort-if",
    "A condition that stops the run, undoes its faults and makes the verdict FAIL. It is checked \
     every second after the warm-up.",
    &[
        key(
            "metric",
            Kind::Metric,
            Required,
            "metric = \"outage.max\"",
            "Metric of the run so far. It must not need the audit.",
        ),
        key(
            "group",
            NAME,
            Optional,
            "group = \"steady\"",
            "Group to check. Default: all groups.",
        ),
        key(
            "is",
            TEXT,
            Required,
            "is = \"> 30s\"",
            "The comparison that aborts the run, written as in `[[expect]]`.",
        ),
    ],
    &[],
);

pub(super) static EXISTING: Table = arguments(
    "[existing]",
    "existing",
    "The cluster of a run with `--bootstrap`, as it described itself. It replaces `[cluster]`.",
    &[
        key(
            "cluster-id",
            TEXT,
            Required,
            "cluster-id = \"MkU3OEVBNTcwNTJENDM2Qk\"",
            "Cluster ID.",
        ),
        key(
            "brokers",
            Kind::Brokers,
            Required,
            "brokers = [1, 2, 3]",
            "Broker IDs.",
        ),
        key(
            "controllers",
            Kind::Brokers,
            Optional,
            "controllers = [1, 2, 3]",
            "Controller IDs.",
        ),
        key(
            "config",
            Kind::Config { producer: false },
            Optional,
            "config = { \"min.insync.replicas\" = 2 }",
            "Reported broker properties.",
        ),
        command(
            "options",
            "options = [\"--bootstrap\", \"kafka:9092\"]",
            "The options that selected the cluster.",
        ),
        key(
            "command-config",
            Kind::Table(&super::CONFIG_FILES),
            Optional,
            "command-config = { path = \"client.properties\", lines = { 1 = \"acks=1\" } }",
            "A copy of the client settings in the file of `--command-config`.",
        ),
        key(
            "prefix",
            NAME,
            Optional,
            "prefix = \"chaos-1a2b3c4d-\"",
            "Prefix of the run's topics, groups and transactional IDs.",
        ),
    ],
    &[],
);
