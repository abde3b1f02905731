//! Reading, matching and validating manifests.

use super::*;

fn variants(plan_text: &str, changes: &[Change]) -> (Scenario, Vec<Variant>) {
    (
        chaos_plan::read("p.toml", plan_text).unwrap().plan,
        vary::variants("p.toml", plan_text, changes).unwrap(),
    )
}

fn plan_text(steps: &str) -> String {
    format!(
        "name = \"p\"\nseed = 9\n[[topic]]\nname = \"a\"\npartitions = 1\nreplication = \
         1\n[[producers]]\nname = \"g\"\ntopics = [\"a\"]\nrate = \"1/s\"\n{steps}"
    )
}

pub(crate) fn manifest(changes: &[&str], repeats: u32, steps: &str) -> Manifest {
    let changes: Vec<Change> = changes
        .iter()
        .map(|text| Change::Vary((*text).to_owned()))
        .collect();
    let (plan, variants) = variants(&plan_text(steps), &changes);
    Manifest::of(&plan, &changes, repeats, None, &variants)
}

#[test]
fn the_file_reads_back() {
    let folder = tempfile::tempdir().unwrap();
    assert_eq!(Manifest::read(folder.path()).unwrap(), None);
    let manifest = manifest(&["topic.a.partitions=1,2"], 2, "");
    manifest.write(folder.path()).unwrap();
    assert_eq!(
        Manifest::read(folder.path()).unwrap(),
        Some(manifest.clone())
    );
    let folders: Vec<&str> = manifest
        .runs
        .iter()
        .map(|run| run.folder.as_str())
        .collect();
    assert_eq!(
        (folders.len(), folders[0], folders[5]),
        (6, "001-1-control", "006-1-control")
    );
    assert_eq!(manifest.seed, 9, "the plan's");

    let path = folder.path().join(MANIFEST);
    fs::write(
        &path,
        fs::read_to_string(&path)
            .unwrap()
            .replace("\"format\": 1", "\"format\": 2"),
    )
    .unwrap();
    assert!(matches!(
        Manifest::read(folder.path()),
        Err(CompareError::Format { found: 2, .. })
    ));
    // A future format may have different fields.
    fs::write(&path, "{\"format\": 3, \"cell\": []}").unwrap();
    assert!(matches!(
        Manifest::read(folder.path()),
        Err(CompareError::Format { found: 3, .. })
    ));
    fs::write(&path, "{}").unwrap();
    assert!(matches!(
        Manifest::read(folder.path()),
        Err(CompareError::Manifest { .. })
    ));
}

#[test]
fn a_stored_comparison_that_varied_a_secret_still_resumes() {
    let text = plan_text("");
    let changes = [Change::Vary(
        "cluster.config.plugin.token=one,two".to_owned(),
    )];
    assert!(vary::variants("p.toml", &text, &changes).is_err());
    let plan = chaos_plan::read("p.toml", &text).unwrap().plan;
    let variants = vary::stored_variants("p.toml", &text, &changes).unwrap();
    let stored = Manifest::of(&plan, &changes, 1, None, &variants);
    assert_eq!(stored.variants(Path::new("stored")).unwrap().len(), 2);
}

#[test]
fn a_released_comparison_that_varied_another_spelling_of_a_property_still_resumes() {
    let text = |more: &str| {
        plan_text(&format!(
            "[cluster.config]\nKAFKA_NUM_IO_THREADS = 3\n{more}"
        ))
    };
    let changes = [Change::Vary("cluster.config.num.io.threads=4,5".to_owned())];
    let (plan, current) = variants(&text(""), &changes);
    assert!(
        current
            .iter()
            .all(|variant| !variant.checked.plan.source.text.contains("KAFKA_"))
    );
    let mut stored = Manifest::of(&plan, &changes, 1, None, &current);
    assert_eq!(
        stored.variants(Path::new("stored")).unwrap()[0]
            .checked
            .plan
            .source
            .text,
        current[0].checked.plan.source.text
    );

    // The release appended the property and kept the variable.
    let released = [4, 5].map(|threads| text(&format!("\"num.io.threads\" = {threads}\n")));
    for (variant, text) in stored.variants.iter_mut().zip(&released) {
        variant.plan_sha256 = chaos_plan::read("p.toml", text).unwrap().plan.source.sha256;
    }
    for resumed in [
        stored.variants(Path::new("stored")).unwrap(),
        stored.variants_for_resume(&plan, &changes, current),
    ] {
        let plans: Vec<&Scenario> = resumed
            .iter()
            .map(|variant| &variant.checked.plan)
            .collect();
        assert_eq!(
            [&plans[0].source.text, &plans[1].source.text],
            [&released[0], &released[1]]
        );
        assert_eq!(
            [
                &plans[0].cluster.config["num.io.threads"],
                &plans[1].cluster.config["num.io.threads"]
            ],
            ["4", "5"]
        );
    }
    stored.variants[1].plan_sha256 = "0".repeat(64);
    assert!(matches!(
        stored.variants(Path::new("stored")),
        Err(CompareError::VariedDifferently { .. })
    ));
}

