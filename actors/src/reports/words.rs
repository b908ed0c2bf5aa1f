//! Schedules in words, such as "Every Monday at 08:00". They are stored as cron patterns or
//! intervals.

/// In the order of their numbers in a cron pattern.
const DAYS: [&str; 7] =
    ["Sunday", "Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday"];
const UNITS: [(&str, &str); 3] = [("minute", "m"), ("hour", "h"), ("day", "d")];
/// Words that do not change a schedule's meaning.
const FILLERS: [&str; 6] = ["every", "each", "on", "and", "the", "utc"];
/// The last day that every month has.
const MONTH_DAY_MAX: u8 = 28;

/// Converts words to a cron pattern or an interval. Other text is returned unchanged.
pub(super) fn translate(text: &str) -> Result<String, String> {
    if !text.trim_start().starts_with(char::is_alphabetic) {
        return Ok(text.to_owned());
    }
    let lowercase = text.to_lowercase().replace(',', " ");
    let words: Vec<&str> =
        lowercase.split_whitespace().filter(|it| !FILLERS.contains(it)).collect();
    let mut parts = words.splitn(2, |word| *word == "at");
    let translated = match (parts.next(), parts.next()) {
        (Some(days), Some(time @ ([_] | [_, "am" | "pm"]))) => pattern(days, &time.concat()),
        _ => interval(&words),
    };
    translated.ok_or_else(|| {
        let text: String = text.chars().take(60).collect();
        format!(
            "invalid schedule '{text}': use a phrase such as 'Every Monday at 08:00', 'Every day \
             at 18:30', 'Every month on day 1 at 08:00' or 'Every 6 hours'; times are in UTC"
        )
    })
}

fn interval(words: &[&str]) -> Option<String> {
    let (count, unit): (u32, &str) = match *words {
        [unit] => (1, unit),
        [count, unit] => (count.parse().ok()?, unit),
        _ => return None,
    };
    let (_, letter) = UNITS.iter().find(|(name, _)| *name == unit.trim_end_matches('s'))?;
    Some(format!("{count}{letter}"))
}

fn pattern(days: &[&str], time: &str) -> Option<String> {
    let clock = time.strip_suffix("am").or_else(|| time.strip_suffix("pm"));
    let digits = clock.unwrap_or(time);
    let (hour, minute) = digits.split_once(':').unwrap_or((digits, "0"));
    let (hour, minute): (u8, u8) = (hour.parse().ok()?, minute.parse().ok()?);
    let hour = match clock {
        None => hour,
        Some(_) if !(1..=12).contains(&hour) => return None,
        Some(_) => hour % 12 + if time.ends_with("pm") { 12 } else { 0 },
    };
    let days = match *days {
        ["day" | "daily"] => "* * *".to_owned(),
        ["weekday" | "weekdays"] => "* * 1-5".to_owned(),
        ["month", "day", day] => {
            format!(
                "{} * *",
                day.parse().ok().filter(|day: &u8| (1..=MONTH_DAY_MAX).contains(day))?
            )
        }
        [] => return None,
        _ => {
            let number = |word: &&str| {
                let is_named = |day: &&str| day.eq_ignore_ascii_case(word.trim_end_matches('s'));
                DAYS.iter().position(is_named).map(|number| number.to_string())
            };
            format!("* * {}", days.iter().map(number).collect::<Option<Vec<_>>>()?.join(","))
        }
    };
    (hour < 24 && minute < 60).then(|| format!("{minute} {hour} {days}"))
}

/// Describes a stored schedule in words that are also accepted as input. A cron pattern that has
/// no such words is returned unchanged.
#[must_use]
pub fn schedule_in_words(schedule: &str) -> String {
    describe(schedule).unwrap_or_else(|| schedule.to_owned())
}

fn describe(schedule: &str) -> Option<String> {
    let fields: Vec<&str> = schedule.split_whitespace().collect();
    let [minute, hour, month_day, "*", week_days] = fields[..] else {
        let split = |(name, letter): (&'static str, &str)| {
            Some((name, schedule.strip_suffix(letter)?.parse::<u32>().ok()?))
        };
        return Some(match UNITS.into_iter().find_map(split)? {
            (name, 1) => format!("Every {name}"),
            (name, count) => format!("Every {count} {name}s"),
        });
    };
    let days = match (month_day, week_days) {
        ("*", "*") => "day".to_owned(),
        ("*", "1-5") => "weekday".to_owned(),
        ("*", list) => {
            let name = |number: &str| DAYS.get(number.parse::<usize>().ok()? % 7).copied();
            list.split(',').map(name).collect::<Option<Vec<_>>>()?.join(" and ")
        }
        (day, "*") => {
            format!("month on day {}", day.parse().ok().filter(|day: &u8| *day <= MONTH_DAY_MAX)?)
        }
        _ => return None,
    };
    let (hour, minute): (u8, u8) = (hour.parse().ok()?, minute.parse().ok()?);
    Some(format!("Every {days} at {hour:02}:{minute:02} UTC"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_and_stored_schedules_convert_both_ways() {
        for (words, stored) in [
            ("Every Monday at 08:00 UTC", "0 8 * * 1"),
            ("Every Sunday and Thursday at 23:59 UTC", "59 23 * * 0,4"),
            ("Every weekday at 07:30 UTC", "30 7 * * 1-5"),
            ("Every day at 00:00 UTC", "0 0 * * *"),
            ("Every month on day 1 at 08:00 UTC", "0 8 1 * *"),
            ("Every 6 hours", "6h"),
            ("Every day", "1d"),
            ("*/10 * * * *", "*/10 * * * *"),
            ("0 8 31 * *", "0 8 31 * *"),
        ] {
            assert_eq!(translate(words).unwrap(), stored);
            assert_eq!(schedule_in_words(stored), words);
        }
        assert_eq!(translate("fridays at 5 pm").unwrap(), "0 17 * * 5");
        assert_eq!(translate("daily at 12:15am").unwrap(), "15 0 * * *");
    }

    #[test]
    fn unclear_words_are_rejected_with_examples() {
        for text in [
            "Every Monday",
            "at 08:00",
            "Every Funday at 08:00",
            "Every day at 24:00",
            "Every day at 13pm",
            "Every Monday at 08:00 CET",
            "Every Monday at 1 and 2",
            "Every month on day 31 at 08:00",
        ] {
            assert!(translate(text).unwrap_err().contains("'Every day at 18:30'"), "{text}");
        }
    }
}
