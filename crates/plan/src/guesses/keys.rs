//! The keys that users of k6, Trogdor, Toxiproxy, Chaos Mesh and Kafka's tools try.

pub(super) struct Row {
    /// The IDs of the tables in which it applies.
    pub(super) tables: &'static str,
    /// In lower case and without separators, so that each stands for all its spellings.
    pub(super) names: &'static str,
    /// The key that they stand for, if the table may require it. Otherwise empty.
    pub(super) meant: &'static str,
    /// `$count`, `$text`, `$time`, `$delay`, `$size` and `$rate` are the user's value in that form.
    /// `$target` is the step's broker, node or member.
    pub(super) hint: &'static str,
}

pub(super) const ROWS: &[Row] = &[
    Row {
        tables: "plan cluster producers consumers consumer-groups requesters",
        names: "bootstrap bootstrapserver bootstrapservers brokerlist servers address url \
               endpoint",
        meant: "",
        hint: "a plan does not name its cluster; remove this, and run `chaos run PLAN \
               --bootstrap HOST:PORT`",
    },
    Row {
        tables: "plan phases",
        names: "duration durationms time for runtime length testduration measure",
        meant: "",
        hint: "the load runs through its phases; write `steady = $time` under `[phases]`",
    },
    Row {
        tables: "plan",
        names: "description summary",
        meant: "",
        hint: "write `about = $text`",
    },
    Row {
        tables: "plan",
        names: "title",
        meant: "name",
        hint: "write `name = $text`",
    },
    Row {
        tables: "plan",
        names: "thresholds assertions assert slo slos expectations",
        meant: "",
        hint: "write each under `[[expect]]`, with `metric = \"latency.p95\"` and `is = \"< \
               100ms\"`",
    },
    Row {
        tables: "plan",
        names: "fault faults chaos toxics actions experiments tasks events timeline",
        meant: "",
        hint: "write each under `[[step]]`, with `at = \"0s\"` and an action such as `kill = \
               { broker = 1 }`",
    },
    Row {
        tables: "plan",
        names: "load workload workloads scenario scenarios clients vus stages iterations",
        meant: "producers",
        hint: "describe the load under `[[producers]]`, with `count`, `rate`, `schedule` or \
               `records`",
    },
    Row {
        tables: "cluster",
        names: "version kafkaversion",
        meant: "",
        hint: "write `kafka = $text`",
    },
    Row {
        tables: "cluster",
        names: "size count replicas numbrokers brokercount",
        meant: "",
        hint: "write `nodes = $count`",
    },
    Row {
        tables: "cluster",
        names: "mode kraft zookeeper",
        meant: "",
        hint: "write `metadata = \"kraft\"` or `metadata = \"zookeeper\"`",
    },
    Row {
        tables: "cluster",
        names: "tls ssl sasl auth",
        meant: "",
        hint: "write `security = { protocol = \"SASL_SSL\" }`, or another protocol",
    },
    Row {
        tables: "cluster topic create-topic producers consumers consumer-groups",
        names: "properties props settings configuration overrides producerprops producerconf \
               producerconfig consumerconf consumerconfig configentries",
        meant: "",
        hint: "call it `config`",
    },
    Row {
        tables: "topic create-topic recreate-topic",
        names: "replicationfactor replicas rf",
        meant: "replication",
        hint: "write `replication = $count`",
    },
    Row {
        tables: "topic create-topic recreate-topic",
        names: "numpartitions partitioncount",
        meant: "partitions",
        hint: "write `partitions = $count`",
    },
    Row {
        tables: "topic create-topic",
        names: "topic",
        meant: "name",
        hint: "write `name = $text`",
    },
    Row {
        tables: "topic create-topic",
        names: "minisr",
        meant: "",
        hint: "write `config = { \"min.insync.replicas\" = $count }`",
    },
    Row {
        tables: "topic create-topic",
        names: "retention",
        meant: "",
        hint: "write it in milliseconds, as in `config = { \"retention.ms\" = 60000 }`",
    },
    Row {
        tables: "producers consumers consumer-groups",
        names: "topic",
        meant: "topics",
        hint: "write `topics = [$text]`",
    },
    Row {
        tables: "producers consumers consumer-groups requesters",
        names: "vus users threads clients instances replicas members concurrency parallelism \
               producers consumers",
        meant: "",
        hint: "write `count = $count`",
    },
    Row {
        tables: "producers consumers consumer-groups",
        names: "client library driver",
        meant: "",
        hint: "choose the client with `engine`, as in `engine = \"java\"`",
    },
    Row {
        tables: "producers",
        names: "throughput rps tps qps ratelimit producerrate messagespersecond \
               recordspersecond targetmessagespersec",
        meant: "rate",
        hint: "write `rate = $rate`, which is the rate of each producer",
    },
    Row {
        tables: "producers",
        names: "size messagesize recordsize payloadsize valuesize msgsize",
        meant: "",
        hint: "write `record = { size = $size }`",
    },
    Row {
        tables: "producers",
        names: "messages numrecords nummessages maxmessages iterations",
        meant: "",
        hint: "write `records = $count`",
    },
    Row {
        tables: "producers requesters",
        names: "duration durationms for time",
        meant: "",
        hint: "write `active = { until = $time }`, or set the length of the run with `steady` \
               under `[phases]`",
    },
    Row {
        tables: "producers",
        names: "compression codec",
        meant: "",
        hint: "write `config = { \"compression.type\" = $text }`",
    },
    Row {
        tables: "producers",
        names: "linger",
        meant: "",
        hint: "write it in milliseconds, as in `config = { \"linger.ms\" = 5 }`",
    },
    Row {
        tables: "producers",
        names: "idempotent idempotence",
        meant: "",
        hint: "write `config = { \"enable.idempotence\" = true }`",
    },
    Row {
        tables: "producers",
        names: "transactional transactionalid transactions",
        meant: "",
        hint: "write `transaction = {}`, with the librdkafka or java engine",
    },
    Row {
        tables: "producers",
        names: "payloadfile",
        meant: "",
        hint: "write `record = { file = $text }`",
    },
    Row {
        tables: "producers",
        names: "payload value message body",
        meant: "",
        hint: "write `record = { template = $text }`",
    },
    Row {
        tables: "producers",
        names: "stages",
        meant: "",
        hint: "write `schedule = [{ for = \"30s\", level = 0, to = 1 }]`, whose levels are \
               shares of `rate`",
    },
    Row {
        tables: "record",
        names: "bytes length minsize valuesize",
        meant: "",
        hint: "write `size = $size`",
    },
    Row {
        tables: "consumers",
        names: "group groupid consumergroup",
        meant: "",
        hint: "these consumers join no group; for one, write `[[consumer-groups]]` with `name \
               = $text`",
    },
    Row {
        tables: "consumer-groups",
        names: "group groupid",
        meant: "name",
        hint: "write `name = $text`",
    },
    Row {
        tables: "phases",
        names: "cooldown rampdown",
        meant: "",
        hint: "write `recovery = $time`",
    },
    Row {
        tables: "phases",
        names: "rampup",
        meant: "",
        hint: "write `ramp = $time` in [[producers]], and a `warmup` that is at least as long",
    },
    Row {
        tables: "expect abort-if",
        names: "threshold value condition max min limit below above",
        meant: "is",
        hint: "write a comparison, as in `is = \"< 100ms\"`",
    },
    Row {
        tables: "step",
        names: "after time when startms",
        meant: "at",
        hint: "write `at = $time`, which counts from the end of `steady`",
    },
    Row {
        tables: "step",
        names: "action type kind fault toxic broker node target",
        meant: "kill",
        hint: "the action is a key, and has its target inside, as in `kill = { $target }`",
    },
    Row {
        tables: "step",
        names: "duration durationms for",
        meant: "",
        hint: "a duration belongs inside the action, as in `restart = { broker = 1, down = \
               $time }`",
    },
    Row {
        tables: "step",
        names: "latency delay jitter slow networkdelay",
        meant: "link",
        hint: "write `link = { from = \"clients\", to = 1, delay = \"100ms\", for = \"10s\" \
               }`",
    },
    Row {
        tables: "step",
        names: "bandwidth throttle",
        meant: "link",
        hint: "write `link = { from = \"clients\", to = 1, rate = \"1 MB/s\", for = \"10s\" \
               }`",
    },
    Row {
        tables: "step",
        names: "partition networkpartition netsplit isolate blackhole timeout",
        meant: "link",
        hint: "write `link = { from = 1, to = \"all\", fault = \"black-hole\", for = \"10s\" \
               }`, or `disconnect = { broker = 1 }`",
    },
    Row {
        tables: "step",
        names: "reset resetpeer",
        meant: "link",
        hint: "write `link = { from = \"clients\", to = 1, fault = \"reset\" }`",
    },
    Row {
        tables: "step link",
        names: "loss packetloss lossrate droprate corrupt duplicate reorder toxicity",
        meant: "link",
        hint: "chaos does not support the loss, corruption, duplication or reordering of \
               single packets; a `link` can add a `delay`, limit the `rate`, or drop \
               everything with `fault = \"black-hole\"`",
    },
    Row {
        tables: "step",
        names: "crash sigkill podkill",
        meant: "kill",
        hint: "write `kill = { broker = 1 }`",
    },
    Row {
        tables: "step",
        names: "shutdown terminate sigterm",
        meant: "stop",
        hint: "write `stop = { broker = 1 }`",
    },
    Row {
        tables: "step",
        names: "freeze suspend sigstop processstop",
        meant: "pause",
        hint: "write `pause = { broker = 1 }`",
    },
    Row {
        tables: "step",
        names: "resume sigcont",
        meant: "unpause",
        hint: "write `unpause = { broker = 1 }`",
    },
    Row {
        tables: "step",
        names: "rollingrestart roll",
        meant: "rolling",
        hint: "write `rolling = { restart = \"stop\", then = \"isr-full\" }`",
    },
    Row {
        tables: "step",
        names: "sleep",
        meant: "wait",
        hint: "write `wait = { for = $time }`",
    },
    Row {
        tables: "step",
        names: "cpu memory stress disk",
        meant: "limit",
        hint: "write `limit = { broker = 1, cpus = 0.5 }`, or limit its `memory` or `disk`",
    },
    Row {
        tables: "kill",
        names: "for duration durationms down downtime restartafter",
        meant: "",
        hint: "write `restart = { $target, down = $time }`, which kills it and starts it \
               again",
    },
    Row {
        tables: "stop",
        names: "for duration durationms down downtime restartafter",
        meant: "",
        hint: "write `restart = { $target, how = \"stop\", down = $time }`",
    },
    Row {
        tables: "pause",
        names: "for duration durationms down downtime",
        meant: "",
        hint: "remove it, and add a step $time later with `unpause = { $target }`",
    },
    Row {
        tables: "disconnect",
        names: "for duration durationms down downtime",
        meant: "",
        hint: "remove it, and add a step $time later with `connect = { $target }`",
    },
    Row {
        tables: "limit",
        names: "for duration durationms",
        meant: "",
        hint: "remove it, and add a step $time later that sets the limit to \"none\", as in \
               `limit = { $target, cpus = \"none\" }`",
    },
    Row {
        tables: "restart rolling replace upgrade",
        names: "for duration durationms downtime",
        meant: "",
        hint: "write `down = $time`",
    },
    Row {
        tables: "link protocol acl quota wait schedule",
        names: "duration durationms",
        meant: "for",
        hint: "write `for = $time`",
    },
    Row {
        tables: "kill stop start restart pause unpause disconnect connect limit",
        names: "id brokerid target",
        meant: "broker",
        hint: "write `broker = $count`",
    },
    Row {
        tables: "link",
        names: "latency latencyms delayms",
        meant: "delay",
        hint: "write `delay = $delay`",
    },
    Row {
        tables: "link",
        names: "bandwidth throttle",
        meant: "rate",
        hint: "write it in bytes, as in `rate = \"125 kB/s\"` for 1 Mbit/s",
    },
    Row {
        tables: "link",
        names: "broker node target",
        meant: "to",
        hint: "write `to = $count`",
    },
    Row {
        tables: "limit",
        names: "disklatency iolatency",
        meant: "",
        hint: "chaos cannot delay a disk, but can limit its bandwidth: `limit = { $target, \
               disk = \"1 MB/s\" }`",
    },
    Row {
        tables: "add-partitions",
        names: "count partitions total",
        meant: "to",
        hint: "write `to = $count`, which is the new number of partitions",
    },
];

#[test]
fn every_row_names_tables_and_keys_that_exist() {
    let schema = crate::schema::schema();
    for row in ROWS {
        let mut has_meant = row.meant.is_empty();
        for table in row.tables.split_whitespace() {
            let definition = if table == "plan" {
                &schema
            } else {
                &schema["$defs"][table]
            };
            let keys = definition["properties"].as_object();
            has_meant |= keys.expect(table).contains_key(row.meant);
        }
        assert!(has_meant, "{}", row.names);
        assert_eq!(
            row.names,
            row.names.to_lowercase().replace(['-', '.', '_'], "")
        );
    }
}
