lockfileVersion: '6.0'

settings:
  autoInstallPeers: true

dependencies:
  '@babel/core':
    specifier: ^7.1.0
    version: 7.1.0

packages:

  /@babel/core@7.1.0:
    resolution: {integrity: sha512-AAAA}
    dependencies:
      debug: 4.3.4(supports-color@8.1.1)
      milliseconds: /ms@2.1.2
      local: link:../local
    dev: false

  /debug@4.3.4(supports-color@8.1.1):
    resolution: {integrity: sha512-BBBB}
    dependencies:
      ms: 2.1.2
      supports-color: 8.1.1
    dev: false

  /ms@2.1.2:
    resolution: {integrity: sha512-CCCC}
    dev: false

  /supports-color@8.1.1:
    resolution: {integrity: sha512-DDDD}
    dev: true

  '@codeload.example.org/forked/tar.gz/abc':
    resolution: {tarball: https://codeload.example.org/forked/tar.gz/abc}
    name: forked
    version: 0.2.0
    dev: false
