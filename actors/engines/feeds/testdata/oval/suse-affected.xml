<?xml version="1.0" encoding="UTF-8"?>
<oval_definitions xmlns="http://oval.mitre.org/XMLSchema/oval-definitions-5" xmlns:oval="http://oval.mitre.org/XMLSchema/oval-common-5">
  <generator>
    <oval:schema_version>5.5</oval:schema_version>
    <oval:timestamp>2030-06-05T06:00:00</oval:timestamp>
  </generator>
  <definitions>
    <definition id="oval:org.opensuse.security:def:20309111" version="1" class="vulnerability">
      <metadata>
        <title>CVE-2030-9111</title>
        <affected family="unix"><platform>SUSE Linux Enterprise Server</platform></affected>
        <reference ref_id="Mitre CVE-2030-9111" ref_url="https://cve.mitre.org/cgi-bin/cvename.cgi?name=CVE-2030-9111" source="CVE"/>
        <reference ref_id="SUSE CVE-2030-9111" ref_url="https://www.suse.com/security/cve/CVE-2030-9111" source="SUSE CVE"/>
        <description>
    A browser runs what it should show.
    </description>
        <advisory from="security@suse.de">
          <issued date="2030-05-14"/>
          <updated date="2030-06-04"/>
          <severity>Important</severity>
          <cve impact="important" cvss3="6.5/CVSS:3.1/AV:N/AC:L/PR:N/UI:N/S:U/C:N/I:L/A:L" cvss4="6.9/CVSS:4.0/AV:N/AC:L/AT:N/PR:N/UI:N/VC:N/VI:L/VA:L/SC:N/SI:N/SA:N" href="https://www.suse.com/security/cve/CVE-2030-9111/">CVE-2030-9111 at SUSE</cve>
          <cve href="https://nvd.nist.gov/vuln/detail/CVE-2030-9111">CVE-2030-9111 at NVD</cve>
        </advisory>
      </metadata>
      <criteria operator="AND">
        <criteria operator="OR">
          <criterion test_ref="oval:org.opensuse.security:tst:21" comment="SUSE Linux Enterprise Server 16.0 is installed"/>
          <criterion test_ref="oval:org.opensuse.security:tst:22" comment="SUSE Linux Enterprise Server for SAP applications 16.0 is installed"/>
        </criteria>
        <criteria operator="OR">
          <criterion test_ref="oval:org.opensuse.security:tst:31" comment="MozillaFirefox is affected"/>
        </criteria>
      </criteria>
    </definition>
    <definition id="oval:org.opensuse.security:def:20309112" version="1" class="vulnerability">
      <metadata>
        <title>CVE-2030-9112</title>
        <affected family="unix"><platform>SUSE Linux Enterprise Server</platform></affected>
        <reference ref_id="Mitre CVE-2030-9112" ref_url="https://cve.mitre.org/cgi-bin/cvename.cgi?name=CVE-2030-9112" source="CVE"/>
        <reference ref_id="SUSE CVE-2030-9112" ref_url="https://www.suse.com/security/cve/CVE-2030-9112" source="SUSE CVE"/>
        <description>
    A mail server relays.
    </description>
        <advisory from="security@suse.de">
          <issued date="2030-05-14"/>
          <updated date="2030-06-04"/>
          <severity>Moderate</severity>
          <cve impact="moderate" cvss3="6.5/CVSS:3.1/AV:N/AC:L/PR:N/UI:N/S:U/C:N/I:L/A:L" cvss4="6.9/CVSS:4.0/AV:N/AC:L/AT:N/PR:N/UI:N/VC:N/VI:L/VA:L/SC:N/SI:N/SA:N" href="https://www.suse.com/security/cve/CVE-2030-9112/">CVE-2030-9112 at SUSE</cve>
          <cve href="https://nvd.nist.gov/vuln/detail/CVE-2030-9112">CVE-2030-9112 at NVD</cve>
        </advisory>
      </metadata>
      <criteria operator="AND">
        <criterion test_ref="oval:org.opensuse.security:tst:21" comment="SUSE Linux Enterprise Server 16.0 is installed"/>
        <criteria operator="OR">
          <criterion test_ref="oval:org.opensuse.security:tst:32" comment="postfix was already fixed"/>
        </criteria>
      </criteria>
    </definition>
    <definition id="oval:org.opensuse.security:def:20309113" version="1" class="vulnerability">
      <metadata>
        <title>CVE-2030-9113</title>
        <affected family="unix"><platform>SUSE Linux Enterprise Server</platform></affected>
        <reference ref_id="Mitre CVE-2030-9113" ref_url="https://cve.mitre.org/cgi-bin/cvename.cgi?name=CVE-2030-9113" source="CVE"/>
        <reference ref_id="SUSE CVE-2030-9113" ref_url="https://www.suse.com/security/cve/CVE-2030-9113" source="SUSE CVE"/>
        <description>
    A kernel forgets whose memory it was.
    </description>
        <advisory from="security@suse.de">
          <issued date="2030-05-14"/>
          <updated date="2030-06-04"/>
          <severity>Important</severity>
          <cve impact="important" cvss3="6.5/CVSS:3.1/AV:N/AC:L/PR:N/UI:N/S:U/C:N/I:L/A:L" cvss4="6.9/CVSS:4.0/AV:N/AC:L/AT:N/PR:N/UI:N/VC:N/VI:L/VA:L/SC:N/SI:N/SA:N" href="https://www.suse.com/security/cve/CVE-2030-9113/">CVE-2030-9113 at SUSE</cve>
          <cve href="https://nvd.nist.gov/vuln/detail/CVE-2030-9113">CVE-2030-9113 at NVD</cve>
        </advisory>
      </metadata>
      <criteria operator="AND">
        <criterion test_ref="oval:org.opensuse.security:tst:23" comment="SUSE Linux Enterprise Server for SAP Applications 15 SP1 is installed"/>
        <criteria operator="OR">
          <criterion test_ref="oval:org.opensuse.security:tst:33" comment="kernel-source-4.12.14-197.105.1 is installed"/>
          <criteria operator="OR">
            <criterion test_ref="oval:org.opensuse.security:tst:34" comment="kernel-default is less than 4.12.14-197.99.1"/>
            <criteria operator="AND">
              <criterion test_ref="oval:org.opensuse.security:tst:35" comment="kernel-default 4.12.14-197.99.1 is installed"/>
              <criterion test_ref="oval:org.opensuse.security:tst:36" comment="no kernel-livepatch-4_12_14-197_99-default is greater or equal than 13-150100.2.1"/>
            </criteria>
            <criteria operator="AND">
              <criterion test_ref="oval:org.opensuse.security:tst:37" comment="kernel-default 4.12.14-197.102.2 is installed"/>
              <criterion test_ref="oval:org.opensuse.security:tst:38" comment="no kernel-livepatch-4_12_14-197_102-default is greater or equal than 8-150100.2.1"/>
            </criteria>
          </criteria>
        </criteria>
      </criteria>
    </definition>
    <definition id="oval:org.opensuse.security:def:20309114" version="1" class="vulnerability">
      <metadata>
        <title>CVE-2030-9114</title>
        <affected family="unix"><platform>SUSE Linux Enterprise Server</platform></affected>
        <reference ref_id="Mitre CVE-2030-9114" ref_url="https://cve.mitre.org/cgi-bin/cvename.cgi?name=CVE-2030-9114" source="CVE"/>
        <reference ref_id="SUSE CVE-2030-9114" ref_url="https://www.suse.com/security/cve/CVE-2030-9114" source="SUSE CVE"/>
        <description>
    Known to one customer.
    </description>
        <advisory from="security@suse.de">
          <issued date="2030-05-14"/>
          <updated date="2030-06-04"/>
          <severity>Low</severity>
          <cve impact="low" cvss3="6.5/CVSS:3.1/AV:N/AC:L/PR:N/UI:N/S:U/C:N/I:L/A:L" cvss4="6.9/CVSS:4.0/AV:N/AC:L/AT:N/PR:N/UI:N/VC:N/VI:L/VA:L/SC:N/SI:N/SA:N" href="https://www.suse.com/security/cve/CVE-2030-9114/">CVE-2030-9114 at SUSE</cve>
          <cve href="https://nvd.nist.gov/vuln/detail/CVE-2030-9114">CVE-2030-9114 at NVD</cve>
        </advisory>
      </metadata>
      <criteria operator="AND">
        <criterion test_ref="oval:org.opensuse.security:tst:24" comment="SUSE Linux Enterprise Server 12 SP5 for a customer is installed"/>
        <criteria operator="OR">
          <criterion test_ref="oval:org.opensuse.security:tst:39" comment="tar-1.34-150600.2.1 is installed"/>
        </criteria>
      </criteria>
    </definition>
    <definition id="oval:org.opensuse.security:def:20309115" version="1" class="vulnerability">
      <metadata>
        <title>CVE-2030-9115</title>
        <affected family="unix"><platform>SUSE Linux Enterprise Server</platform></affected>
        <reference ref_id="Mitre CVE-2030-9115" ref_url="https://cve.mitre.org/cgi-bin/cvename.cgi?name=CVE-2030-9115" source="CVE"/>
        <reference ref_id="SUSE CVE-2030-9115" ref_url="https://www.suse.com/security/cve/CVE-2030-9115" source="SUSE CVE"/>
        <description>
    An archive leaves its folder.
    </description>
        <advisory from="security@suse.de">
          <issued date="2030-05-14"/>
          <updated date="2030-06-04"/>
          <severity>Moderate</severity>
          <cve impact="moderate" cvss3="6.5/CVSS:3.1/AV:N/AC:L/PR:N/UI:N/S:U/C:N/I:L/A:L" cvss4="6.9/CVSS:4.0/AV:N/AC:L/AT:N/PR:N/UI:N/VC:N/VI:L/VA:L/SC:N/SI:N/SA:N" href="https://www.suse.com/security/cve/CVE-2030-9115/">CVE-2030-9115 at SUSE</cve>
          <cve href="https://nvd.nist.gov/vuln/detail/CVE-2030-9115">CVE-2030-9115 at NVD</cve>
        </advisory>
      </metadata>
      <criteria operator="AND">
        <criteria operator="OR">
          <criterion test_ref="oval:org.opensuse.security:tst:25" comment="openSUSE Leap 15.6 is installed"/>
          <criterion test_ref="oval:org.opensuse.security:tst:26" comment="openSUSE Tumbleweed is installed"/>
        </criteria>
        <criteria operator="AND">
          <criterion test_ref="oval:org.opensuse.security:tst:39" comment="tar-1.34-150600.2.1 is installed"/>
          <criterion test_ref="oval:org.opensuse.security:tst:40" comment="tar is signed with openSUSE key"/>
        </criteria>
      </criteria>
    </definition>
  </definitions>
  <tests>
    <rpminfo_test id="oval:org.opensuse.security:tst:21" version="1" comment="SLES-release is ==16.0" check="at least one" xmlns="http://oval.mitre.org/XMLSchema/oval-definitions-5#linux"><object object_ref="oval:org.opensuse.security:obj:1"/><state state_ref="oval:org.opensuse.security:ste:1"/></rpminfo_test>
    <rpminfo_test id="oval:org.opensuse.security:tst:22" version="1" comment="SLES_SAP-release is ==16.0" check="at least one" xmlns="http://oval.mitre.org/XMLSchema/oval-definitions-5#linux"><object object_ref="oval:org.opensuse.security:obj:2"/><state state_ref="oval:org.opensuse.security:ste:1"/></rpminfo_test>
    <rpminfo_test id="oval:org.opensuse.security:tst:23" version="1" comment="SLES_SAP-release is ==15.1" check="at least one" xmlns="http://oval.mitre.org/XMLSchema/oval-definitions-5#linux"><object object_ref="oval:org.opensuse.security:obj:2"/><state state_ref="oval:org.opensuse.security:ste:2"/></rpminfo_test>
    <rpminfo_test id="oval:org.opensuse.security:tst:25" version="1" comment="openSUSE-release is ==15.6" check="at least one" xmlns="http://oval.mitre.org/XMLSchema/oval-definitions-5#linux"><object object_ref="oval:org.opensuse.security:obj:3"/><state state_ref="oval:org.opensuse.security:ste:3"/></rpminfo_test>
    <rpminfo_test id="oval:org.opensuse.security:tst:26" version="1" comment="openSUSE-release is &gt;=20210101" check="at least one" xmlns="http://oval.mitre.org/XMLSchema/oval-definitions-5#linux"><object object_ref="oval:org.opensuse.security:obj:3"/><state state_ref="oval:org.opensuse.security:ste:4"/></rpminfo_test>
    <rpminfo_test id="oval:org.opensuse.security:tst:31" version="1" comment="MozillaFirefox is &gt;0" check="at least one" xmlns="http://oval.mitre.org/XMLSchema/oval-definitions-5#linux"><object object_ref="oval:org.opensuse.security:obj:4"/><state state_ref="oval:org.opensuse.security:ste:5"/></rpminfo_test>
    <rpminfo_test id="oval:org.opensuse.security:tst:32" version="1" comment="postfix is &gt;3.10.2-160000.1.1" check="at least one" xmlns="http://oval.mitre.org/XMLSchema/oval-definitions-5#linux"><object object_ref="oval:org.opensuse.security:obj:5"/><state state_ref="oval:org.opensuse.security:ste:6"/></rpminfo_test>
    <rpminfo_test id="oval:org.opensuse.security:tst:33" version="1" comment="kernel-source is &lt;4.12.14-197.105.1 for aarch64,x86_64" check="at least one" xmlns="http://oval.mitre.org/XMLSchema/oval-definitions-5#linux"><object object_ref="oval:org.opensuse.security:obj:6"/><state state_ref="oval:org.opensuse.security:ste:7"/></rpminfo_test>
    <rpminfo_test id="oval:org.opensuse.security:tst:34" version="1" comment="kernel-default is &lt;4.12.14-197.99.1 for aarch64,x86_64" check="all" xmlns="http://oval.mitre.org/XMLSchema/oval-definitions-5#linux"><object object_ref="oval:org.opensuse.security:obj:7"/><state state_ref="oval:org.opensuse.security:ste:8"/></rpminfo_test>
    <rpminfo_test id="oval:org.opensuse.security:tst:35" version="1" comment="kernel-default is ==4.12.14-197.99.1" check="at least one" xmlns="http://oval.mitre.org/XMLSchema/oval-definitions-5#linux"><object object_ref="oval:org.opensuse.security:obj:7"/><state state_ref="oval:org.opensuse.security:ste:9"/></rpminfo_test>
    <rpminfo_test id="oval:org.opensuse.security:tst:36" version="1" comment="kernel-livepatch-4_12_14-197_99-default is &gt;=13-150100.2.1" check="none satisfy" xmlns="http://oval.mitre.org/XMLSchema/oval-definitions-5#linux"><object object_ref="oval:org.opensuse.security:obj:8"/><state state_ref="oval:org.opensuse.security:ste:10"/></rpminfo_test>
    <rpminfo_test id="oval:org.opensuse.security:tst:37" version="1" comment="kernel-default is ==4.12.14-197.102.2" check="at least one" xmlns="http://oval.mitre.org/XMLSchema/oval-definitions-5#linux"><object object_ref="oval:org.opensuse.security:obj:7"/><state state_ref="oval:org.opensuse.security:ste:11"/></rpminfo_test>
    <rpminfo_test id="oval:org.opensuse.security:tst:38" version="1" comment="kernel-livepatch-4_12_14-197_102-default is &gt;=8-150100.2.1" check="none satisfy" xmlns="http://oval.mitre.org/XMLSchema/oval-definitions-5#linux"><object object_ref="oval:org.opensuse.security:obj:9"/><state state_ref="oval:org.opensuse.security:ste:12"/></rpminfo_test>
    <rpminfo_test id="oval:org.opensuse.security:tst:39" version="1" comment="tar is &lt;1.34-150600.2.1 for aarch64,x86_64" check="at least one" xmlns="http://oval.mitre.org/XMLSchema/oval-definitions-5#linux"><object object_ref="oval:org.opensuse.security:obj:10"/><state state_ref="oval:org.opensuse.security:ste:13"/></rpminfo_test>
    <rpminfo_test id="oval:org.opensuse.security:tst:40" version="1" comment="tar is signed with openSUSE key" check="all" xmlns="http://oval.mitre.org/XMLSchema/oval-definitions-5#linux"><object object_ref="oval:org.opensuse.security:obj:10"/><state state_ref="oval:org.opensuse.security:ste:15"/></rpminfo_test>
    <uname_test id="oval:org.opensuse.security:tst:24" version="1" comment="kernel version 4.4.*ACME is currently running" check="at least one" xmlns="http://oval.mitre.org/XMLSchema/oval-definitions-5#unix"><object object_ref="oval:org.opensuse.security:obj:11"/><state state_ref="oval:org.opensuse.security:ste:14"/></uname_test>
  </tests>
  <objects>
    <rpminfo_object id="oval:org.opensuse.security:obj:1" version="1" xmlns="http://oval.mitre.org/XMLSchema/oval-definitions-5#linux"><name>SLES-release</name></rpminfo_object>
    <rpminfo_object id="oval:org.opensuse.security:obj:2" version="1" xmlns="http://oval.mitre.org/XMLSchema/oval-definitions-5#linux"><name>SLES_SAP-release</name></rpminfo_object>
    <rpminfo_object id="oval:org.opensuse.security:obj:3" version="1" xmlns="http://oval.mitre.org/XMLSchema/oval-definitions-5#linux"><name>openSUSE-release</name></rpminfo_object>
    <rpminfo_object id="oval:org.opensuse.security:obj:4" version="1" xmlns="http://oval.mitre.org/XMLSchema/oval-definitions-5#linux"><name>MozillaFirefox</name></rpminfo_object>
    <rpminfo_object id="oval:org.opensuse.security:obj:5" version="1" xmlns="http://oval.mitre.org/XMLSchema/oval-definitions-5#linux"><name>postfix</name></rpminfo_object>
    <rpminfo_object id="oval:org.opensuse.security:obj:6" version="1" xmlns="http://oval.mitre.org/XMLSchema/oval-definitions-5#linux"><name>kernel-source</name></rpminfo_object>
    <rpminfo_object id="oval:org.opensuse.security:obj:7" version="1" xmlns="http://oval.mitre.org/XMLSchema/oval-definitions-5#linux"><name>kernel-default</name></rpminfo_object>
    <rpminfo_object id="oval:org.opensuse.security:obj:8" version="1" xmlns="http://oval.mitre.org/XMLSchema/oval-definitions-5#linux"><name>kernel-livepatch-4_12_14-197_99-default</name></rpminfo_object>
    <rpminfo_object id="oval:org.opensuse.security:obj:9" version="1" xmlns="http://oval.mitre.org/XMLSchema/oval-definitions-5#linux"><name>kernel-livepatch-4_12_14-197_102-default</name></rpminfo_object>
    <rpminfo_object id="oval:org.opensuse.security:obj:10" version="1" xmlns="http://oval.mitre.org/XMLSchema/oval-definitions-5#linux"><name>tar</name></rpminfo_object>
    <uname_object id="oval:org.opensuse.security:obj:11" version="1" xmlns="http://oval.mitre.org/XMLSchema/oval-definitions-5#unix"/>
  </objects>
  <states>
    <rpminfo_state id="oval:org.opensuse.security:ste:1" version="1" xmlns="http://oval.mitre.org/XMLSchema/oval-definitions-5#linux"><version operation="equals">16.0</version></rpminfo_state>
    <rpminfo_state id="oval:org.opensuse.security:ste:2" version="1" xmlns="http://oval.mitre.org/XMLSchema/oval-definitions-5#linux"><version operation="equals">15.1</version></rpminfo_state>
    <rpminfo_state id="oval:org.opensuse.security:ste:3" version="1" xmlns="http://oval.mitre.org/XMLSchema/oval-definitions-5#linux"><version operation="equals">15.6</version></rpminfo_state>
    <rpminfo_state id="oval:org.opensuse.security:ste:4" version="1" xmlns="http://oval.mitre.org/XMLSchema/oval-definitions-5#linux"><evr datatype="evr_string" operation="greater than or equal">0:20210101-0</evr></rpminfo_state>
    <rpminfo_state id="oval:org.opensuse.security:ste:5" version="1" xmlns="http://oval.mitre.org/XMLSchema/oval-definitions-5#linux"><evr datatype="evr_string" operation="greater than">0:0-0</evr></rpminfo_state>
    <rpminfo_state id="oval:org.opensuse.security:ste:6" version="1" xmlns="http://oval.mitre.org/XMLSchema/oval-definitions-5#linux"><evr datatype="evr_string" operation="greater than">0:3.10.2-160000.1.1</evr></rpminfo_state>
    <rpminfo_state id="oval:org.opensuse.security:ste:7" version="1" xmlns="http://oval.mitre.org/XMLSchema/oval-definitions-5#linux"><arch datatype="string" operation="pattern match">(aarch64|x86_64)</arch><evr datatype="evr_string" operation="less than">0:4.12.14-197.105.1</evr></rpminfo_state>
    <rpminfo_state id="oval:org.opensuse.security:ste:8" version="1" xmlns="http://oval.mitre.org/XMLSchema/oval-definitions-5#linux"><arch datatype="string" operation="pattern match">(aarch64|x86_64)</arch><evr datatype="evr_string" operation="less than">0:4.12.14-197.99.1</evr></rpminfo_state>
    <rpminfo_state id="oval:org.opensuse.security:ste:9" version="1" xmlns="http://oval.mitre.org/XMLSchema/oval-definitions-5#linux"><evr datatype="evr_string" operation="equals">0:4.12.14-197.99.1</evr></rpminfo_state>
    <rpminfo_state id="oval:org.opensuse.security:ste:10" version="1" xmlns="http://oval.mitre.org/XMLSchema/oval-definitions-5#linux"><evr datatype="evr_string" operation="greater than or equal">0:13-150100.2.1-0</evr></rpminfo_state>
    <rpminfo_state id="oval:org.opensuse.security:ste:11" version="1" xmlns="http://oval.mitre.org/XMLSchema/oval-definitions-5#linux"><evr datatype="evr_string" operation="equals">0:4.12.14-197.102.2</evr></rpminfo_state>
    <rpminfo_state id="oval:org.opensuse.security:ste:12" version="1" xmlns="http://oval.mitre.org/XMLSchema/oval-definitions-5#linux"><evr datatype="evr_string" operation="greater than or equal">0:8-150100.2.1-0</evr></rpminfo_state>
    <rpminfo_state id="oval:org.opensuse.security:ste:13" version="1" xmlns="http://oval.mitre.org/XMLSchema/oval-definitions-5#linux"><arch datatype="string" operation="pattern match">(aarch64|x86_64)</arch><evr datatype="evr_string" operation="less than">0:1.34-150600.2.1</evr></rpminfo_state>
    <rpminfo_state id="oval:org.opensuse.security:ste:15" version="1" xmlns="http://oval.mitre.org/XMLSchema/oval-definitions-5#linux"><signature_keyid operation="equals">0123456789abcdef</signature_keyid></rpminfo_state>
    <uname_state id="oval:org.opensuse.security:ste:14" version="1" xmlns="http://oval.mitre.org/XMLSchema/oval-definitions-5#unix"><os_release operation="pattern match">4.4.*ACME</os_release></uname_state>
  </states>
</oval_definitions>