#[test]
fn a_damaged_manifest_is_reported() {
    let folder = tempfile::tempdir().unwrap();
    let valid = manifest(&["topic.a.partitions=1,2"], 2, "");
    let path = folder.path().join(MANIFEST);
    valid.write(folder.path()).unwrap();
    let text = fs::read_to_string(&path).unwrap();
    let message = |text: &str| {
        fs::write(&path, text).unwrap();
        let read = Manifest::read(folder.path()).map(Option::unwrap);
        read.and_then(|manifest| manifest.variants(folder.path()).map(drop))
            .unwrap_err()
            .to_string()
    };
    for (damaged, expected) in [
        (
            text[..text.len() / 2].to_owned(),
            "is not a valid comparison manifest: EOF",
        ),
        (
            text.replace("001-1-control", "../out"),
            "is damaged: the directory of run 1, `../out`, is not a plain file name",
        ),
        (
            text.replace("rate = \\\"1/s", "rate = \\\"2/s"),
            "is damaged: the text of its plan was changed",
        ),
        (
            text.replace("\"repeats\": 2", "\"repeats\": 3"),
            "would schedule different runs",
        ),
    ] {
        let message = message(&damaged);
        assert!(message.contains(expected), "{expected} is not in {message}");
    }
    assert!(
        matches!(Manifest::read(folder.path()), Ok(Some(_))),
        "the last one only counts otherwise"
    );
}

#[test]
fn only_the_same_comparison_is_resumed() {
    let stored = manifest(&["topic.a.partitions=1,2"], 2, "");
    assert_eq!(
        manifest(&["topic.a.partitions=1,2"], 2, "").differs(&stored),
        None
    );
    let rows = [
        (
            manifest(&["topic.a.partitions=1,3"], 2, ""),
            "the varied settings: --vary 'topic.a.partitions=1,2'",
        ),
        (manifest(&["topic.a.partitions=1,2"], 3, ""), "--repeat 2"),
        (
            manifest(&["topic.a.partitions=1,2"], 2, "# other"),
            "the text of the plan (p.toml)",
        ),
        (
            Manifest {
                seed: 1,
                ..stored.clone()
            },
            "--seed 9",
        ),
        (
            Manifest {
                one_cluster: false,
                ..stored.clone()
            },
            "the runs scheduled by version",
        ),
    ];
    for (other, expected) in rows {
        let message = other.differs(&stored).unwrap();
        assert!(message.starts_with(expected), "{message}");
    }
}

#[test]
fn a_cluster_is_shared_only_if_it_is_identical_and_reusable() {
    let joins = "[[step]]\nat = \"0s\"\nadd-broker = {}\n";
    let rows = [
        ("topic.a.partitions=1,2", "", true),
        ("cluster.nodes=1,3", "", false),
        ("topic.a.partitions=1,2", joins, false),
    ];
    for (change, steps, expected) in rows {
        assert_eq!(
            manifest(&[change], 1, steps).one_cluster,
            expected,
            "{change} {steps}"
        );
    }
}

#[test]
fn a_folder_name_has_the_run_number_and_variant() {
    let rows = [
        (1, "2s", true, "001-2s-control"),
        (12, "2s, 3", false, "012-2s-3"),
        (7, "[[1, 2]]", false, "007-1-2"),
        (1234, "", false, "1234"),
        (2, "äö/../x", false, "002-..-x"),
    ];
    for (number, variant, is_control, expected) in rows {
        assert_eq!(folder_name(number, variant, is_control), expected);
    }
}
