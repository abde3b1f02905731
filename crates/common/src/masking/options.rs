//! Secrets in the options of a command: after `--password`, or after a letter such as `-p` if the
//! program takes a password there.

use std::ops::Range;
use std::sync::LazyLock;

use super::names::{self, Kind};
use super::pattern::Pattern;
use super::values::{QUOTES, literal};
use super::words;

/// What an option takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Argument {
    /// A password, in the same word or in the next.
    Password,
    /// A password in the same word. Without one, the program asks for it.
    AttachedPassword,
    /// A user, this character, and a password.
    Login(char),
}

struct Tool {
    /// Separated by spaces.
    programs: &'static str,
    options: &'static [&'static str],
    argument: Argument,
}

/// `login` is the subcommand of docker, podman, helm, oc, az and others.
const TOOLS: [Tool; 9] = [
    Tool {
        programs: "mysql mysqladmin mysqlcheck mysqldump mysqlimport mysqlsh mariadb \
                   mariadb-admin mariadb-dump 7z 7za",
        options: &["-p"],
        argument: Argument::AttachedPassword,
    },
    Tool {
        programs: "sshpass login mongo mongosh mongodump mongoexport mongoimport mongorestore \
                   cqlsh cypher-shell rabbitmqadmin beeline couchbase-cli",
        options: &["-p"],
        argument: Argument::Password,
    },
    Tool {
        programs: "sqlcmd bcp mosquitto_pub mosquitto_sub ipmitool zip unzip",
        options: &["-P"],
        argument: Argument::Password,
    },
    Tool {
        programs: "redis-cli redis-benchmark valkey-cli keydb-cli",
        options: &["-a"],
        argument: Argument::Password,
    },
    Tool {
        programs: "ldapadd ldapdelete ldapmodify ldappasswd ldapsearch ldapwhoami",
        options: &["-w"],
        argument: Argument::Password,
    },
    Tool {
        programs: "openssl",
        options: &["-k", "-K", "-passin", "-passout"],
        argument: Argument::Password,
    },
    Tool {
        programs: "curl",
        options: &["-U", "-E", "--cert"],
        argument: Argument::Login(':'),
    },
    Tool {
        programs: "http https",
        options: &["-a"],
        argument: Argument::Login(':'),
    },
    Tool {
        programs: "smbclient rpcclient",
        options: &["-U"],
        argument: Argument::Login('%'),
    },
];

/// Any program can take `USER:PASSWORD` in these, as curl does.
const LOGIN_OPTIONS: [&str; 3] = ["-u", "--user", "--proxy-user"];

/// An option with the character before it, or a program with the character after it.
static OPTION_OR_PROGRAM: LazyLock<Pattern> = LazyLock::new(|| {
    let programs = Vec::from_iter(TOOLS.iter().flat_map(|tool| tool.programs.split(' '))).join("|");
    Pattern::from_string(format!(
        r#"(?: ^ | [\s"'\[,] ) --? [A-Za-z] [\w.-]* | \b (?: {programs} ) (?: $ | [\s"',] )"#
    ))
});

