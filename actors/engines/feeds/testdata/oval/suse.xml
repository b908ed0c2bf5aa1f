<?xml version="1.0" encoding="UTF-8"?>
<oval_definitions xmlns="http://oval.mitre.org/XMLSchema/oval-definitions-5" xmlns:oval="http://oval.mitre.org/XMLSchema/oval-common-5">
  <generator>
    <oval:schema_version>5.5</oval:schema_version>
    <oval:timestamp>2030-06-05T06:00:00</oval:timestamp>
  </generator>
  <definitions>
    <definition id="oval:org.opensuse.security:def:20309101" version="1" class="vulnerability">
      <metadata>
        <title>CVE-2030-9101</title>
        <affected family="unix"><platform>SUSE Linux Enterprise Server</platform></affected>
        <reference ref_id="Mitre CVE-2030-9101" ref_url="https://cve.mitre.org/cgi-bin/cvename.cgi?name=CVE-2030-9101" source="CVE"/>
        <reference ref_id="SUSE CVE-2030-9101" ref_url="https://www.suse.com/security/cve/CVE-2030-9101" source="SUSE CVE"/>
        <description>    Kerberos forgets a check.    </description>
        <advisory from="security@suse.de">
          <issued date="2030-04-30"/>
          <updated date="2030-06-04"/>
          <severity>Important</severity>
          <cve impact="important" cvss3="7/CVSS:3.1/AV:L/AC:H/PR:L/UI:N/S:U/C:H/I:H/A:H" href="https://www.suse.com/security/cve/CVE-2030-9101/">CVE-2030-9101 at SUSE</cve>
          <cve impact="high" cvss3="7/CVSS:3.1/AV:L/AC:H/PR:L/UI:N/S:U/C:H/I:H/A:H" href="https://nvd.nist.gov/vuln/detail/CVE-2030-9101">CVE-2030-9101 at NVD</cve>
          <bugzilla href="https://bugzilla.suse.com/9000001">SUSE bug 9000001</bugzilla>
          <affected_cpe_list><cpe>cpe:/o:suse:sles:15:sp2</cpe></affected_cpe_list>
        </advisory>
      </metadata>
      <criteria operator="OR">
        <criteria operator="AND">
          <criteria operator="OR">
            <criterion test_ref="oval:org.opensuse.security:tst:1" comment="SUSE Linux Enterprise Desktop 15 SP2 is installed"/>
            <criterion test_ref="oval:org.opensuse.security:tst:2" comment="SUSE Linux Enterprise Server 15 SP2 is installed"/>
          </criteria>
          <criteria operator="OR">
            <criterion test_ref="oval:org.opensuse.security:tst:10" comment="krb5-1.16.3-3.15.1 is installed"/>
            <criterion test_ref="oval:org.opensuse.security:tst:13" comment="python3-cryptography is not affected"/>
          </criteria>
        </criteria>
        <criteria operator="AND">
          <criterion test_ref="oval:org.opensuse.security:tst:3" comment="SUSE Linux Enterprise Server 15 SP1-LTSS is installed"/>
          <criteria operator="OR">
            <criterion test_ref="oval:org.opensuse.security:tst:11" comment="krb5-1.15.2-6.9 is installed"/>
          </criteria>
        </criteria>
        <criteria operator="AND">
          <criterion test_ref="oval:org.opensuse.security:tst:1" comment="SUSE Linux Enterprise Desktop 15 SP2 is installed"/>
          <criterion test_ref="oval:org.opensuse.security:tst:12" comment="krb5-plugin is affected"/>
        </criteria>
      </criteria>
    </definition>
  </definitions>
  <tests>
    <rpminfo_test id="oval:org.opensuse.security:tst:1" version="1" comment="sled-release is ==15.2" check="at least one" xmlns="http://oval.mitre.org/XMLSchema/oval-definitions-5#linux"><object object_ref="oval:org.opensuse.security:obj:1"/><state state_ref="oval:org.opensuse.security:ste:2"/></rpminfo_test>
    <rpminfo_test id="oval:org.opensuse.security:tst:2" version="1" comment="sles-release is ==15.2" check="at least one" xmlns="http://oval.mitre.org/XMLSchema/oval-definitions-5#linux"><object object_ref="oval:org.opensuse.security:obj:2"/><state state_ref="oval:org.opensuse.security:ste:2"/></rpminfo_test>
    <rpminfo_test id="oval:org.opensuse.security:tst:3" version="1" comment="sles-ltss-release is ==15.1" check="at least one" xmlns="http://oval.mitre.org/XMLSchema/oval-definitions-5#linux"><object object_ref="oval:org.opensuse.security:obj:3"/><state state_ref="oval:org.opensuse.security:ste:3"/></rpminfo_test>
    <rpminfo_test id="oval:org.opensuse.security:tst:10" version="1" comment="krb5 is &lt;1.16.3-3.15.1 for aarch64,x86_64" check="at least one" xmlns="http://oval.mitre.org/XMLSchema/oval-definitions-5#linux"><object object_ref="oval:org.opensuse.security:obj:10"/><state state_ref="oval:org.opensuse.security:ste:10"/></rpminfo_test>
    <rpminfo_test id="oval:org.opensuse.security:tst:11" version="1" comment="krb5 is &lt;1.15.2-6.9 for aarch64,x86_64" check="at least one" xmlns="http://oval.mitre.org/XMLSchema/oval-definitions-5#linux"><object object_ref="oval:org.opensuse.security:obj:10"/><state state_ref="oval:org.opensuse.security:ste:11"/></rpminfo_test>
    <rpminfo_test id="oval:org.opensuse.security:tst:12" version="1" comment="krb5-plugin is &gt;0" check="at least one" xmlns="http://oval.mitre.org/XMLSchema/oval-definitions-5#linux"><object object_ref="oval:org.opensuse.security:obj:12"/><state state_ref="oval:org.opensuse.security:ste:12"/></rpminfo_test>
    <rpminfo_test id="oval:org.opensuse.security:tst:13" version="1" comment="python3-cryptography is ==0" check="at least one" xmlns="http://oval.mitre.org/XMLSchema/oval-definitions-5#linux"><object object_ref="oval:org.opensuse.security:obj:13"/><state state_ref="oval:org.opensuse.security:ste:13"/></rpminfo_test>
  </tests>
  <objects>
    <rpminfo_object id="oval:org.opensuse.security:obj:1" version="1" xmlns="http://oval.mitre.org/XMLSchema/oval-definitions-5#linux"><name>sled-release</name></rpminfo_object>
    <rpminfo_object id="oval:org.opensuse.security:obj:2" version="1" xmlns="http://oval.mitre.org/XMLSchema/oval-definitions-5#linux"><name>sles-release</name></rpminfo_object>
    <rpminfo_object id="oval:org.opensuse.security:obj:3" version="1" xmlns="http://oval.mitre.org/XMLSchema/oval-definitions-5#linux"><name>sles-ltss-release</name></rpminfo_object>
    <rpminfo_object id="oval:org.opensuse.security:obj:10" version="1" xmlns="http://oval.mitre.org/XMLSchema/oval-definitions-5#linux"><name>krb5</name></rpminfo_object>
    <rpminfo_object id="oval:org.opensuse.security:obj:12" version="1" xmlns="http://oval.mitre.org/XMLSchema/oval-definitions-5#linux"><name>krb5-plugin</name></rpminfo_object>
    <rpminfo_object id="oval:org.opensuse.security:obj:13" version="1" xmlns="http://oval.mitre.org/XMLSchema/oval-definitions-5#linux"><name>python3-cryptography</name></rpminfo_object>
  </objects>
  <states>
    <rpminfo_state id="oval:org.opensuse.security:ste:2" version="1" xmlns="http://oval.mitre.org/XMLSchema/oval-definitions-5#linux"><version operation="equals">15.2</version></rpminfo_state>
    <rpminfo_state id="oval:org.opensuse.security:ste:3" version="1" xmlns="http://oval.mitre.org/XMLSchema/oval-definitions-5#linux"><version operation="equals">15.1</version></rpminfo_state>
    <rpminfo_state id="oval:org.opensuse.security:ste:10" version="1" xmlns="http://oval.mitre.org/XMLSchema/oval-definitions-5#linux"><arch datatype="string" operation="pattern match">(aarch64|x86_64)</arch><evr datatype="evr_string" operation="less than">0:1.16.3-3.15.1</evr></rpminfo_state>
    <rpminfo_state id="oval:org.opensuse.security:ste:11" version="1" xmlns="http://oval.mitre.org/XMLSchema/oval-definitions-5#linux"><arch datatype="string" operation="pattern match">(aarch64|x86_64)</arch><evr datatype="evr_string" operation="less than">0:1.15.2-6.9</evr></rpminfo_state>
    <rpminfo_state id="oval:org.opensuse.security:ste:12" version="1" xmlns="http://oval.mitre.org/XMLSchema/oval-definitions-5#linux"><evr datatype="evr_string" operation="greater than">0:0-0</evr></rpminfo_state>
    <rpminfo_state id="oval:org.opensuse.security:ste:13" version="1" xmlns="http://oval.mitre.org/XMLSchema/oval-definitions-5#linux"><version operation="equals">0</version></rpminfo_state>
  </states>
</oval_definitions>
