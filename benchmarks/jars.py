#!/usr/bin/env python3
"""Compares the names and findings of jars with those of their true Maven coordinates.

usage: jars.py KEDGECTL WORK_DIR
needs: mvn, and a local database (`kedgectl db update`)
makes: a Markdown table on standard output, and "Names of Java archives" in results/accuracy.md. The exit
       status is 1 if a finding of the local database is lost.

Maven resolves PROJECTS into WORK_DIR/repository, where the path of a jar gives its true coordinates.
The jars are copied to one directory, so that kedge sees only their file names and contents. Findings are
compared twice: with the local database, and with one synthetic advisory for each artifact, which shows
what an advisory published later would find.
"""

import json
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path
from typing import Any

import results_page

BOOT_PARENT = (
    "<parent><groupId>org.springframework.boot</groupId><artifactId>spring-boot-starter-parent"
    "</artifactId><version>2.6.2</version><relativePath/></parent>"
)
STARTERS = (
    "web data-jpa security actuator thymeleaf validation webflux data-redis data-mongodb amqp "
    "oauth2-client test"
)
ADVISORIES = {"local": "the local database", "synthetic": "one synthetic advisory for each JAR"}
PROJECTS = {
    "boot": "".join(f"org.springframework.boot:spring-boot-starter-{it} " for it in STARTERS.split())
    + """org.springframework.kafka:spring-kafka org.postgresql:postgresql mysql:mysql-connector-java
    com.h2database:h2 org.liquibase:liquibase-core org.apache.tomcat.embed:tomcat-embed-jasper""",
    "hibernate": """org.hibernate:hibernate-core:5.4.10.Final org.hibernate:hibernate-c3p0:5.4.10.Final
    org.hibernate:hibernate-ehcache:5.4.10.Final org.hibernate:hibernate-validator:5.2.4.Final
    org.hsqldb:hsqldb:2.5.0 org.apache.derby:derby:10.14.2.0 org.xerial:sqlite-jdbc:3.36.0.3""",
    "kafka": "org.apache.kafka:kafka_2.13:2.8.1 org.apache.kafka:connect-runtime:2.8.1",
    "hadoop": "org.apache.hadoop:hadoop-client:2.10.1",
    "legacy": """org.apache.struts:struts2-core:2.3.30 org.apache.shiro:shiro-web:1.4.0
    com.thoughtworks.xstream:xstream:1.4.10 org.bouncycastle:bcprov-jdk15on:1.60
    org.apache.poi:poi-ooxml:3.17 org.codehaus.groovy:groovy:2.4.3 xerces:xercesImpl:2.11.0
    xalan:xalan:2.7.2 dom4j:dom4j:1.6.1 org.apache.ant:ant:1.9.4 com.squareup.okhttp3:okhttp:4.9.0
    io.grpc:grpc-protobuf:1.40.0 org.springframework:spring-webmvc:4.3.10.RELEASE
    org.apache.xmlgraphics:batik-transcoder:1.10 org.elasticsearch:elasticsearch:7.10.0
    io.undertow:undertow-core:2.0.20.Final org.apache.logging.log4j:log4j-core:2.14.1
    org.apache.tomcat:tomcat-catalina:8.5.50 org.apache.tomcat:tomcat-coyote:8.5.50
    org.apache.activemq:activemq-client:5.15.8""",
}
LIST_GOAL = "org.apache.maven.plugins:maven-dependency-plugin:3.6.1:list"

# Group, artifact and version.
Coordinates = tuple[str, str, str]
# Vulnerability, artifact and version.
Finding = tuple[str, str, str]


def resolve(work: Path) -> set[Coordinates]:
    """Copies the jars of all projects to WORK_DIR/jars and returns their coordinates."""
    repository, truth = work / "repository", set()
    (work / "jars").mkdir(parents=True, exist_ok=True)
    for name, dependencies in PROJECTS.items():
        pom, listing = work / f"{name}.xml", work / f"{name}.txt"
        entries = ""
        for entry in dependencies.split():
            fields = zip(("groupId", "artifactId", "version"), entry.split(":"), strict=False)
            entries += "<dependency>" + "".join(f"<{k}>{v}</{k}>" for k, v in fields) + "</dependency>"
        pom.write_text(
            f"<project><modelVersion>4.0.0</modelVersion>{BOOT_PARENT if name == 'boot' else ''}"
            f"<groupId>example</groupId><artifactId>{name}</artifactId><version>1</version>"
            f"<dependencies>{entries}</dependencies></project>"
        )
        if not listing.exists():
            options = [f"-Dmaven.repo.local={repository}", f"-DoutputFile={listing}"]
            options.append("-DoutputAbsoluteArtifactFilename=true")
            command = ["mvn", "-B", "-q", "-f", str(pom), *options, LIST_GOAL]
            subprocess.run(command, check=True, stdout=sys.stderr)
        for path in re.findall(f"{re.escape(str(repository))}/(\\S+\\.jar)", listing.read_text()):
            *group, artifact, version, _ = path.split("/")
            truth.add((".".join(group), artifact, version))
            shutil.copy(repository / path, work / "jars")
    return truth


