name: ci
on: [push]
jobs:
  build:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v4
      - name: kubectl
        uses: "Azure/setup-kubectl@15650b3ad78fff148532a140b8a4c821796b2d6e" # v3.2
      - uses: github/codeql-action/init@v2
      - uses: github/codeql-action/analyze@v2
      - uses: actions/checkout@v4
      # - uses: not/this@v1
      - uses: ./local
      - uses: docker://alpine:3.18
      - uses: acme/${{ matrix.action }}@v1
      - run: |  # writes a file
          cat > x.yml <<EOF
            - uses: nor/this@v1

            uses: nor/this@v2
          EOF
        env:
          A: >-
            uses: nor/that@v1
  call:
    uses: acme/flows/.github/workflows/x.yml@release/v1
