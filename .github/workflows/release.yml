# Tests the packages of a tag, and attaches them with their checksums to a draft release.
name: release
on:
  push: {tags: ['v*']}
permissions:
  contents: read
jobs:
  build:
    runs-on: ubuntu-24.04
    container:
      image: rust:1-trixie
      # The tests start Docker engines in namespaces. They mount overlays in /tmp, which cannot be an overlay itself.
      options: --privileged --tmpfs /tmp:exec
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v4
      - run: git config --global safe.directory "$PWD"
      - name: Check that the tag is the version
        run: grep -qxF "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
      - run: cargo xtask e2e packages
      - uses: actions/upload-artifact@v4
        with: {name: dist, path: target/dist}
  publish:
    needs: build
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with: {name: dist}
      - run: sha256sum --check SHA256SUMS
      - run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes 'See CHANGELOG.md.' ./*
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
