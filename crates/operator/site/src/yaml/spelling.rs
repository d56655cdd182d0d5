//! Finds the word that a person meant.

/// Other tools' words for a key, where the spelling would suggest a wrong key or none.
const SYNONYMS: [(&str, &str); 8] = [
    ("arch", "architecture"),
    ("platform", "architecture"),
    ("addresses", "ips"),
    ("prefix", "netmask"),
    ("gw", "gateway"),
    ("router", "gateway"),
    ("dns", "nameservers"),
    ("slaves", "bonding_interfaces"),
];

/// The known word nearest to `word`, if one is near enough to be what was meant: a slip of the fingers,
/// or a part of it (`vlan` for `vlanid`).
pub fn nearest<'k>(word: &str, known: impl IntoIterator<Item = &'k str>) -> Option<&'k str> {
    let word = folded(word);
    let limit = (word.chars().count() / 3).max(1);
    known
        .into_iter()
        .filter_map(|candidate| {
            let other = folded(candidate);
            let distance = strsim::osa_distance(&word, &other);
            let part = word.len().min(other.len()) >= 3
                && (other.contains(&word) || word.contains(&other));
            let is_synonym = SYNONYMS.contains(&(word.as_str(), candidate));
            // A slip is likelier than a part, and the shortest whole is the likeliest.
            let rank = (!is_synonym, distance > limit, distance);
            (is_synonym || distance <= limit || part).then_some((rank, candidate))
        })
        .min_by_key(|(rank, _)| *rank)
        .map(|(_, candidate)| candidate)
}

/// The advice for an unknown word: the nearest known one, or all of them.
pub fn advice(word: &str, known: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    let known: Vec<_> = known.into_iter().collect();
    let known: Vec<&str> = known.iter().map(AsRef::as_ref).collect();
    match nearest(word, known.iter().copied()) {
        Some(meant) => format!("did you mean `{meant}`?"),
        None if known.is_empty() => "there are none".into(),
        None => format!("known here: {}", known.join(", ")),
    }
}

/// Case and the choice between hyphen and underscore are not what tells words apart.
fn folded(word: &str) -> String {
    word.to_lowercase().replace('-', "_")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slip_is_recognised() {
        let known = ["subnets", "cidr", "cpus", "number_of_hosts"];
        assert_eq!(nearest("subnet", known), Some("subnets"));
        assert_eq!(nearest("cird", known), Some("cidr"));
        assert_eq!(nearest("Number-of-Hosts", known), Some("number_of_hosts"));
        assert_eq!(nearest("hosts", known), Some("number_of_hosts"));
        assert_eq!(nearest("flavour", known), None);
    }
}
