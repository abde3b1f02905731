use maud::html;

use super::*;
use crate::text::table::Table;
use chaos_analysis::problems::Kind;

fn document(head: Head, blocks: Vec<Block>) -> Document {
    Document {
        head,
        sections: vec![Section::new("overview", "Overview", blocks)],
        width: 100,
    }
}

fn body(document: &Document) -> String {
    document.html().split_once("<body>").unwrap().1.to_owned()
}

fn problem(effect: &str) -> ProblemBlock {
    ProblemBlock::new(Problem::new(Kind::Lost, Vec::new(), effect.to_owned()))
}

#[test]
fn every_format_has_every_block_and_keeps_text_as_text() {
    let titled = |title, cell: &str| {
        let mut table = Table::new(&["<name"]);
        table.row([cell.to_owned()]);
        Titled {
            notes: vec![format!("about the {cell}")],
            ..Titled::new(title, table)
        }
    };
    let paragraph = Block::paragraph(Emphasis::Plain, "<b>paragraph");
    let blocks = vec![
        Block::Headed("heading".to_owned(), vec![problem("effect").into()]),
        Block::Group(vec![paragraph, Block::Command("command".to_owned())]),
        Block::List(Emphasis::Warning, vec!["item".to_owned()]),
        Block::Rows(vec![LabelledRow::new("label", "row".to_owned())]),
        Block::Table(titled("visible caption", "first cell"), None),
        Block::UntitledTable(titled("hidden caption", "second cell"), None),
        Block::Path("Report", "folder/file".into()),
        Block::Figure(html! { "drawing" }),
        Block::headed_list("above nothing", Vec::new()),
    ];
    let head = Head {
        verdict: Some(Verdict::Fail),
        statement: Some(Statement::Answer("the answer".to_owned())),
        qualifier: Some("the qualifier".to_owned()),
        about: vec!["versions".to_owned()],
        ..Head::new(Name::Plan("my-plan".to_owned()))
    };
    let document = document(head, blocks);
    let [text, markdown, page] = [document.text(false), document.markdown(), body(&document)];
    for written in [&text, &markdown, &page] {
        for word in [
            "my-plan",
            "FAIL",
            "the answer",
            "the qualifier",
            "versions",
            "heading",
            "Effect",
            "paragraph",
            "command",
            "item",
            "label",
            "visible caption",
            "about the first cell",
            "about the second cell",
        ] {
            assert!(written.contains(word), "{word} is not in {written}");
        }
        assert!(!written.contains("above nothing"), "{written}");
        assert_eq!(written.contains("drawing"), *written == page);
        assert_eq!(written.contains("hidden caption"), *written == page);
        assert_eq!(written.contains("folder/file"), *written == text);
    }
    assert!(markdown.contains(r"\<b\>paragraph") && page.contains("&lt;b&gt;paragraph"));
}

#[test]
fn only_the_problem_that_the_first_line_states_has_no_heading() {
    let head = Head {
        verdict: Some(Verdict::Pass),
        statement: Some(Statement::Worst("it stalled".to_owned())),
        ..Head::new(Name::Kind("Scorecard"))
    };
    let stated = ProblemBlock {
        is_stated: true,
        ..problem("it stalled")
    };
    let document = document(head, vec![stated.into(), problem("it stalled").into()]);
    assert_eq!(document.text(false), "PASS, but it stalled\n\nIt stalled\n");
    assert_eq!(
        document.markdown(),
        "## Scorecard: PASS, but it stalled\n\n### It stalled\n"
    );
    assert_eq!(body(&document).matches("<h3>It stalled").count(), 1);
}

#[test]
fn a_page_stresses_the_figure_of_a_row_and_no_other_number() {
    let rate = Phrase::figure("1,200".to_owned()).preceded_by("at least ") + " records/s";
    let rows = vec![
        LabelledRow::new("Cluster", rate),
        LabelledRow::new("Rule", "3rd-rule fired".to_owned()),
    ];
    let document = document(
        Head::new(Name::Plan("p".to_owned())),
        vec![Block::Rows(rows)],
    );
    assert_eq!(
        document.text(false),
        "p\nCluster     at least 1,200 records/s\nRule        3rd-rule fired\n"
    );
    let page = body(&document);
    assert!(
        page.contains("<dd>at least <strong>1,200</strong> records/s</dd>")
            && page.contains("<dd>3rd-rule fired</dd>"),
        "{page}"
    );
}
