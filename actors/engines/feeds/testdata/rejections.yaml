# Written for tests.
openssl:
  - CVE-2030-4003 # never enabled
  - CVE-2030-4009
"dnsmasq":
  - "CVE-2030-4010"
