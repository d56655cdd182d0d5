//! GUIDs as partition tables store them.

pub use hive_gpt::{Guid, GuidError};

#[cfg(test)]
mod tests {
    use super::*;
    use hive_inventory::disk;

    #[test]
    fn text_and_bytes_agree() {
        let esp: Guid = disk::TYPE_ESP.parse().unwrap();
        // As sgdisk and every firmware write it.
        assert_eq!(
            esp.0,
            [
                0x28, 0x73, 0x2A, 0xC1, 0x1F, 0xF8, 0xD2, 0x11, 0xBA, 0x4B, 0x00, 0xA0, 0xC9, 0x3E,
                0xC9, 0x3B
            ]
        );
        assert_eq!(esp.to_string(), disk::TYPE_ESP);
        assert!(
            "C12A7328-F81F-11D2-BA4B-00A0C93EC93"
                .parse::<Guid>()
                .is_err()
        );
    }

    #[test]
    fn random_ones_are_version_4() {
        let text = Guid::from_random([0xFF; 16]).to_string();
        assert_eq!(text, "FFFFFFFF-FFFF-4FFF-BFFF-FFFFFFFFFFFF");
    }

    #[test]
    fn the_contract_is_well_formed() {
        for text in [
            disk::TYPE_ESP,
            disk::TYPE_ROOT,
            disk::TYPE_SEED,
            disk::TYPE_STATE,
        ] {
            assert_ne!(Guid::known(text), Guid::ZERO, "{text}");
        }
    }
}
