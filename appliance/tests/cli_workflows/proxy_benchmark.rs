//! `cargo xtask bench proxy`: requests per second through the proxy, beside the same Caddy set up by hand.

use crate::domains::{LOCAL, Site};

/// For the default, which has to outlast the two minutes for which a closed connection is tracked.
const LONG: u32 = 300;
const SHORT: u32 = 30;
const CONNECTIONS: u32 = 32;
const SERVICES: &str = r#"  default: &nginx
    image: "{{ hive_registry }}/image_acme:latest"
    command: [nginx, -c, /nginx]
    configs: [nginx]
    domain: default.example.com
    healthcheck: {}
    placement: {constraints: [node.role == manager]}
  keepalive:
    <<: *nginx
    domain: keepalive.example.com
    http_protocol: http1-keepalive
"#;
const NGINX: &str = "daemon off; events {} http { access_log off; keepalive_requests 1000000; server { return 200 hello; } }";
const BY_HAND: &str = r#"  manual:
    image: "{{ hive_registry }}/image_hive-proxy:latest"
    command: [caddy, reverse-proxy, --internal-certs, --from, manual.example.com, --to, "keepalive:80"]
    networks: [hive_proxy_network]
    placement: {constraints: [node.role == manager]}
"#;

#[test]
#[ignore = "suite bench"]
fn requests_per_second() {
    let Some(site) = Site::new(LOCAL) else { return };
    site.write("nginx.conf", NGINX);
    site.run("sed -i 's/^configs:/&\\n  nginx: {file: nginx.conf}/' inventory/services.yml");
    site.add(SERVICES);
    site.add(BY_HAND);
    site.deploy();
    let rows = [
        ("Caddy by hand, with keep-alive", "manual", "manual"),
        (
            "hive, http_protocol: http1-keepalive",
            "hive-proxy",
            "keepalive",
        ),
        ("hive, a connection per request", "hive-proxy", "default"),
    ];
    let results = rows.map(|(_, service, name)| measure(&site, service, name));
    println!(
        "\n{CONNECTIONS} TLS connections for {SHORT} s, or {LONG} s in the last row; wrk, Caddy and nginx share the machine"
    );
    println!(
        "{:<40}{:>12}{:>8}{:>16}{:>8}",
        "", "requests/s", "ratio", "CPU us/request", "errors"
    );
    for ((title, ..), result) in rows.iter().zip(&results) {
        let (rate, ratio) = (result.rate, result.rate / results[0].rate);
        let cpu = result.cpu_seconds * 1e6 / result.requests;
        println!(
            "{title:<40}{rate:>12.0}{ratio:>8.2}{cpu:>16.0}{:>8}",
            result.errors
        );
    }
}

struct Measurement {
    requests: f64,
    rate: f64,
    errors: f64,
    /// Of Caddy alone.
    cpu_seconds: f64,
}

/// wrk connects to the container's own address, so that no relay of Docker takes part.
fn measure(site: &Site, service: &str, name: &str) -> Measurement {
    site.write(
        "summary.lua",
        r#"function done(s)
        local e = s.errors
        print("result " .. s.requests .. " " .. e.connect + e.read + e.write + e.status + e.timeout)
    end"#,
    );
    let seconds = if name == "default" { LONG } else { SHORT };
    let container = site.container(service);
    let output = site.0.stage.sh(0, &format!(
        r#"address=$(docker network inspect docker_gwbridge -f '{{{{range $id, $c := .Containers}}}}{{{{$id}}}} {{{{println $c.IPv4Address}}}}{{{{end}}}}' |
            sed -n 's,^{container}.* \(.*\)/.*,\1,p')
        echo "$address {name}.example.com" >>/etc/hosts
        pid=$(docker top {container} -o pid,comm | awk '$2 == "caddy" {{ print $1 }}')
        ticks() {{ awk '{{ print $14 + $15 }}' /proc/$pid/stat; }}
        load() {{ wrk -t 1 -c {CONNECTIONS} -d $1 -s alice/site/summary.lua https://{name}.example.com/ | sed -n 's/^result //p'; }}
        load 3 >/dev/null; start=$(ticks)
        echo $(load {seconds}) $(($(ticks) - start)) $(getconf CLK_TCK)"#
    ));
    let numbers = Vec::from_iter(output.split(' ').map(|word| word.parse::<f64>().unwrap()));
    let [requests, errors, ticks, hertz] = numbers.try_into().unwrap();
    Measurement {
        requests,
        rate: requests / f64::from(seconds),
        errors,
        cpu_seconds: ticks / hertz,
    }
}
