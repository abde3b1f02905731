//! The destination is a real pipe, which takes nothing more once it is full.

use std::io::{PipeReader, Read};

use super::*;

/// More than a pipe holds.
static FILLER: [u8; 1 << 20] = [b'.'; 1 << 20];

pub(in crate::ui) fn piped() -> (Printer, PipeReader) {
    let (reader, writer) = io::pipe().unwrap();
    (Printer::start(Descriptor(writer), None), reader)
}

pub(in crate::ui) fn stalled() -> (Printer, PipeReader) {
    let (printer, reader) = piped();
    printer.print(Kind::Progress, &FILLER);
    (printer, reader)
}

/// Everything that was printed so far, without the filler.
pub(in crate::ui) fn read(printer: &Printer, reader: &mut PipeReader) -> String {
    printer.print(Kind::Message, b"\0");
    let mut text = Vec::new();
    let mut buffer = [0; WRITE_BYTES_MAX];
    while text.last() != Some(&0) {
        let count = reader.read(&mut buffer).unwrap();
        text.extend_from_slice(&buffer[..count]);
    }
    until_written(printer);
    String::from_utf8(text)
        .unwrap()
        .trim_start_matches('.')
        .trim_end_matches('\0')
        .to_owned()
}

pub(in crate::ui) fn until_written(printer: &Printer) {
    printer
        .0
        .changed
        .wait_while(&mut printer.queue(), |queue| queue.written < queue.queued);
}

#[test]
fn a_full_queue_drops_only_progress_and_says_so() {
    let (printer, mut reader) = stalled();
    printer.print(Kind::Progress, &vec![b'.'; QUEUED_BYTES_MAX]);
    printer.print(Kind::Progress, b"one\ntwo\n");
    assert!(!printer.has_kept_text());
    printer.print(Kind::Message, b"warning\n");
    printer.print(Kind::Result, b"summary\n");
    assert!(printer.has_kept_text());
    assert_eq!(
        read(&printer, &mut reader),
        "the output was not read, so it lacks 2 lines of progress here\nwarning\nsummary\n"
    );
    assert!(!printer.has_kept_text() && printer.failure().is_none());
}

#[test]
fn a_result_is_written_although_the_reader_of_the_progress_has_stalled() {
    let (progress, _unread) = stalled();
    let (mut reader, writer) = io::pipe().unwrap();
    let results = Printer::start(Descriptor(writer), Some(progress.clone()));
    results.print(Kind::Result, b"summary\n");
    assert_eq!(read(&results, &mut reader), "summary\n");
    assert!(progress.is_behind());
}

#[test]
fn a_non_blocking_pipe_that_is_full_loses_nothing() {
    let (mut reader, writer) = io::pipe().unwrap();
    rustix::io::ioctl_fionbio(&writer, true).unwrap();
    let printer = Printer::start(Descriptor(writer), None);
    printer.print(Kind::Result, &[b'x'; 1 << 20]);
    assert_eq!(read(&printer, &mut reader).len(), 1 << 20);
}

#[test]
fn only_a_result_that_cannot_be_written_is_a_failure() {
    let printer = Printer::start(
        Descriptor(OpenOptions::new().write(true).open("/dev/full").unwrap()),
        None,
    );
    for (kind, expected) in [
        (Kind::Progress, None),
        (Kind::Message, None),
        (Kind::Result, Some(io::ErrorKind::StorageFull)),
    ] {
        printer.print(kind, b"line\n");
        until_written(&printer);
        assert_eq!(printer.failure().map(|error| error.kind()), expected);
    }
}
