# See RELEASING.md for the key that this workflow needs.
name: Release
on:
  push:
    tags: ["v*"]
permissions:
  contents: write
  packages: write
jobs:
  release:
    runs-on: ubuntu-latest
    timeout-minutes: 300
    # The checks install Debian packages, and some need namespaces.
    container: {image: "rust:1.100-bookworm", options: --privileged}
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with: {fetch-depth: 0, persist-credentials: false}
      - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
        with: {micromamba-binary-path: /usr/local/bin/micromamba, init-shell: none}
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/languages.sh /usr/local/bin
      - name: Check the tag and the key
        env:
          RELEASE_KEY: ${{ secrets.RELEASE_KEY }}
        run: .ci/publish.sh --check "$GITHUB_REF_NAME"
      - name: Build, and try the publication on loopback
        env:
          PACKAGE_FLAGS: --source-url ${{ github.server_url }}/${{ github.repository }}
        run: |
          dpkg --add-architecture arm64 && apt-get update && apt-get install --yes gh musl-dev:arm64
          .ci/nightly.sh --install --dir /tmp/build packages clients publish
      - name: Push the images and the chart
        env:
          RELEASE_KEY: ${{ secrets.RELEASE_KEY }}
          REGISTRY_USERNAME: ${{ github.actor }}
          REGISTRY_PASSWORD: ${{ github.token }}
        run: .ci/publish.sh /tmp/build "ghcr.io/$GITHUB_REPOSITORY" /tmp/release
      - name: Create the release
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          notes=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME/CHANGELOG.md
          gh release create "$GITHUB_REF_NAME" /tmp/release/* --repo "$GITHUB_REPOSITORY" --notes "Upgrade notes: $notes"
