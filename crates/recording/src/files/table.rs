//! The writer of every CSV file. A spreadsheet would run a cell that begins like a formula, and
//! many cells hold text from plans, programs and brokers, so such a cell gets a leading `'`.

use std::borrow::Cow;
use std::io::{self, Write};

#[derive(Debug)]
pub struct TableWriter<W: Write>(csv::Writer<W>);

impl<W: Write> TableWriter<W> {
    pub fn new(output: W) -> Self {
        Self(csv::Writer::from_writer(output))
    }

    pub fn write_record<C: AsRef<[u8]>>(
        &mut self,
        cells: impl IntoIterator<Item = C>,
    ) -> csv::Result<()> {
        for cell in cells {
            self.0.write_field(as_text(cell.as_ref()))?;
        }
        self.0.write_record(None::<&[u8]>)
    }

    pub(crate) fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }

    pub fn into_inner(self) -> io::Result<W> {
        self.0.into_inner().map_err(csv::IntoInnerError::into_error)
    }
}

fn as_text(cell: &[u8]) -> Cow<'_, [u8]> {
    let is_formula = match cell.trim_ascii_start() {
        // A negative number, or a dash.
        [b'-', rest @ ..] => !rest
            .iter()
            .all(|byte| byte.is_ascii_digit() || *byte == b'.'),
        [b'=' | b'+' | b'@', ..] => true,
        _ => false,
    };
    if is_formula {
        Cow::Owned([b"'", cell].concat())
    } else {
        Cow::Borrowed(cell)
    }
}

#[test]
fn a_formula_stays_text_and_a_negative_number_stays_a_number() {
    let mut table = TableWriter::new(Vec::new());
    let cells = [
        "=1+1",
        "+A1",
        "-2+3",
        "\t@SUM(A1)",
        "-1",
        "-0.25",
        "a=b",
        "",
        "=A1,B1",
    ];
    table.write_record(cells).unwrap();
    assert_eq!(
        String::from_utf8(table.into_inner().unwrap()).unwrap(),
        "'=1+1,'+A1,'-2+3,'\t@SUM(A1),-1,-0.25,a=b,,\"'=A1,B1\"\n"
    );
}
