//! Polls one broker over a persistent connection, for its metadata and for whether it serves the partitions that it should lead.
//!
//! Each broker has its own task, so an unresponsive one does not delay the others. An overdue request is kept open for a long time, because
//! each new connection to a paused broker would take a slot in the accept queue that clients also wait in. It is retried at once only when
//! a step completes, because TCP is slow to notice that a network partition has healed.

use std::collections::VecDeque;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::timeout;

use super::board::Board;
use crate::clock::Moment;
use crate::ids::{BrokerId, HostPort};
use crate::kafka::admin::{AdminError, Caller, End, Identity, MetadataAnswer, Traffic};

/// A broker counts as silent after this time without a response.
const SILENT_AFTER: Duration = Duration::from_secs(1);
/// The timeout after which a request and its connection are abandoned.
const GIVE_UP_AFTER: Duration = Duration::from_secs(30);
/// The backoff after a failed poll.
const AFTER_FAILURE: Duration = Duration::from_millis(50);
/// The number of cached responses: one for each controller ID that a broker may report, in a cluster of ordinary size.
const SAID_MAX: usize = 8;

/// Why a poll returned no result.
enum Failed {
    /// The broker did not respond.
    Silent(AdminError),
    /// A step completed while a response was overdue.
    Overtaken,
}

/// Polls a broker forever.
pub(super) async fn watch(board: Arc<Board>, node: BrokerId, listener: HostPort, client: Identity, traffic: Traffic) {
    let mut caller = Caller::new(listener, client, GIVE_UP_AFTER, board.clock.clone(), traffic);
    let mut last_word = LastWord::default();
    loop {
        let began = board.clock.now();
        let look = Look { board: &board, node, began };
        match look.at(&mut caller, &mut last_word).await {
            Ok(()) => board.pause(began, Duration::ZERO).await,
            Err(Failed::Silent(error)) => {
                board.broker_silent(node, error.to_string(), began, false);
                board.pause(began, AFTER_FAILURE).await;
            }
            Err(Failed::Overtaken) => {}
        }
    }
}

/// Raw responses that are equivalent to the broker's latest one. There are several because a broker reports a random controller ID.
#[derive(Default)]
struct LastWord(VecDeque<MetadataAnswer>);

impl LastWord {
    fn holds(&self, answer: &MetadataAnswer) -> bool {
        self.0.iter().any(|said| said.is_same(answer))
    }

    fn add(&mut self, answer: MetadataAnswer, is_news: bool) {
        if is_news {
            self.0.clear();
        }
        if self.0.len() == SAID_MAX {
            self.0.pop_front();
        }
        self.0.push_back(answer);
    }
}

struct Look<'a> {
    board: &'a Board,
    node: BrokerId,
    began: Moment,
}

impl Look<'_> {
    /// # Errors
    /// If the broker does not respond.
    async fn at(&self, caller: &mut Caller, last_word: &mut LastWord) -> Result<(), Failed> {
        self.patiently(caller.connect()).await?;
        let asked_at = self.board.clock.now();
        let answer = self.patiently(caller.metadata(&self.board.watched().list)).await?;
        if !(last_word.holds(&answer) && self.board.broker_repeated(self.node, asked_at)) {
            let view = answer.read().map_err(Failed::Silent)?;
            let is_news = self.board.broker_showed(self.node, view, asked_at);
            last_word.add(answer, is_news);
        }

        let asked = self.board.open_questions(self.node);
        if asked.is_empty() {
            return Ok(());
        }
        let in_epochs: Vec<_> = asked.iter().map(|(partition, lead)| (partition.clone(), Some(lead.epoch))).collect();
        let asked_at = self.board.clock.now();
        match self.patiently(caller.ends(End::HighWatermark, &in_epochs)).await {
            Ok(answers) => self.board.broker_served(self.node, &asked, &answers, asked_at),
            // A failed ListOffsets request does not make the broker silent. The next poll shows whether it is reachable.
            Err(Failed::Silent(error)) => tracing::debug!(node = %self.node, %error, "the ListOffsets probe failed"),
            Err(Failed::Overtaken) => return Err(Failed::Overtaken),
        }
        Ok(())
    }

    /// Waits for a response, and reports the broker as silent if it is overdue.
    async fn patiently<T>(&self, question: impl Future<Output = Result<T, AdminError>>) -> Result<T, Failed> {
        let mut question = pin!(question);
        if let Ok(answer) = timeout(SILENT_AFTER, &mut question).await {
            return answer.map_err(Failed::Silent);
        }
        let mended = self.board.mended.notified();
        let why = format!("timed out after {} s", SILENT_AFTER.as_secs());
        self.board.broker_silent(self.node, why, self.began, true);
        tokio::select! {
            answer = question => answer.map_err(Failed::Silent),
            () = mended => Err(Failed::Overtaken),
        }
    }
}
