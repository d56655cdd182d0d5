//! The order of Debian versions (deb-version(7)). An audit makes too many comparisons to run dpkg for each.

use std::cmp::Ordering;

pub fn compare(a: &str, b: &str) -> Ordering {
    let pairs = parts(a).into_iter().zip(parts(b));
    let mut orders = pairs.map(|(a, b)| compare_part(a, b));
    orders
        .find(|order| order.is_ne())
        .unwrap_or(Ordering::Equal)
}

/// The epoch, the upstream version and the revision.
fn parts(version: &str) -> [&str; 3] {
    let (epoch, rest) = version.split_once(':').unwrap_or(("", version));
    let (upstream, revision) = rest.rsplit_once('-').unwrap_or((rest, ""));
    [epoch, upstream, revision]
}

fn compare_part<'a>(mut a: &'a str, mut b: &'a str) -> Ordering {
    let mut order = Ordering::Equal;
    while order.is_eq() && !(a.is_empty() && b.is_empty()) {
        let [text_a, text_b] = [&mut a, &mut b].map(|rest| weights(take(rest, false)));
        let [number_a, number_b] = [&mut a, &mut b].map(|rest| {
            let digits = take(rest, true).trim_start_matches('0');
            (digits.len(), digits)
        });
        order = text_a.cmp(text_b).then(number_a.cmp(&number_b));
    }
    order
}

/// Removes the leading digits, or the leading other characters.
fn take<'a>(rest: &mut &'a str, digits: bool) -> &'a str {
    let end = rest.find(|c: char| c.is_ascii_digit() != digits);
    let (run, tail) = rest.split_at(end.unwrap_or(rest.len()));
    *rest = tail;
    run
}

/// A tilde sorts before the end, and letters before other characters.
fn weights(text: &str) -> impl Iterator<Item = i32> {
    let weight = |byte: u8| match byte {
        b'~' => -1,
        _ if byte.is_ascii_alphabetic() => i32::from(byte),
        _ => i32::from(byte) + 256,
    };
    text.bytes().map(weight).chain([0])
}

#[cfg(test)]
mod tests {
    use hive_system::Program;

    use super::*;

    #[test]
    fn the_order_is_that_of_dpkg() {
        let mut versions = Vec::new();
        for epoch in ["", "0:", "1:", "10:"] {
            for upstream in
                "1 01 1.0 1~rc1 1~~ 1a 1+dfsg 1.10 1.9 1-2 99999999999999999999".split(' ')
            {
                for revision in ["", "-0", "-1", "-1+deb13u1", "-1~deb13u1", "-1+b1"] {
                    versions.push(format!("{epoch}{upstream}{revision}"));
                }
            }
        }
        versions.sort_by(|a, b| compare(a, b));
        let check = |pair: &[String]| {
            let is_equal = compare(&pair[0], &pair[1]).is_eq();
            let relation = if is_equal { "eq" } else { "lt" };
            format!(
                "dpkg --compare-versions {} {relation} {}\n",
                pair[0], pair[1]
            )
        };
        let script = String::from_iter(versions.windows(2).map(check));
        let dpkg = Program::new("sh").arg("-ex").stdin(script);
        dpkg.output().unwrap();
    }
}
