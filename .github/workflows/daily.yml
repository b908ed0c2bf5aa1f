name: Daily
on:
  schedule:
    - cron: "41 4 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  upstreams:
    runs-on: ubuntu-latest
    timeout-minutes: 180
    # The checks install Debian packages, and some need namespaces.
    container: {image: "rust:1.100-bookworm", options: --privileged}
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with: {fetch-depth: 0, persist-credentials: false}
      - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
        with: {micromamba-binary-path: /usr/local/bin/micromamba, init-shell: none}
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/languages.sh /usr/local/bin
      - run: .ci/nightly.sh --install dependencies
      - if: ${{ !cancelled() }}
        run: .ci/daily.sh
