<?xml version="1.0" encoding="UTF-8"?>
<updates>
  <update author="linux-security@amazon.com" from="linux-security@amazon.com" status="final" type="security" version="1.4">
    <id>ALAS2-2030-939</id>
    <title>Amazon Linux 2 - ALAS2-2030-939: critical priority package update for kernel</title>
    <issued date="2030-01-03 22:10" />
    <updated date="2030-01-05 22:11" />
    <severity>critical</severity>
    <description>Package updates are available for Amazon Linux 2 that fix the following vulnerabilities:
CVE-2030-9301: speculation</description>
    <references>
      <reference href="http://cve.mitre.org/cgi-bin/cvename.cgi?name=CVE-2030-9301" id="CVE-2030-9301" title="" type="cve" />
      <reference href="https://access.redhat.com/errata/RHSA-2030:0007" id="RHSA-2030:0007" title="" type="redhat" />
    </references>
    <pkglist>
      <collection short="amazon-linux-2---core">
        <name>Amazon Linux 2</name>
        <package arch="x86_64" epoch="1" name="openssl-libs" release="12.amzn2.0.3" version="1.0.2k"><filename>Packages/openssl-libs-1.0.2k-12.amzn2.0.3.x86_64.rpm</filename></package>
        <package arch="aarch64" epoch="1" name="openssl-libs" release="12.amzn2.0.3" version="1.0.2k"><filename>Packages/openssl-libs-1.0.2k-12.amzn2.0.3.aarch64.rpm</filename></package>
        <package arch="src" epoch="1" name="openssl" release="12.amzn2.0.3" version="1.0.2k"><filename>Packages/openssl-1.0.2k-12.amzn2.0.3.src.rpm</filename></package>
      </collection>
    </pkglist>
  </update>
  <update from="x" status="final" type="bugfix" version="1.0">
    <id>ALAS2-2030-940</id>
    <pkglist><collection><package arch="x86_64" epoch="0" name="bash" release="1" version="5"/></collection></pkglist>
  </update>
</updates>
