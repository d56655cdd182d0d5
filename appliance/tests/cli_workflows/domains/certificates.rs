//! Certificates when the CA fails, when DNS is wrong, and when the issuer is down.

use super::{ACME, LOCAL, Site};
use crate::team::desk::assert_has;

const MISSING: &str = "elsewhere.example.com has no certificate yet";
/// A name whose requests on port 80 go to a block of the operator.
const HTTP_SITE: &str =
    r#"sites: "http://n1.example.com {\nimport hive_challenges\nhandle {\nrespond plain\n}\n}""#;

#[test]
#[ignore = "suite domains"]
fn a_missing_certificate_is_reported_and_requested_again() {
    let Some(site) = Site::new(&format!("{ACME}, {HTTP_SITE}")) else {
        return;
    };
    // Twelve domains start at once, with no account.
    let names = Vec::from_iter((1..=11).map(|number| format!("n{number}.example.com")));
    site.add_names(&Vec::from_iter(names.iter().map(String::as_str)));
    site.deploy();
    site.run(
        "for address in 10.77.0.4 10.77.0.5; do get 'n[1-11].example.com' -f; done; hive plan",
    );
    assert_eq!(site.exec("acme", "cat /accounts"), "new");
    site.run("curl -s --connect-to ::$address: http://n1.example.com | grep -x plain");

    let output = site.run(
        "sed -i 's/domain: ./&elsewhere.example.com, /' inventory/services.yml; hive apply --yes",
    );
    assert_has(
        &output,
        &[
            MISSING,
            "The CA's last error: ",
            "DNS has no address for it",
        ],
    );
    let status = site.run(&format!(
        "eventually 'hive status | grep \"{MISSING}.*last error\"'"
    ));
    assert_has(&status, &["urn:ietf:params:acme:error"]);
    let problem =
        r#"hive_https_certificate_problem{domain="elsewhere.example.com",host="p-hive1"}"#;
    let metrics = || site.0.stage.sh(2, "hived repository metrics");
    let expiry =
        r#"hive_https_certificate_expiry_seconds{domain="www.example.com",host="p-hive0"} 8"#;
    // Each host reads its proxy's status at its own time.
    let await_problem = |value: u8| {
        let condition = format!("hived repository metrics | grep -F '{problem} {value}'");
        site.0.stage.wait_until(2, &condition);
    };
    await_problem(1);
    assert_has(&metrics(), &[expiry]);

    spare_the_ca_until_every_address_works(&site);
    site.run("eventually 'get elsewhere.example.com -f'; eventually 'hive plan'");
    site.run("eventually '! hive status | grep certificate'");
    await_problem(0);

    serve_without_the_issuer(&site);
}

/// Only the first attempt after a start of Caddy would go to Let's Encrypt's production CA.
fn spare_the_ca_until_every_address_works(site: &Site) {
    let attempts = r#"hive logs hive-issuer | grep elsewhere.example.com | grep -c 'will retry.*"attempt":1,'"#;
    site.run("for _ in 1 2 3; do hive apply --yes; hive deploy-services; done");
    // This restarts Caddy.
    site.run("sed -i 's/n11.example.com]/]/' inventory/services.yml; hive apply --yes; hive plan");
    assert_eq!(site.run(attempts), "1");

    let entries = "echo 10.77.0.5 elsewhere.example.com; echo 10.77.0.4 elsewhere.example.com";
    let stage = &site.0.stage;
    // The engines here write no rules, so their containers would reach only their own host.
    stage.sh(
        0,
        "sysctl -w net.ipv4.ip_forward=1; iptables -t nat -A POSTROUTING -o eth0 -j MASQUERADE
        docker node update --availability drain p-hive1",
    );
    stage.wait_until(1, "[ -z \"$(docker ps -qf name=hive-proxy)\" ]");
    for service in ["acme", "hive-issuer"] {
        site.exec(service, &format!("({entries}) >>/etc/hosts"));
    }
    assert_has(
        &site.run("hive deploy-services"),
        &[
            "port 80 of 10.77.0.5 does not lead to the proxy",
            "hive-proxy does not run on p-hive1",
        ],
    );
    assert_eq!(site.run(attempts), "1");
    // No further command is needed. Caddy by itself would wait for minutes by now, and for hours after a day.
    stage.sh(0, "docker node update --availability active p-hive1");
}

fn serve_without_the_issuer(site: &Site) {
    let serial = site.run("serial www.example.com");
    site.0.stage.sh(
        0,
        "docker service scale hive-issuer=0; docker service update -q --force hive-proxy",
    );
    assert_eq!(
        site.run("address=10.77.0.5; serial www.example.com"),
        serial
    );

    // An issuer that has lost its data, and gets no new certificates, takes none away.
    site.exec("acme", "touch /refuse");
    site.0.stage.sh(
        0,
        "rm -r $(docker volume inspect -f '{{.Mountpoint}}' hive_proxy_data)/caddy",
    );
    let in_proxies = |script: &str| {
        for host in 0..2 {
            let command = format!("docker exec $(docker ps -qf name=hive-proxy) sh -ec '{script}'");
            site.0.stage.sh(host, &command);
        }
    };
    // The deployment reports that before the proxies know of it.
    in_proxies("cp /etc/hosts /tmp; echo 127.0.0.2 $ISSUER >>/etc/hosts");
    assert_has(
        &site.run("hive apply --yes"),
        &["www.example.com has no certificate", "the relay refuses"],
    );
    in_proxies("cp /tmp/hosts /etc");
    site.run("eventually 'hive status | grep \"has no certificate\"'");
    assert_eq!(site.run("serial www.example.com"), serial);
}

