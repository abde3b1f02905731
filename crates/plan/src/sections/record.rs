//! The keys of a producer group's `record`.

use chaos_config::grammar::Presence::{Default, Optional, Required};
use chaos_config::grammar::{Key, Kind, OneOf, PATH, TEXT, Table, arguments, choice, key};

const TEMPLATE: Kind = Kind::Text {
    what: "a template in quotes",
    pattern: "",
};

pub(super) static RECORD: Table = arguments(
    "`record`",
    "record",
    "The content of records: binary values of a `size`, a template, or a file to replay. Paths \
     are relative to the plan.",
    &[
        key(
            "size",
            Kind::Size {
                min: 16,
                max: 64 << 20,
            },
            Default("100 B"),
            "size = \"100 B\"",
            "Value size. The audit requires at least 20 B, end-to-end latency 28 B, and the \
             checksum 32 B.",
        ),
        key(
            "max-size",
            Kind::Size {
                min: 16,
                max: 64 << 20,
            },
            Optional,
            "max-size = \"4 KiB\"",
            "Makes the value size uniformly distributed, from `size` to this.",
        ),
        key(
            "compression-ratio",
            Kind::Ratio,
            Optional,
            "compression-ratio = 0.3",
            "Size of a full batch after compression with the group's codec, as a share of its \
             size before. Default: incompressible.",
        ),
        key(
            "keys",
            Kind::Integer {
                min: 1,
                max: 0xffff_ffff,
            },
            Optional,
            "keys = 1000",
            "Number of distinct keys. By default, records have no key and use the sticky \
             partitioner.",
        ),
        key(
            "hot-key-ratio",
            Kind::Ratio,
            Optional,
            "hot-key-ratio = 0.8",
            "Share of the records that have one and the same of the `keys`.",
        ),
        key(
            "template",
            TEMPLATE,
            Optional,
            "template = '{\"id\":\"{id}\",\"amount\":{int:1..500}}'",
            "Template of the value.",
        ),
        key(
            "template-file",
            PATH,
            Optional,
            "template-file = \"order.json\"",
            "File with the template of the value.",
        ),
        key(
            "file",
            PATH,
            Optional,
            "file = \"orders.jsonl\"",
            "File of records, replayed in a loop.",
        ),
        choice(
            "format",
            &["auto", "lines", "json", "kcat", "base64", "console", "csv"],
            "format = \"base64\"",
            "Format of `file`. `auto` detects all but `base64`, which has one binary value on \
             each line.",
        ),
        key(
            "key",
            TEMPLATE,
            Optional,
            "key = \"customer-{int:1..100}\"",
            "Template of the key.",
        ),
        key(
            "headers",
            Kind::Config { producer: false },
            Optional,
            "headers = { trace = \"{uuid}\" }",
            "Templates of headers.",
        ),
        key(
            "avro",
            Kind::Table(&AVRO),
            Optional,
            "avro = { schema = \"order.avsc\", id = 1 }",
            "Encodes the JSON values as Avro.",
        ),
        key(
            "protobuf",
            Kind::Table(&PROTOBUF),
            Optional,
            "protobuf = { schema = \"order.proto\", id = 1 }",
            "Encodes the JSON values as Protobuf.",
        ),
        key(
            "json-schema",
            Kind::Table(&JSON_SCHEMA),
            Optional,
            "json-schema = { schema = \"order.schema.json\", id = 1 }",
            "Checks the JSON values against a JSON Schema, and adds its ID.",
        ),
        choice(
            "id-header",
            &["on", "off"],
            "id-header = \"off\"",
            "`off` omits the header `chaos-id` from a template or file. Losses and end-to-end \
             latency are then unknown.",
        ),
    ],
    &[
        OneOf {
            keys: &["size", "template", "template-file", "file"],
            required: false,
        },
        OneOf {
            keys: &["keys", "key"],
            required: false,
        },
        OneOf {
            keys: &["avro", "protobuf", "json-schema"],
            required: false,
        },
    ],
);

const fn schema(example: &'static str) -> Key {
    key("schema", PATH, Required, example, "File with the schema.")
}

const fn imports(example: &'static str, about: &'static str) -> Key {
    key("imports", Kind::List(&PATH), Optional, example, about)
}

const ID: Key = key(
    "id",
    Kind::Integer {
        min: 0,
        max: i32::MAX as u64,
    },
    Optional,
    "id = 1",
    "Schema ID.",
);
const REGISTRY: Key = key(
    "registry",
    Kind::Text {
        what: "a URL in quotes",
        pattern: "^https?://",
    },
    Optional,
    "registry = \"http://localhost:8081\"",
    "Registry that has the schema. The variable CHAOS_REGISTRY_USER_INFO may hold `USER:PASSWORD`.",
);
const SUBJECT: Key = key(
    "subject",
    TEXT,
    Optional,
    "subject = \"orders-value\"",
    "Subject in the registry. Default: the first topic, with `-value`.",
);
const REGISTER: Key = choice(
    "register",
    &["never", "if-missing"],
    "register = \"if-missing\"",
    "`if-missing` adds the schema to the subject, where it stays. It requires `--allow-exec`.",
);
const ID_OR_REGISTRY: &[OneOf] = &[OneOf {
    keys: &["id", "registry"],
    required: true,
}];

static AVRO: Table = arguments(
    "`avro`",
    "avro",
    "Avro in Confluent's framing, with a fixed schema ID or one from a schema registry.",
    &[
        schema("schema = \"order.avsc\""),
        imports(
            "imports = [\"address.avsc\"]",
            "Files that define the other types that it names.",
        ),
        ID,
        REGISTRY,
        SUBJECT,
        REGISTER,
    ],
    ID_OR_REGISTRY,
);

static PROTOBUF: Table = arguments(
    "`protobuf`",
    "protobuf",
    "Protobuf in Confluent's framing, with a fixed schema ID or one from a schema registry.",
    &[
        schema("schema = \"order.proto\""),
        key(
            "message",
            TEXT,
            Optional,
            "message = \"shop.Order\"",
            "The message of the records. Default: the first of the file.",
        ),
        imports(
            "imports = [\"lib/money.proto\"]",
            "Imported files that are not found from the schema's path.",
        ),
        ID,
        REGISTRY,
        SUBJECT,
        REGISTER,
    ],
    ID_OR_REGISTRY,
);

static JSON_SCHEMA: Table = arguments(
    "`json-schema`",
    "json-schema",
    "JSON in Confluent's framing, with a fixed schema ID or one from a schema registry.",
    &[
        schema("schema = \"order.schema.json\""),
        imports(
            "imports = [\"lib/money.json\"]",
            "Files of `$ref` that are not found from the schema's path.",
        ),
        ID,
        REGISTRY,
        SUBJECT,
        REGISTER,
    ],
    ID_OR_REGISTRY,
);
