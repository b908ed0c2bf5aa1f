snapcraft-version: 8.2.1
snapcraft-os-release-id: ubuntu
snapcraft-os-release-version-id: '24.04'
name: pc-tools
version: 24-0.1
summary: Tools for a machine
description: |
  version: 6.6.6 is text here
base: core24
grade: stable
confinement: strict
architectures:
- amd64
parts:
  tools:
    plugin: nil
    stage-packages:
    - grub-common=1
primed-stage-packages:
- grub-common=2.12-1ubuntu7
- libc6:i386=2.39-0ubuntu8
