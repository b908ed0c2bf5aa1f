---
lockfileVersion: '9.0'

importers:

  .:
    packageManagerDependencies: {}

---
lockfileVersion: '9.0'

settings:
  autoInstallPeers: true
  excludeLinksFromLockfile: false

importers:

  .:
    dependencies:
      '@babel/core':
        specifier: ^7.1.0
        version: 7.1.0(supports-color@8.1.1)

packages:

  '@babel/core@7.1.0':
    resolution: {integrity: sha512-AAAA}
    engines: {node: '>=6.9.0'}

  debug@4.3.4:
    resolution: {integrity: sha512-BBBB}
    peerDependencies:
      supports-color: '*'

  ms@2.1.2:
    resolution: {integrity: sha512-CCCC}

  supports-color@8.1.1:
    resolution: {integrity: sha512-DDDD}
    cpu: [x64, arm64]

  forked@https://codeload.example.org/forked/tar.gz/abc:
    resolution: {tarball: https://codeload.example.org/forked/tar.gz/abc}
    version: 0.2.0

snapshots:

  '@babel/core@7.1.0(supports-color@8.1.1)':
    dependencies:
      debug: 4.3.4(supports-color@8.1.1)
      milliseconds: ms@2.1.2

  debug@4.3.4(supports-color@8.1.1):
    dependencies:
      ms: 2.1.2
    optionalDependencies:
      supports-color: 8.1.1

  forked@https://codeload.example.org/forked/tar.gz/abc: {}

  ms@2.1.2: {}

  supports-color@8.1.1: {}
