//! The parser of every option that takes a count.

use chaos_model::units;

pub(super) fn between<T>(min: T, max: T) -> impl Fn(&str) -> Result<T, String> + Clone
where
    T: Into<u64> + TryFrom<u64>,
{
    let min = min.into();
    let max = max.into();
    move |text| {
        let count = units::count(text).ok_or("write a whole number, such as 500, 50k or 1.5M")?;
        match T::try_from(count) {
            Ok(value) if (min..=max).contains(&count) => Ok(value),
            _ => Err(format!("{count} is not in {min}..={max}")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_count_is_exact_or_rejected() {
        let parse = between(1, 5_000_000u32);
        assert_eq!(
            ["7", "+7", "50k", "50K", "1M", "4.1M", "1.001k"].map(&parse),
            [7, 7, 50_000, 50_000, 1_000_000, 4_100_000, 1_001].map(Ok)
        );
        for text in [
            "",
            "k",
            "+k",
            ".k",
            "1m",
            "1.5",
            "1.000",
            "1.0001k",
            "1,5k",
            "-1k",
            "1kk",
            "1e3",
            "99999999999999999M",
        ] {
            assert!(
                parse(text).unwrap_err().starts_with("write a whole number"),
                "{text}"
            );
        }
        assert_eq!(
            ["0k", "6M", "9000M"].map(|text| parse(text).unwrap_err()),
            ["0", "6000000", "9000000000"].map(|count| format!("{count} is not in 1..=5000000"))
        );
    }

    #[test]
    fn every_count_option_uses_it() {
        let mut commands = vec![crate::cli::command_line()];
        while let Some(command) = commands.pop() {
            commands.extend(command.get_subcommands().cloned());
            let numbers = command.get_arguments().filter(|option| {
                option
                    .get_value_names()
                    .is_some_and(|names| names[0] == "N")
            });
            for name in numbers
                .filter_map(clap::Arg::get_long)
                .filter(|name| !["seed", "partition"].contains(name))
            {
                let error = command
                    .clone()
                    .try_get_matches_from(["chaos", &format!("--{name}=many")])
                    .unwrap_err();
                assert!(error.to_string().contains("50k"), "{error}");
            }
        }
    }
}
