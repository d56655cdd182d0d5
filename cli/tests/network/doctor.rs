use hive_deploy::connectivity::examine;
use hive_site::{Host, SourceFile, StageName};
use hive_testkit::{Switch, missing, skip};

use crate::{definition, load_firewall, machine, sh};

#[tokio::test]
async fn blocked_ports_and_a_small_mtu_are_found() {
    if let Some(reason) = missing(&["nft", "ping"]) {
        return skip(reason);
    }
    let file = SourceFile {
        path: "inventory/hive.yml".into(),
        text: definition("{}"),
    };
    let stage = &hive_site::parse(&[file]).unwrap().site.stages[&StageName::Private];
    let switch = Switch::new();
    let hosts = [
        machine(&switch, "port0", "192.0.2.4/24"),
        machine(&switch, "port1", "192.0.2.5/24"),
    ];
    hosts.iter().for_each(|host| load_firewall(host, "{}"));
    let run = async |host: &Host, script: String| {
        Ok(sh(&hosts[host.index], &format!("set +e\n{script}")))
    };

    let report = examine(stage, run).await;
    assert!(report.is_healthy(), "{report:?}");
    assert_eq!(
        report.paths.iter().map(|path| path.mtu).collect::<Vec<_>>(),
        [Some(1500); 2]
    );

    sh(
        &hosts[1],
        "ip link set eth0 mtu 1400
        nft insert rule inet hive input 'ip length > 1400' drop
        nft insert rule inet hive input udp dport 4789 drop
        nft insert rule inet hive input tcp dport 2377 drop",
    );
    let report = examine(stage, run).await;
    let [forward, back] = &report.paths[..] else {
        panic!("{report:?}")
    };
    assert_eq!(forward.blocked, ["2377/tcp", "4789/udp"]);
    assert!(
        forward.problems[0].contains("above 1400 bytes"),
        "{forward:?}"
    );
    assert!(
        back.blocked.is_empty() && back.problems[0].contains("network_mtu: 1400"),
        "{back:?}"
    );
    assert!(!sh(&hosts[1], "nft list tables").contains("hive_probe"));

    let report = examine(stage, async |_: &Host, _| Err("timed out".to_owned())).await;
    assert!(!report.is_healthy() && report.errors.len() == 2);
}
