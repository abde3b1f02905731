//! The documents' commands that need no cluster. `tests/live` runs the others.

mod examples;

use self::examples::{Rule, rule_of};

#[test]
fn commands_in_documents_work() {
    let makefile = include_str!("../../Makefile");
    let ran = examples::for_each(|example, folder| {
        match example.rule() {
            Rule::Cheap => drop(example.run(folder)),
            Rule::MakeTarget(target) => assert!(makefile.contains(&format!("\n{target}:")), "{}: no such target", example.command),
            Rule::Brokers | Rule::Trace | Rule::Skip => return false,
            Rule::None => panic!("{}: no rule says whether to run it", example.command),
        }
        true
    });
    assert!(ran > 0, "no commands found: the search is broken");
}

#[test]
fn console_blocks_are_found() {
    let text = "$ no\n```console\n$ chaos plan list\noutput\n$ make \\\n  demo\n```\n$ no\n```sh\n$ no\n```\n";
    let found: Vec<_> = examples::parse(text).into_iter().map(|example| [example.command, example.output]).collect();
    assert_eq!(found, [["chaos plan list", "output\n"], ["make demo", ""]]);
    assert_eq!(rule_of("make demo"), Rule::MakeTarget("demo"));
    assert_eq!(rule_of("chaos run --help"), Rule::Cheap);
    assert_eq!(rule_of("chaos run x.toml"), Rule::Brokers);
    assert_eq!(rule_of("chaos run --dry-run x.toml"), Rule::Cheap);
    assert_eq!(rule_of("chaos trace --bootstrap x:1"), Rule::Trace);
    assert_eq!(rule_of("chaos compare x.toml --vary seed=1,2"), Rule::Brokers);
    assert_eq!(rule_of("chaos compare x.toml --vary seed=1,2 --dry-run"), Rule::Cheap);
    assert_eq!(rule_of("rm -r x"), Rule::None);
}
