//! Clouds behind a private CA, with mock servers that refuse every request.

use crate::inputs::site::Site;
use crate::inputs::{isolated, write};

/// Port 5443 has a certificate by ca.pem, and port 5444 uses ca.pem itself.
const SERVERS: &str = r#"
import http.server, ssl, subprocess, sys, threading
new = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -addext subjectAltName=DNS:localhost"
subprocess.run(f"""set -e; ip link set lo up
{new} -subj /CN=ca -keyout ca.key -out ca.pem
{new} -subj /CN=other -keyout other.key -out other.pem
{new} -subj /CN=leaf -keyout leaf.key -out leaf.pem -CA ca.pem -CAkey ca.key -addext basicConstraints=CA:FALSE""", shell=True, check=True)
class Refusal(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        self.send_error(403)
for port, name in (5443, "leaf"), (5444, "ca"):
    server, tls = http.server.HTTPServer(("127.0.0.1", port), Refusal), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(f"{name}.pem", f"{name}.key")
    server.socket = tls.wrap_socket(server.socket, server_side=True)
    threading.Thread(target=server.serve_forever, daemon=True).start()
sys.exit(subprocess.run(["sh", "-exc", 'says() { "$HIVE" build-infra -C 2>&1 | tee -a /dev/stderr | grep "$1"; }' + sys.argv[1]]).returncode)
"#;

/// The hint for a rejected certificate is given only for errors that are not retried.
fn run(provider: &str, script: &str) {
    if let Some(reason) = hive_testkit::missing(&["openssl", "python3"]) {
        return hive_testkit::skip(reason);
    }
    let site = Site::empty();
    let stage = format!(
        "provider: {provider}, region: us-east-1, instance_type: a, repository_instance_type: a, cidr: 192.0.2.0/24"
    );
    write(
        &site,
        "inventory/hive.yml",
        &format!("plugin: hive_inventory\nname: example\nstages: {{private: {{{stage}}}}}"),
    );
    let (success, output) = isolated(&site, &["python3", "-c", SERVERS, script]);
    assert!(success, "{output}");
}

#[test]
fn openstack() {
    let script = r#"
cloud() { echo "clouds: {a: {auth: {auth_url: 'https://$1', token: t, project_id: p}, $2}}" > clouds.yaml; }
cloud localhost:5443 'cacert: ~/ca.pem'; says 'HTTP 403'
cloud localhost:5444 'verify: ca.pem'; says 'HTTP 403'
cloud localhost:5444 'insecure: true'; says 'HTTP 403'
cloud localhost:5444 'cacert: other.pem'; says 'hint.*cacert'
cloud 127.0.0.1:5444 'cacert: ca.pem'; says 'hint.*cacert'
"#;
    run("openstack", script);
}

#[cfg(feature = "aws")]
#[test]
fn aws() {
    let script = r#"
export AWS_EC2_METADATA_DISABLED=true AWS_ACCESS_KEY_ID=a AWS_SECRET_ACCESS_KEY=b AWS_ENDPOINT_URL=https://localhost:5443
says 'hint.*AWS_CA_BUNDLE'
mkdir .aws; printf '[default]\nca_bundle = ca.pem' > .aws/config; says 'hint.*credentials'
export AWS_CA_BUNDLE=ca.key; says 'no PEM certificate'
rm -r .aws; export AWS_CA_BUNDLE=ca.pem; says 'hint.*credentials'
"#;
    run("aws", script);
}
