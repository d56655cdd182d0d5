//! What the proxy does with unusual requests, responses and names.

use super::{LOCAL, Site};
use crate::team::desk::assert_has;

const SERVICES: &str = r#"    caddy: |
      @compressible not header Accept text/event-stream
      encode @compressible gzip
  any:
    <<: *web
    replicas: 1
    environment: {VERSION: any}
    domain: ["*.example.org", 日本語.example.com]
    http_protocol: http1-keepalive
  grpc:
    <<: *web
    replicas: 1
    environment: {VERSION: grpc}
    domain: a.example.org/Echo
    http_protocol: h2c
  private:
    <<: *web
    replicas: 1
    domain: private.example.com
    caddy: |
      basic_auth {
        user $2a$04$C6UzMDM.H6dfI/f/IKcEeO5cMOJ2f5n1yQZ0m3d1kG8n1yQZ0m3dO
      }
"#;
const SETTINGS: &str = r#"options: "servers {\ntimeouts {\nidle 1m\n}\n}", sites: "old.example.net {\nrespond moved\n}""#;
const STACK: &str = "services:
  web: {image: example.com/web, networks: [hive_proxy_network]}
networks:
  hive_proxy_network: {external: true}
";
/// Succeeds if the proxy closes the connection before the socket's timeout.
const SLOW_HEADERS: &str = r#"
import socket, ssl
client = ssl.create_default_context(cafile="root.pem").wrap_socket(
    socket.create_connection(("10.77.0.4", 443), 50), server_hostname="www.example.com")
client.sendall(b"GET / HTTP/1.1\r\nHost: ")
assert b" 200 " not in client.recv(100)
"#;

#[test]
#[ignore = "suite domains"]
fn requests_reach_their_service_once_and_responses_arrive_as_they_are() {
    let Some(site) = Site::new(&format!("{LOCAL}, {SETTINGS}")) else {
        return;
    };
    site.add(SERVICES);
    site.deploy();
    serve_every_form_of_name(&site);
    stream(&site);
    report_broken_responses(&site);
    deliver_a_crash_once(&site);
    site.write("slow.py", SLOW_HEADERS);
    site.run("python3 slow.py");
    reuse_local_ports(&site);
    keep_neighbors_from_names_and_keys(&site);
    ignore_search_domains(&site);
    enlarge_the_network(&site);
}

fn serve_every_form_of_name(site: &Site) {
    for (url, start) in [
        ("b.example.org/a", "any /a "),
        ("a.example.org/a", "any /a "),
        ("xn--wgv71a119e.example.com/a", "any /a "),
        ("old.example.net", "moved"),
        ("private.example.com", "401"),
    ] {
        for address in ["10.77.0.4", "10.77.0.5"] {
            let response = site.run(&format!("address={address}; get {url} -w '%{{http_code}}'"));
            assert!(response.starts_with(start), "{url}");
        }
    }
    site.run("openssl s_client -connect $address:443 -servername WWW.Example.com -CAfile root.pem -verify_return_error </dev/null >/dev/null");
    site.run("! get unknown.example.com -k");
    assert!(!site.run("get www.example.com -D -").contains("alt-svc"));
}

