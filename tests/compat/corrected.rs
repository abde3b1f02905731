// `scripts/compat` puts this before the modules of a release's `tests/it`. A failed assertion ends its test, unless `corrected.txt` lists it.

fn failed(file: &str, line: u32, message: &str) {
    let place = format!("{}:{line}", file.split_once("tests/").map_or(file, |(_, path)| path));
    let list = std::fs::read_to_string(std::env::var("CHAOS_CORRECTED").unwrap()).unwrap();
    let parts =
        Vec::from_iter(list.lines().filter_map(|entry| entry.strip_prefix(&place)).filter(|rest| !rest.starts_with(char::is_numeric)));
    let is_corrected = !parts.is_empty() && message.lines().all(|line| parts.iter().any(|part| line.contains(part.trim_start())));
    match std::env::var_os("CHAOS_COMPAT_FAILURES") {
        Some(path) if !is_corrected => {
            let mut file = std::fs::File::options().create(true).append(true).open(path).unwrap();
            std::io::Write::write_all(&mut file, format!("{place} {}\n", message.replace('\n', " ")).as_bytes()).unwrap();
        }
        _ => std::assert!(is_corrected, "{place}: {message}"),
    }
}

macro_rules! assert {
    ($holds:expr $(,)?) => { assert!($holds, "{}", stringify!($holds)) };
    ($holds:expr, $($message:tt)+) => { if !$holds { crate::failed(file!(), line!(), &format!($($message)+)) } };
}

macro_rules! assert_eq {
    ($left:expr, $right:expr $(,)?) => { assert_eq!($left, $right, "") };
    ($left:expr, $right:expr, $($message:tt)+) => {
        match (&$left, &$right) {
            (left, right) => assert!(*left == *right, "{}: {left:?} is not {right:?}", format!($($message)+)),
        }
    };
}