/// What separates two arguments in a shell command or in a printed list.
static GAP: Pattern = Pattern::new(r#"^ (?: ["'] , \s* | ["']? ,? (?: \s+ | $ ) ) (?: \\ $ )?"#);

static WORD_END: Pattern = Pattern::new(r#"[\s"'] | [,\]] (?: \s | $ )"#);
static LIST_MARKER: Pattern = Pattern::new(r"^ \s* (?: - \s+ )?");

/// Other programs take a path or a port mapping after the same letters.
static NOT_A_PASSWORD: Pattern =
    Pattern::new(r#"^ ["']? (?: - | \] | \.{0,2} / [a-z]+ / | [\d.]+ : \d+ (?: $ | [\s"':] ) )"#);

#[derive(Clone, Debug, Default)]
pub(super) struct Options {
    /// The tools that the current command has named, as indexes of [`TOOLS`].
    tools: Vec<usize>,
    /// What the option at the end of the last line or word takes.
    pending: Option<Argument>,
    /// The last line ended with a backslash.
    is_continued: bool,
}

impl Options {
    pub(super) fn scan(&mut self, line: &str, found: &mut Vec<Range<usize>>) {
        // A list of arguments can have one on each line.
        if !self.is_continued && !line.starts_with([' ', '\t', '-']) {
            self.tools.clear();
        }
        self.is_continued = line.ends_with('\\');
        let mut at = 0;
        if let Some(argument) = self.pending.take()
            && let Some(value) = LIST_MARKER.strip_from(line)
        {
            at = read_argument(line, line.len() - value.len(), argument, found);
        }
        self.scan_from(line, at, found);
    }

    /// Reads one argument of a command whose arguments are known separately.
    pub(super) fn scan_argument(&mut self, word: &str, found: &mut Vec<Range<usize>>) {
        match self.pending.take() {
            Some(argument) if !NOT_A_PASSWORD.is_in_head(word) => {
                found.extend(password(word, 0..word.len(), argument));
            }
            _ => self.scan_from(word, 0, found),
        }
    }

    fn scan_from(&mut self, line: &str, mut at: usize, found: &mut Vec<Range<usize>>) {
        while let Some(word) = OPTION_OR_PROGRAM.find(line, at) {
            let text = line[word.clone()].trim_matches(|character: char| {
                character.is_whitespace() || "\"'[,".contains(character)
            });
            if !text.starts_with('-') {
                self.add_tool(text);
                // The character after a program can be the one before an option.
                at = word.end - 1;
                continue;
            }
            at = word.end;
            let Some((argument, option_bytes)) = self.argument_of(text) else {
                continue;
            };
            let option_end = word.end - text.len() + option_bytes;
            let rest = &line[option_end..];
            match GAP.strip_from(rest) {
                // A usage text has the description in another column.
                Some(_) if rest.starts_with("   ") => {}
                Some(_) if argument == Argument::AttachedPassword => {}
                Some("") => self.pending = Some(argument),
                Some(value) => at = read_argument(line, line.len() - value.len(), argument, found),
                None if rest.starts_with('=') => {
                    at = at.max(read_argument(line, option_end + 1, argument, found));
                }
                None if option_bytes == 2 => {
                    at = at.max(read_argument(line, option_end, argument, found));
                }
                None => {}
            }
            // In `sshpass -p PASSWORD ssh -p 22`, the second option is of another program.
            self.tools
                .retain(|tool| !TOOLS[*tool].options.contains(&&text[..option_bytes]));
        }
    }

    fn add_tool(&mut self, program: &str) {
        if let Some(tool) = TOOLS
            .iter()
            .position(|tool| tool.programs.split(' ').any(|name| name == program))
            && !self.tools.contains(&tool)
        {
            self.tools.push(tool);
        }
    }

    /// What the option at the start of a word takes, and the length of that option. `None` unless
    /// it is a secret.
    fn argument_of(&self, word: &str) -> Option<(Argument, usize)> {
        if names::kind_of(word).is_some_and(|kind| kind != Kind::Line)
            && !word.starts_with("--no-")
            && !word.starts_with("--ask-")
        {
            return Some((Argument::Password, word.len()));
        }
        let is_option =
            |option: &str| word == option || (option.len() == 2 && word.starts_with(option));
        // The last program is the likeliest to have the option.
        for tool in self.tools.iter().rev().map(|tool| &TOOLS[*tool]) {
            if let Some(option) = tool.options.iter().find(|option| is_option(option)) {
                return Some((tool.argument, option.len()));
            }
        }
        LOGIN_OPTIONS
            .iter()
            .find(|option| is_option(option))
            .map(|option| (Argument::Login(':'), option.len()))
    }
}

/// Reads the argument at this offset, and returns the offset from which to continue.
fn read_argument(
    line: &str,
    start: usize,
    argument: Argument,
    found: &mut Vec<Range<usize>>,
) -> usize {
    let value = &line[start..];
    // An escaped literal is found once its escapes are removed.
    if NOT_A_PASSWORD.is_in_head(value) || value.starts_with('\\') {
        return start;
    }
    let content = match literal(value) {
        Some(literal) => start + literal.content.start..start + literal.content.end,
        None => {
            start
                ..WORD_END
                    .find(line, start)
                    .map_or(line.len(), |end| end.start)
        }
    };
    // Errors and usage texts mention options too.
    let is_mention = argument != Argument::AttachedPassword
        && !value.starts_with(QUOTES)
        && words::is_usage(&line[content.clone()]);
    if !is_mention {
        found.extend(password(line, content.clone(), argument));
    }
    content.end
}

/// The password in this argument of a text.
fn password(text: &str, range: Range<usize>, argument: Argument) -> Option<Range<usize>> {
    let Argument::Login(separator) = argument else {
        return Some(range);
    };
    let (user, password) = text[range.clone()].split_once(separator)?;
    // Docker takes the IDs of a user and a group, and other programs take a URL.
    let is_other = user.bytes().all(|byte| byte.is_ascii_digit()) || password.starts_with("//");
    (!is_other).then(|| range.end - password.len()..range.end)
}
