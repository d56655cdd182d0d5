"""Runs the shell script in argv against a signed dummy mirror. Needs a network namespace of its own.

Port 8000 has the archives, of which /login/ needs user:secret and /detached/ has no InRelease.
Port 3142 is a proxy: it refuses /near/, and is the only way to /far/.
"""
import functools, hashlib, http.server, os, re, shutil, subprocess, sys, threading


def sh(script, **options):
    return subprocess.run(script, shell=True, capture_output=True, text=True, **options)


os.environ.update(GNUPGHOME=os.path.abspath("gpg"), APT_CONFIG=os.path.abspath("apt.conf"), HIVE_CACHE=os.path.abspath("cache"))
sh("""set -e; ip link set lo up; mkdir -p etc/apt.conf.d; mkdir -m 700 gpg
echo "Dir::Etc \\"$PWD/etc\\";" > apt.conf
gpg --batch --passphrase '' --quick-gen-key test ed25519
gpg --export | tee binary.asc > key.gpg; gpg -a --export | tee armored.gpg | sed 's/$/\\r/' > crlf.asc""", check=True)
KERNEL = "linux-image-6.1.0-amd64"
debian = {KERNEL}


def stanza(name):
    depends = f"Depends: {KERNEL}\n" if re.fullmatch("linux-image-(cloud-)?amd64", name) else ""
    return (f"Package: {name}\nVersion: 1\nArchitecture: amd64\nFilename: pool/{name}.deb\nSize: {len(name)}\n"
            f"{depends}SHA256: {hashlib.sha256(name.encode()).hexdigest()}\n\n")


@functools.cache
def sign(options, text):
    return sh(f"gpg {options}", input=text).stdout


class Mirror(http.server.BaseHTTPRequestHandler):
    def log_message(self, *_):
        pass

    def do_GET(self):
        archive, *_, name = re.sub("^http://[^/]*", "", self.path).split("/")[1:]
        if archive == "login" and self.headers["Authorization"] != "Basic dXNlcjpzZWNyZXQ=":
            return self.send_error(401)
        if archive == ("near" if self.server.server_port == 3142 else "far"):
            return self.send_error(403)
        body = "".join(map(stanza, sorted(debian) if archive == "debian" else [archive]))
        index = "main/binary-amd64/Packages" if "/dists/" in self.path else "Packages"
        release = f"Date: Wed, 01 Jan 2025 00:00:00 UTC\nSHA256:\n {hashlib.sha256(body.encode()).hexdigest()} {len(body)} {index}\n"
        if name == "InRelease" and archive != "detached":
            body = sign("--clearsign", release)
        elif name.startswith("Release"):
            body = release if name == "Release" else sign("-ab", release)
        elif name.endswith(".deb"):
            body = name.removesuffix(".deb")
        elif name != "Packages":
            return self.send_error(404)
        self.send_response(200)
        self.send_header("Content-Length", len(body))
        self.end_headers()
        self.wfile.write(body.encode())


for port in (8000, 3142):
    threading.Thread(target=http.server.ThreadingHTTPServer(("127.0.0.1", port), Mirror).serve_forever, daemon=True).start()
try:
    # Offer whichever packages the image's recipe asks for.
    while missing := re.search("has a package named (.*?);", sh('"$HIVE" lock').stderr):
        assert not debian >= set(missing[1].split(", "))
        debian |= set(missing[1].split(", "))
        shutil.rmtree("cache")
    sys.exit(subprocess.run(["sh", "-exc", sys.argv[1]]).returncode)
finally:
    sh("gpgconf --kill gpg-agent")
