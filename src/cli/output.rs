//! Standard output that tolerates a closed pipe, as with `head`, so that a command's effect and exit code do not depend on the reader.

use std::io::{ErrorKind, Result, Stdout, Write};

/// Discards all output after the pipe is closed.
#[derive(Debug)]
pub(super) struct Output<W> {
    inner: W,
    is_closed: bool,
}

impl Output<Stdout> {
    pub(super) fn stdout() -> Self {
        Self::of(std::io::stdout())
    }
}

impl<W: Write> Output<W> {
    fn of(inner: W) -> Self {
        Self { inner, is_closed: false }
    }

    /// Whether a write has found the pipe closed.
    pub(super) fn is_closed(&self) -> bool {
        self.is_closed
    }

    fn ignore_broken_pipe<T>(&mut self, outcome: Result<T>, all: T) -> Result<T> {
        match outcome {
            Err(error) if error.kind() == ErrorKind::BrokenPipe => {
                self.is_closed = true;
                Ok(all)
            }
            outcome => outcome,
        }
    }
}

impl<W: Write> Write for Output<W> {
    fn write(&mut self, bytes: &[u8]) -> Result<usize> {
        if self.is_closed {
            return Ok(bytes.len());
        }
        let outcome = self.inner.write(bytes);
        self.ignore_broken_pipe(outcome, bytes.len())
    }

    fn flush(&mut self) -> Result<()> {
        if self.is_closed {
            return Ok(());
        }
        let outcome = self.inner.flush();
        self.ignore_broken_pipe(outcome, ())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Accepts `left` writes, then fails with `kind`.
    struct Pipe {
        left: usize,
        kind: ErrorKind,
    }

    impl Write for Pipe {
        fn write(&mut self, bytes: &[u8]) -> Result<usize> {
            self.left = self.left.checked_sub(1).ok_or(self.kind)?;
            Ok(bytes.len())
        }

        fn flush(&mut self) -> Result<()> {
            Ok(())
        }
    }

    #[test]
    fn a_closed_pipe_is_ignored_and_a_full_disk_is_an_error() {
        let mut output = Output::of(Pipe { left: 1, kind: ErrorKind::BrokenPipe });
        for _ in 0..3 {
            output.write_all(b"line\n").unwrap();
        }
        assert!(output.is_closed && output.flush().is_ok());
        let mut output = Output::of(Pipe { left: 0, kind: ErrorKind::StorageFull });
        assert_eq!(output.write_all(b"line\n").unwrap_err().kind(), ErrorKind::StorageFull);
    }
}