fn stream(site: &Site) {
    // The service never ends the stream, so the event arrives only if it is flushed.
    site.run(
        "get www.example.com/events -N --compressed -m 10 -o event || true; grep -c ^data: event",
    );
    // As the guide's example promises, a browser sees that a stream is open before its first event.
    let guide = include_str!("../../../../docs/guide/deploy/https.md");
    assert!(
        SERVICES
            .lines()
            .skip(1)
            .take(2)
            .all(|line| guide.contains(line))
    );
    site.run("get www.example.com/quiet -N --compressed -H Accept:text/event-stream -m 5 -D headers || true; grep -w 200 headers");
    // Later versions of Caddy drop the first and refuse the second.
    let headers =
        site.run("get www.example.com/headers -H api_token:a -H Cookie:$(printf %021000d 0)");
    assert_eq!(headers, "v0 /headers a 21000");
    let upload = site.run("head -c 200M /dev/zero >large; get www.example.com/upload -X POST -T large -H Expect:; rm large");
    assert_eq!(upload, "v0 /upload 209715200");
    let call = site.run(r"printf '\0\0\0\0\4ping' >call
        get a.example.org/Echo/Twice --http2 --data-binary @call -H content-type:application/grpc -H te:trailers -D - | tr -d '\0'");
    assert_has(&call, &["ping\u{4}ping", "grpc-status: 0"]);
}

fn report_broken_responses(site: &Site) {
    for options in ["--http1.1", "--http2", "--compressed"] {
        site.run(&format!(
            "! get www.example.com/broken {options} -o /dev/null"
        ));
    }
}

fn deliver_a_crash_once(site: &Site) {
    // Earlier requests must not leave connections on which the crash would be repeated.
    let status = site.run("get 'www.example.com/[1-20]' -Z >/dev/null 2>&1; get www.example.com/crash -w '%{http_code}'");
    assert_eq!(status, "502");
    site.run("get www.example.com -f; eventually 'hive logs web | grep crashing'");
    let failed = "docker service ps web | grep -c 'non-zero exit'";
    site.0.stage.wait_until(0, failed);
    assert_eq!(site.0.stage.sh(0, failed), "1");
}

fn reuse_local_ports(site: &Site) {
    let count = site.run("get 'b.example.org/port#[1-20]' -w '\\n' | sort -u | wc -l");
    assert!(count.parse::<u32>().unwrap() < 20, "no connection was kept");
    let settings = site.exec(
        "hive-proxy",
        "cd /proc/sys/net/ipv4; cat tcp_tw_reuse ip_local_port_range",
    );
    assert_eq!(settings, "1\n10240\t65535");
}

fn keep_neighbors_from_names_and_keys(site: &Site) {
    let request = |url: &str| {
        let script =
            format!("import urllib.request; print(urllib.request.urlopen('http://{url}').read())");
        site.0
            .run(
                "alice",
                &format!("hive exec any -- python3 -c \"{script}\""),
            )
            .1
    };
    // As the guide says, a rule of the proxy does not apply to its other services.
    assert_has(&request("private:8000/a"), &["v0 /a"]);
    assert_has(
        &request("hive-issuer:2021/certificates.tar.gz"),
        &["HTTP Error 403"],
    );
    assert_has(
        &request("hive-proxy:2020/certificate/www.example.com"),
        &["URLError"],
    );
    site.write("compose.yml", STACK);
    let (status, output) = site.0.run(
        "alice",
        "hive stack deploy -c compose.yml --resolve-image never shop",
    );
    assert!(
        status != 0 && output.contains("would get requests for service web"),
        "{output}"
    );
}

/// While a service has no task, its bare name would lead to a host of that name in a search domain.
fn ignore_search_domains(site: &Site) {
    let other = site.run("hive exec any -- getent hosts any.hive_proxy_network | cut -d' ' -f1");
    let entries = format!("{other} private private.hive_proxy_network.corp.example");
    site.exec(
        "hive-proxy",
        &format!("echo {entries} >>/etc/hosts; echo search corp.example >>/etc/resolv.conf"),
    );
    site.run("sed -i '/basic_auth/,$d' inventory/services.yml; hive apply --yes; get private.example.com | grep ^v0");
    site.0.stage.sh(0, "docker service scale private=0");
    site.run("eventually '! get private.example.com -fm 8'; ! get private.example.com -fm 8");
    site.run("hive apply --yes");
}

/// Follows the advice of `hive check` and of the plan.
fn enlarge_the_network(site: &Site) {
    site.run("cp inventory/services.yml small.yml; sed -i 's/replicas: 2/replicas: 250/' inventory/services.yml");
    let definition = site.run(
        "hive check 2>&1 | grep -o 'hive_proxy_network: {ipam.*}'; mv small.yml inventory/services.yml",
    );
    site.add(&format!("networks:\n  {definition}\n"));
    let remove = site.run("hive apply --yes 2>&1 | grep -om1 'hive deploy-services -D -l [^)]*'");
    site.run(&format!(
        "{remove} --yes; eventually 'hive apply --yes'; get www.example.com -f"
    ));
    site.exec(
        "hive-proxy",
        "getent hosts web.hive_proxy_network | grep ^10.200.",
    );
}
