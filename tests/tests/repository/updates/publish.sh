# Publishes busybox as sleeper:1 and sleeper:2 in the registry at $1, and prints the digest of the second.
cd "$(mktemp -d -p .hive)"
upload() {
    digest=sha256:$(sha256sum <"$1" | cut -c-64)
    url=$(curl -fsS --retry 9 --retry-connrefused -X POST -w '%header{location}' "$repository/blobs/uploads/")
    curl -fsS -X PUT -H 'Content-Type: application/octet-stream' --data-binary "@$1" "$url&digest=$digest"
    echo "{\"mediaType\": \"application/vnd.oci.image.$2\", \"digest\": \"$digest\", \"size\": $(wc -c <"$1")}"
}
repository=http://$1/v2/sleeper
tar -C /bin -cf layer.tar busybox
gzip -k layer.tar
for tag in 1 2; do
    echo "{\"os\": \"linux\", \"architecture\": \"amd64\", \"config\": {\"Cmd\": [\"/busybox\", \"sleep\", \"${tag}d\"]},
        \"rootfs\": {\"type\": \"layers\", \"diff_ids\": [\"sha256:$(sha256sum <layer.tar | cut -c-64)\"]}}" >config
    type=application/vnd.oci.image.manifest.v1+json
    echo "{\"schemaVersion\": 2, \"mediaType\": \"$type\", \"config\": $(upload config config.v1+json),
        \"layers\": [$(upload layer.tar.gz layer.v1.tar+gzip)]}" >manifest
    curl -fsS -X PUT -H "Content-Type: $type" --data-binary @manifest "$repository/manifests/$tag"
done
echo "sha256:$(sha256sum <manifest | cut -c-64)"
