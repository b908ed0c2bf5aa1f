<?xml version="1.0" encoding="utf-8"?>
<oval_definitions xmlns="http://oval.mitre.org/XMLSchema/oval-definitions-5" xmlns:oval="http://oval.mitre.org/XMLSchema/oval-common-5">
<generator><oval:schema_version>5.3</oval:schema_version></generator>
<definitions>
<definition id="oval:com.oracle.elsa:def:20309001" version="501" class="patch">
<metadata>
<title>
ELSA-2030-9001:  rsyslog security update (IMPORTANT)
</title>
<affected family="unix"><platform>Oracle Linux 7</platform></affected>
<reference source="elsa" ref_id="ELSA-2030-9001" ref_url="https://linux.oracle.com/errata/ELSA-2030-9001.html"/>
<reference source="CVE" ref_id="CVE-2030-9001" ref_url="https://linux.oracle.com/cve/CVE-2030-9001.html"/>
<description>- heap overflow &amp; more</description>
<advisory>
<severity>IMPORTANT</severity>
<issued date="2030-05-31"/>
<cve cvss3="8.1/CVSS:3.0/AV:N/AC:H/PR:N/UI:N/S:U/C:H/I:H/A:H" href="https://linux.oracle.com/cve/CVE-2030-9001.html">CVE-2030-9001</cve>
</advisory>
</metadata>
<criteria operator="AND">
<criterion test_ref="oval:com.oracle.elsa:tst:1" comment="Oracle Linux 7 is installed"/>
<criteria operator="OR">
<criteria operator="AND">
<criterion test_ref="oval:com.oracle.elsa:tst:2" comment="Oracle Linux arch is aarch64"/>
<criteria operator="OR">
<criteria operator="AND">
<criterion test_ref="oval:com.oracle.elsa:tst:3" comment="rsyslog is earlier than 0:8.24.0-57.0.4.el7_9.3"/>
<criterion test_ref="oval:com.oracle.elsa:tst:4" comment="rsyslog is signed with the Oracle Linux 7 key"/>
</criteria>
<criteria operator="AND">
<criterion test_ref="oval:com.oracle.elsa:tst:5" comment="rsyslog-doc is earlier than 0:8.24.0-57.0.4.el7_9.3"/>
</criteria>
</criteria>
</criteria>
<criteria operator="AND">
<criterion test_ref="oval:com.oracle.elsa:tst:6" comment="Oracle Linux arch is x86_64"/>
<criteria operator="OR">
<criterion test_ref="oval:com.oracle.elsa:tst:7" comment="rsyslog is earlier than 0:8.24.0-57.0.1.el7_9.3"/>
<criterion test_ref="oval:com.oracle.elsa:tst:8" comment="rsyslog-doc is earlier than 0:8.24.0-57.0.4.el7_9.3"/>
</criteria>
</criteria>
</criteria>
</criteria>
</definition>
<definition id="oval:com.oracle.elsa:def:20309002" version="501" class="patch">
<metadata>
<title>ELSA-2030-9002:  nodejs:16 security update (MODERATE)</title>
<reference source="elsa" ref_id="ELSA-2030-9002" ref_url="https://linux.oracle.com/errata/ELSA-2030-9002.html"/>
<reference source="CVE" ref_id="CVE-2030-9002" ref_url="https://linux.oracle.com/cve/CVE-2030-9002.html"/>
<reference source="CVE" ref_id="CVE-2030-9003" ref_url="https://linux.oracle.com/cve/CVE-2030-9003.html"/>
<advisory><severity>MODERATE</severity><issued date="2030-06-01"/></advisory>
</metadata>
<criteria operator="AND">
<criterion test_ref="oval:com.oracle.elsa:tst:11" comment="Oracle Linux 8 is installed"/>
<criterion test_ref="oval:com.oracle.elsa:tst:12" comment="Module nodejs:16 is enabled"/>
<criteria operator="OR">
<criterion test_ref="oval:com.oracle.elsa:tst:13" comment="nodejs is earlier than 1:16.20.2-2.module+el8.8.0+90038+cd"/>
</criteria>
</criteria>
</definition>
<definition id="oval:com.oracle.elsa:def:20309003" version="501" class="patch">
<metadata>
<title>ELSA-2030-9003: openssl security update (IMPORTANT)</title>
<reference source="elsa" ref_id="ELSA-2030-9003" ref_url="https://linux.oracle.com/errata/ELSA-2030-9003.html"/>
<advisory><severity>IMPORTANT</severity><issued date="2030-06-02"/></advisory>
</metadata>
<criteria operator="AND">
<criterion test_ref="oval:com.oracle.elsa:tst:21" comment="Oracle Linux 8 is installed"/>
<criterion test_ref="oval:com.oracle.elsa:tst:22" comment="openssl is earlier than 2:1.1.1g-15.ksplice1.el8_3"/>
<criterion test_ref="oval:com.oracle.elsa:tst:23" comment="openssl is ksplice-based"/>
</criteria>
</definition>
</definitions>
<tests/>
</oval_definitions>
