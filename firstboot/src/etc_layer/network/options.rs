//! The MTU, bond mode and routes of interfaces, as drop-ins for their files.

use hive_inventory::seed::{Interface, LinkOptions, Route};

use super::plan::{self, Device};
use super::{EtcFile, RenderError, file};

const DEFAULT_MTU: u16 = 1500;

/// `options` are in the order of `interfaces`.
pub fn drop_ins(
    interfaces: &[Interface],
    options: &[LinkOptions],
) -> Result<Vec<EtcFile>, RenderError> {
    let options_of = |entries: &[&Interface]| {
        let pairs = interfaces.iter().zip(options);
        Vec::from_iter(
            pairs
                .filter_map(|(interface, options)| entries.contains(&interface).then_some(options)),
        )
    };
    let largest_mtu =
        |options: &[&LinkOptions]| options.iter().filter_map(|options| options.mtu).max();
    let mut files = Vec::new();
    for (index, base) in plan::bases(interfaces)?.iter().enumerate() {
        let mut add = |suffix: &str, text: String| {
            files.extend(
                (!text.is_empty())
                    .then(|| file(format!("10-hive-{index}{suffix}.d/options.conf"), text)),
            );
        };
        let own = options_of(&base.entries);
        let tagged = Vec::from_iter(base.vlans.iter().flat_map(|vlan| options_of(&vlan.entries)));
        let own_mtu = largest_mtu(&own);
        let inherited = own_mtu.unwrap_or(DEFAULT_MTU);
        // A VLAN cannot exceed the interface below it.
        let mtu = largest_mtu(&tagged)
            .filter(|mtu| *mtu > inherited)
            .or(own_mtu);
        add(".network", network(mtu, &own));
        for vlan in &base.vlans {
            let own = options_of(&vlan.entries);
            add(
                &format!("-vlan{}.network", vlan.id),
                network(largest_mtu(&own).or(mtu.and(Some(inherited))), &own),
            );
        }
        if let Device::Bond(..) = base.device {
            add(
                ".netdev",
                own.iter()
                    .chain(&tagged)
                    .map(|options| bond(options))
                    .collect::<Result<_, _>>()?,
            );
        }
    }
    Ok(files)
}

fn network(mtu: Option<u16>, options: &[&LinkOptions]) -> String {
    let mut text = mtu.map_or_else(String::new, |mtu| format!("[Link]\nMTUBytes={mtu}\n"));
    for Route { to, prefix, via } in options.iter().flat_map(|options| &options.routes) {
        let next_hop = via.map_or("Scope=link".into(), |via| {
            format!("Gateway={via}\nGatewayOnLink=yes")
        });
        text += &format!("[Route]\nDestination={to}/{prefix}\n{next_hop}\n");
    }
    text
}

fn bond(options: &LinkOptions) -> Result<String, RenderError> {
    let mode = match options.bond_mode.as_deref() {
        None => String::new(),
        Some(mode) if LinkOptions::BOND_MODES.contains(&mode) => format!("[Bond]\nMode={mode}\n"),
        Some(mode) => {
            return Err(RenderError::Value {
                what: "bond mode",
                value: mode.into(),
                wanted: "one of the kernel's",
            });
        }
    };
    Ok(mode
        + if options.fast_lacp {
            "[Bond]\nLACPTransmitRate=fast\n"
        } else {
            ""
        })
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn a_vlan_raises_the_mtu_below_it_but_changes_no_other_vlan() {
        let interfaces: Vec<Interface> =
            from_value(json!([{"name": "a", "vlan": 1}, {"name": "a", "vlan": 2}])).unwrap();
        for (mtu, expected) in [(1400, &[1400][..]), (9000, &[9000, 9000, 1500])] {
            let files = drop_ins(&interfaces, &[from_value(json!({"mtu": mtu})).unwrap()]).unwrap();
            let expected = expected
                .iter()
                .map(|mtu| network(Some(*mtu), &[]).into_bytes());
            assert!(
                files.into_iter().map(|file| file.content).eq(expected),
                "{mtu}"
            );
        }
    }
}