def run(command: list[str], environment: dict[str, str]) -> Any:
    done = subprocess.run(command, env=os.environ | environment, check=True, stdout=subprocess.PIPE)
    return json.loads(done.stdout)


def findings(kedgectl: str, target: str, environment: dict[str, str]) -> set[Finding]:
    result = run([kedgectl, "scan", target, "-o", "json"], environment)
    return {
        (it["vulnerability"], it["package"]["name"].split(":")[-1], it["package"]["version"])
        for it in result["findings"]
    }


def synthetic_database(kedgectl: str, work: Path, truth: set[Coordinates]) -> dict[str, str]:
    """Builds a database with one advisory for each artifact; returns the variables that select it."""
    feed = work / "mirror/osv-vulnerabilities.storage.googleapis.com/Maven"
    feed.mkdir(parents=True, exist_ok=True)
    for number, (group, artifact, version) in enumerate(sorted(truth)):
        package = {"ecosystem": "Maven", "name": f"{group}:{artifact}"}
        record = {
            "id": f"TEST-2030-{number}",
            "modified": "2024-01-01T00:00:00Z",
            "affected": [{"package": package, "versions": [version]}],
        }
        (feed / f"{record['id']}.json").write_text(json.dumps(record))
    environment = {"KEDGE_DB_DIR": str(work / "db"), "KEDGE_FEEDS_MIRROR": str(work / "mirror")}
    subprocess.run([kedgectl, "db", "update"], env=os.environ | environment, check=True, stdout=sys.stderr)
    return environment


def count_and_names(names: list[str]) -> str:
    return f"{len(names)} ({', '.join(sorted(set(names)))})" if names else "0"


def main(kedgectl: str, work: Path) -> int:
    truth = resolve(work)
    jars, sbom = f"dir:{work / 'jars'}", work / "truth.cdx.json"
    components = [
        {"type": "library", "name": artifact, "purl": f"pkg:maven/{group}/{artifact}@{version}"}
        for group, artifact, version in sorted(truth)
    ]
    sbom.write_text(json.dumps({"bomFormat": "CycloneDX", "specVersion": "1.6", "components": components}))
    listed = run([kedgectl, "sbom", "generate", jars, "-o", "cyclonedx-json"], {})["components"]
    names = {(it.get("group", ""), it["name"], it.get("version", "")) for it in listed}
    ungrouped = {it for it in truth - names if ("", *it[1:]) in names}
    wrong = sorted(truth - names - ungrouped)
    print(f"| Measure | Result |\n| --- | --- |\n| JARs | {len(truth)} |\n| Correct name | {len(truth & names)} |")
    print(f"| No group | {len(ungrouped)} |")
    print(f"| Wrong group | {count_and_names([':'.join(it) for it in wrong])} |")
    own, is_lost = {it[1:] for it in truth}, False
    for label, environment in (("local", {}), ("synthetic", synthetic_database(kedgectl, work, truth))):
        expected = findings(kedgectl, f"sbom:{sbom}", environment)
        found = findings(kedgectl, jars, environment)
        # Findings for the packages shaded into a jar have no counterpart among the true coordinates.
        extra = {it for it in found - expected if it[1:] in own}
        lost = expected - found
        result = f"{len(expected & found)} of {len(expected)}"
        if lost:
            result += f" (missed: {', '.join(sorted({it[1] for it in lost}))})"
        false_positives = count_and_names([it[1] for it in extra]) if extra else "none"
        print(f"| Findings with {ADVISORIES[label]} | {result}; false positives: {false_positives} |")
        is_lost |= label == "local" and bool(lost)
    return int(is_lost)


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    with results_page.recording("jars", sys.argv[1]):
        if status := main(sys.argv[1], Path(sys.argv[2]).resolve()):
            sys.exit(status)
