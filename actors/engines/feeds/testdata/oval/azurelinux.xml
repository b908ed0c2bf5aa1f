<oval_definitions xmlns="http://oval.mitre.org/XMLSchema/oval-definitions-5" xmlns:oval="http://oval.mitre.org/XMLSchema/oval-common-5" xmlns:linux-def="http://oval.mitre.org/XMLSchema/oval-definitions-5#linux">
  <generator>
    <oval:product_name>Azure Linux OVAL Definition Generator</oval:product_name>
    <oval:schema_version>5.11</oval:schema_version>
    <oval:timestamp>2030-10-02T12:00:00.000000001Z</oval:timestamp>
  </generator>
  <definitions>
    <definition class="vulnerability" id="oval:com.microsoft.azurelinux:def:101" version="1">
      <metadata>
        <title>CVE-2030-9201 affecting package cmake for versions less than 3.30.3-2</title>
        <affected family="unix"><platform>Azure Linux</platform></affected>
        <reference ref_id="CVE-2030-9201" ref_url="https://nvd.nist.gov/vuln/detail/CVE-2030-9201" source="CVE"/>
        <patchable>true</patchable>
        <advisory_date>2030-10-01T18:58:50Z</advisory_date>
        <advisory_id>101-1</advisory_id>
        <severity>Medium</severity>
        <description>CVE-2030-9201 affecting package cmake for versions less than 3.30.3-2. A patched version of the package is available.</description>
      </metadata>
      <criteria operator="AND"><criterion comment="Package cmake is earlier than 3.30.3-2, affected by CVE-2030-9201" test_ref="oval:com.microsoft.azurelinux:tst:101000"/></criteria>
    </definition>
    <definition class="vulnerability" id="oval:com.microsoft.azurelinux:def:102" version="1">
      <metadata>
        <title>CVE-2030-9202 affecting package cmake 3.30.3-4</title>
        <affected family="unix"><platform>Azure Linux</platform></affected>
        <reference ref_id="CVE-2030-9202" ref_url="https://nvd.nist.gov/vuln/detail/CVE-2030-9202" source="CVE"/>
        <patchable>Not Applicable</patchable>
        <advisory_id>102</advisory_id>
        <severity>Critical</severity>
        <description>CVE-2030-9202 affecting package cmake 3.30.3-4. This CVE either no longer is or was never applicable.</description>
      </metadata>
      <criteria operator="AND"><criterion comment="Package cmake is installed with version 3.30.3-4 or earlier" test_ref="oval:com.microsoft.azurelinux:tst:102000"/></criteria>
    </definition>
    <definition class="vulnerability" id="oval:com.microsoft.azurelinux:def:103" version="1">
      <metadata>
        <title>CVE-2030-9203 affecting package syslinux 6.04-9</title>
        <affected family="unix"><platform>Azure Linux</platform></affected>
        <reference ref_id="CVE-2030-9203" ref_url="https://nvd.nist.gov/vuln/detail/CVE-2030-9203" source="CVE"/>
        <patchable>false</patchable>
        <advisory_id>103</advisory_id>
        <severity>Medium</severity>
        <description>CVE-2030-9203 affecting package syslinux 6.04-9. No patch is available currently.</description>
      </metadata>
      <criteria operator="AND"><criterion comment="Package syslinux is installed with version 6.04-9 or earlier" test_ref="oval:com.microsoft.azurelinux:tst:103000"/></criteria>
    </definition>
  </definitions>
  <tests>
    <linux-def:rpminfo_test check="at least one" comment="Package cmake is earlier than 3.30.3-2, affected by CVE-2030-9201" id="oval:com.microsoft.azurelinux:tst:101000" version="1"><linux-def:object object_ref="oval:com.microsoft.azurelinux:obj:101001"/><linux-def:state state_ref="oval:com.microsoft.azurelinux:ste:101002"/></linux-def:rpminfo_test>
    <linux-def:rpminfo_test check="at least one" comment="Package cmake is installed with version 3.30.3-4 or earlier" id="oval:com.microsoft.azurelinux:tst:102000" version="1"><linux-def:object object_ref="oval:com.microsoft.azurelinux:obj:102001"/><linux-def:state state_ref="oval:com.microsoft.azurelinux:ste:102002"/></linux-def:rpminfo_test>
    <linux-def:rpminfo_test check="at least one" comment="Package syslinux is installed with version 6.04-9 or earlier" id="oval:com.microsoft.azurelinux:tst:103000" version="1"><linux-def:object object_ref="oval:com.microsoft.azurelinux:obj:103001"/><linux-def:state state_ref="oval:com.microsoft.azurelinux:ste:103002"/></linux-def:rpminfo_test>
  </tests>
  <objects>
    <linux-def:rpminfo_object id="oval:com.microsoft.azurelinux:obj:101001" version="1"><linux-def:name>cmake</linux-def:name></linux-def:rpminfo_object>
    <linux-def:rpminfo_object id="oval:com.microsoft.azurelinux:obj:102001" version="1"><linux-def:name>cmake</linux-def:name></linux-def:rpminfo_object>
    <linux-def:rpminfo_object id="oval:com.microsoft.azurelinux:obj:103001" version="1"><linux-def:name>syslinux</linux-def:name></linux-def:rpminfo_object>
  </objects>
  <states>
    <linux-def:rpminfo_state id="oval:com.microsoft.azurelinux:ste:101002" version="1"><linux-def:evr datatype="evr_string" operation="less than">0:3.30.3-2.azl3</linux-def:evr></linux-def:rpminfo_state>
    <linux-def:rpminfo_state id="oval:com.microsoft.azurelinux:ste:102002" version="1"><linux-def:evr datatype="evr_string" operation="less than or equal">0:3.30.3-4.azl3</linux-def:evr></linux-def:rpminfo_state>
    <linux-def:rpminfo_state id="oval:com.microsoft.azurelinux:ste:103002" version="1"><linux-def:evr datatype="evr_string" operation="less than or equal">0:6.04-9.azl3</linux-def:evr></linux-def:rpminfo_state>
  </states>
</oval_definitions>
