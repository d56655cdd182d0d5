//! GUIDs as partition tables keep them, and those that hive derives instead of drawing them.

pub use hive_gpt::Guid;
#[cfg(test)]
pub use hive_gpt::mirrored::LVM;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_type_is_the_one_of_lvm() {
        assert_eq!(LVM.to_string(), "E6D6D379-F507-44C2-A23C-238F2A3DF928");
    }

    #[test]
    fn derived_ones_differ_with_every_word_and_keep_the_form_of_a_guid() {
        let one = Guid::derived(&[b"a", b"bc"]);
        assert_eq!(one, Guid::derived(&[b"a", b"bc"]));
        assert_ne!(one, Guid::derived(&[b"ab", b"c"]));
        let text = one.to_string();
        assert_eq!(&text[14..15], "8", "{text}");
        assert!("89AB".contains(&text[19..20]), "{text}");
    }
}
