"""Publishes what moves during the year, in the site directory.

publish.py mirror             copies the packages of hive.lock from this machine's mirror into an archive
publish.py archive VERSION    adds that version of `calendar-data` as a security update, and dates all indexes now
publish.py tag VERSION        writes archive/tag.tar, an image that was built now
"""
import datetime, email.utils, hashlib, io, json, os, pathlib, re, subprocess, sys, tarfile, tomllib, urllib.parse

ARCHIVE = pathlib.Path("archive").absolute()
SUITES = {"trixie": ARCHIVE, "trixie-backports": ARCHIVE, "trixie-security": ARCHIVE / "security"}
# Later versions allocate another account first.
POSTINST = "#!/bin/sh -e\nfor name in {}; do adduser --system --group $name; done\n"


def run(*command, **options):
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, **options).stdout


def index(suite):
    path = SUITES[suite] / "dists" / suite / "main/binary-amd64/Packages"
    path.parent.mkdir(parents=True, exist_ok=True)
    path.touch()
    return path


def add(suite, deb):
    control, data = run("dpkg-deb", "--field", deb).decode().rstrip(), deb.read_bytes()
    if re.match(r"linux-image-\d", deb.name):
        # The lock has the kernel without what builds an initramfs.
        control = re.sub(r"\n(Pre-)?Depends: .*", "", control)
    with index(suite).open("a") as packages:
        name = deb.relative_to(SUITES[suite])
        packages.write(f"{control}\nFilename: {name}\nSize: {len(data)}\nSHA256: {hashlib.sha256(data).hexdigest()}\n\n")


def mirror():
    def url(label):
        return run("apt-get", "indextargets", "--format", "$(REPO_URI)", f"Label: {label}").decode().split()[0]

    urls = {"debian": url("Debian"), "debian-security": url("Debian-Security")}
    packages, downloads = tomllib.loads(pathlib.Path("hive.lock").read_text())["package"], []
    for package in packages:
        (ARCHIVE / package["path"]).parent.mkdir(parents=True, exist_ok=True)
        source = urls[package["archive"]] + urllib.parse.quote(package["path"])
        downloads += [source, ARCHIVE / package["path"], "SHA256:" + package["sha256"]]
    run("/usr/lib/apt/apt-helper", "-o", "APT::Sandbox::User=root", "download-file", *downloads)
    for package in packages:
        add("trixie-backports" if "~bpo" in package["version"] else "trixie", ARCHIVE / package["path"])
    (ARCHIVE / "gpg").mkdir(0o700)
    gpg("--passphrase", "", "--quick-gen-key", "test", "ed25519", "sign", "never")
    (ARCHIVE / "key.gpg").write_bytes(gpg("--export"))


def gpg(*arguments, **options):
    environment = {"PATH": os.environ["PATH"], "GNUPGHOME": ARCHIVE / "gpg"}
    try:
        return run("gpg", "-q", "--batch", *arguments, env=environment, **options)
    finally:
        run("gpgconf", "--kill", "gpg-agent", env=environment)


def archive(version):
    tree, deb = ARCHIVE / f"tree-{version}", ARCHIVE / f"security/calendar-data_{version}_all.deb"
    (tree / "DEBIAN").mkdir(parents=True)
    (tree / "DEBIAN/control").write_text(
        f"Package: calendar-data\nVersion: {version}\nArchitecture: all\nDepends: adduser\n"
        "Maintainer: test <test@hive.example>\nDescription: test\n"
    )
    (tree / "DEBIAN/postinst").write_text(POSTINST.format("calendar" if version == "0" else "earlier calendar"))
    (tree / "DEBIAN/postinst").chmod(0o755)
    (tree / "www").mkdir()
    (tree / "www/version").write_text(version)
    deb.parent.mkdir(exist_ok=True)
    run("dpkg-deb", "--root-owner-group", "--build", tree, deb)
    add("trixie-security", deb)
    for suite in SUITES:
        packages = index(suite).read_bytes()
        release = (
            f"Codename: {suite}\nDate: {email.utils.formatdate(usegmt=True).replace('GMT', 'UTC')}\n"
            + ("NotAutomatic: yes\nButAutomaticUpgrades: yes\n" if "backports" in suite else "")
            + f"SHA256:\n {hashlib.sha256(packages).hexdigest()} {len(packages)} main/binary-amd64/Packages\n"
        )
        (index(suite).parents[2] / "InRelease").write_bytes(gpg("--clearsign", input=release.encode()))
    fixed = {"status": "resolved", "fixed_version": version, "urgency": "high", "repositories": {"trixie-security": version}}
    tracker = {"calendar-data": {"CVE-2000-0001": {"description": "test", "releases": {"trixie": fixed}}}}
    (ARCHIVE / "tracker.json").write_text(json.dumps(tracker))
    now = datetime.datetime.now().timestamp()
    os.utime(ARCHIVE / "tracker.json", (now, now))


def pack(files):
    data = io.BytesIO()
    with tarfile.open(fileobj=data, mode="w") as tar:
        for name, content in files.items():
            entry = tarfile.TarInfo(name)
            entry.size, entry.mode = len(content), 0o755
            tar.addfile(entry, io.BytesIO(content))
    return data.getvalue()


def tag(version):
    layer = pack({"bin/busybox": pathlib.Path("/bin/busybox").read_bytes(), "www/version": version.encode()})
    config = {
        "os": "linux",
        "architecture": "amd64",
        "created": datetime.datetime.now(datetime.timezone.utc).strftime("%FT%TZ"),
        "config": {"Cmd": ["/bin/busybox", "httpd", "-f", "-h", "/www"], "StopSignal": "SIGKILL"},
        "rootfs": {"type": "layers", "diff_ids": ["sha256:" + hashlib.sha256(layer).hexdigest()]},
    }
    manifest = [{"Config": "config.json", "RepoTags": ["tagged:1"], "Layers": ["layer.tar"]}]
    files = {"layer.tar": layer, "config.json": json.dumps(config).encode(), "manifest.json": json.dumps(manifest).encode()}
    (ARCHIVE / "tag.tar").write_bytes(pack(files))


{"mirror": mirror, "archive": archive, "tag": tag}[sys.argv[1]](*sys.argv[2:])