#[test]
#[ignore = "suite domains"]
fn renewals_survive_errors_of_the_ca_and_fail_no_request() {
    let Some(site) = Site::new(&format!(
        "{ACME}, options: \"renew_interval 2s\\nrenewal_window_ratio 0.5\""
    )) else {
        return;
    };
    // Renewal is due after 150 s, and overdue after 225 s.
    site.run("sed -i 's/LIFETIME: 86400/LIFETIME: 300/' inventory/services.yml");
    site.deploy();
    site.write("renewed.sh", r#"serial() { openssl s_client -connect $1:443 -servername www.example.com </dev/null 2>&1 | openssl x509 -noout -serial; }
        old=$(serial 10.77.0.4)
        for _ in $(seq 300); do [ $(serial 10.77.0.4) = $old ] || [ $(serial 10.77.0.5) = $old ] || exit 0; sleep 1; done
        exit 1"#);
    // Caddy tries again after a minute, which is still in time.
    site.exec("acme", "touch /refuse-once");
    site.run("under new,kept,slow,websocket 'sh renewed.sh'");
    site.exec("acme", "test ! -e /refuse-once; touch /refuse");
    let serial = site.run("serial www.example.com");

    site.run("eventually 'hive status | grep \"www.example.com is overdue.*the relay refuses\"'");
    site.exec("acme", "rm /refuse");
    site.run("hive apply --yes");
    assert_ne!(site.run("serial www.example.com"), serial);
}

#[test]
#[ignore = "suite domains"]
fn every_name_gets_the_sites_ca_and_another_one_is_reported() {
    let sites = r#"sites: "*.example.com {\ntls internal\n}\nwiki.home.arpa {\nrespond wiki\n}""#;
    let options = r#"options: "default_sni www.example.com\nfallback_sni shop.internal""#;
    let Some(site) = Site::new(&format!("{ACME}, {sites}, {options}")) else {
        return;
    };
    site.add_names(&["shop.internal", "wiki.home.arpa"]);
    site.run("sed -i 's/, wiki.home.arpa]/]/' inventory/services.yml");
    site.deploy();
    // These trust only Pebble.
    site.run("get www.example.com -f; get shop.internal -f; eventually 'get wiki.home.arpa -f'; hive plan");
    site.run("curl -sSk -H 'Host: www.example.com' https://$address/ | grep ^v0");
    assert_eq!(
        site.run(
            "get unknown.example.org -k -o /dev/null -w '%{certs}' | grep -m1 '^Serial Number'"
        ),
        site.run("serial shop.internal")
    );

    // While the CA refuses a name, clients get the wildcard.
    site.exec(
        "acme",
        "echo 10.77.0.4 late.example.com >>/etc/hosts
        date -ud +100sec \"+too many certificates, retry after %F %T UTC\" >/refuse",
    );
    let other = "late.example.com has a certificate from another CA than the site";
    let output = site
        .run("sed -i 's/domain: ./&late.example.com, /' inventory/services.yml; hive apply --yes");
    assert_has(
        &output,
        &[
            other,
            "Caddy Local Authority",
            "the CA refuses requests until",
        ],
    );
    site.run(&format!(
        "hive plan; get late.example.com -kf; eventually 'hive status | grep \"{other}\"'"
    ));

    // The time that the CA named outlasts the issuer's task.
    site.0
        .stage
        .sh(0, "docker service update -q --force hive-issuer");
    site.exec("acme", "rm /refuse");
    site.run("eventually 'get late.example.com -f'; eventually '! hive status | grep certificate'");
    let log = site.0.stage.sh(
        0,
        &format!("docker logs {} 2>&1", site.container("hive-issuer")),
    );
    assert_has(
        &log,
        &["requesting the certificate of late.example.com again"],
    );
}

/// Swarm reports such a task as running without its health check, and never registers its name.
#[test]
#[ignore = "suite domains"]
fn an_issuer_that_starts_while_its_node_reconnects_is_replaced() {
    let Some(site) = Site::new(LOCAL) else { return };
    site.deploy();
    let stage = &site.0.stage;
    stage.sh(
        0,
        "docker service scale hive-issuer=0
        docker service update -d --health-cmd 'test -e /data/healthy' hive-issuer",
    );
    stage.wait_until(0, "[ -z \"$(docker ps -qf name=hive-issuer)\" ]");
    stage.sh(0, "docker service scale -d hive-issuer=1");
    stage.wait_until(0, "docker ps -f name=hive-issuer | grep 'health: starting'");
    stage.sh(0, "docker swarm ca --rotate --detach");
    stage.wait_until(0, "docker service ls -f name=hive-issuer | grep 1/1");
    let unregistered = site.container("hive-issuer");
    site.exec("hive-issuer", "touch /data/healthy");
    site.run("eventually 'hive exec hive-proxy -- timeout 2 getent hosts hive-issuer.hive_issuer_network'");
    assert_ne!(site.container("hive-issuer"), unregistered);

    // A deployment waits for a proxy that counts as running and has not started Caddy.
    site.run("hive deploy-services");
    site.exec(
        "hive-proxy",
        "mv /run/hive-proxy /run/later; (sleep 15; mv /run/later /run/hive-proxy) >/dev/null 2>&1 &",
    );
    site.run("hive deploy-services; hive plan; get www.example.com -f");
}
