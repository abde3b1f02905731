//! The options of `chaos run` and `chaos report` that select how a run is printed.

use chaos_report::summary::View;

#[derive(Clone, Copy, Debug, Default, clap::Args)]
pub(super) struct ViewArgs {
    /// Print all tables after the summary
    #[arg(long, conflicts_with_all = ["json", "markdown"])]
    details: bool,
    /// Print the summary as Markdown, for pull requests and CI summaries
    #[arg(long, conflicts_with = "json")]
    markdown: bool,
}

impl ViewArgs {
    pub(super) fn view(self) -> View {
        match (self.details, self.markdown) {
            (true, _) => View::Details,
            (_, true) => View::Markdown,
            _ => View::Screen,
        }
    }
}
