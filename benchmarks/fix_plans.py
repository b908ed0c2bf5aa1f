#!/usr/bin/env python3
"""Applies fix plans with real package managers, and compares each prediction with a scan of the rebuilt image.

usage: fix_plans.py KEDGECTL MIRROR WORK_DIR [PROJECT…]
needs: root, debootstrap, pip 22.3 or later, npm, Maven, Go and Cargo, each with its own configuration.

MIRROR is a directory of feeds, as for `kedgectl db update --mirror`. WORK_DIR keeps the database and the Debian root
for the next run, and each project's files, plans and log. The script prints a table, every difference, and the time
that the plan adds to each scan. If all projects ran, it updates the fix plan sections of results/policies.md. The
installed packages are vulnerable, and the script does not run the projects.
"""

import hashlib
import io
import json
import os
import re
import shutil
import statistics
import subprocess
import sys
import tarfile
import time
from collections import Counter
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import results_page

Json = dict[str, Any]
Findings = Counter[tuple[str, str]]  # (vulnerability, package)

# The versions of Debian 11.0, by binary package. Debian's mirrors serve only the last point release.
DEBIAN_11_0 = {
    "dpkg": "1.20.9", "gpgv": "2.2.27-2", "libgnutls30": "3.7.1-5", "libssl1.1": "1.1.1k-1", "libtirpc3": "1.3.1-1",
    "util-linux": "2.36.1-8", "zlib1g": "1:1.2.11.dfsg-2", "curl": "7.74.0-1.3",
}
DPKG_STATUS = "var/lib/dpkg/status"
TIMED_ROUNDS = 41
TOOLS = {"pip": "pip -V", "npm": "npm -v", "Maven": "mvn -v", "Go": "go version", "Cargo": "cargo -V"}


def stop_rule(comparison: str, severity: str) -> Json:
    params = {"package_type": "all", "severity_comparison": comparison, "severity": severity}
    return {"id": severity, "gate": "vulnerabilities", "trigger": "package", "action": "STOP",
            "params": [{"name": name, "value": value} for name, value in params.items()]}


# Without NVD, most findings for Go and Debian are unrated, and the default policy would require no step for them.
POLICY = {
    "id": "benchmark", "name": "High or unrated", "version": "2", "allowlists": [],
    "rule_sets": [{"id": "rules", "name": "Rules", "version": "2", "artifact_type": "image",
                   "rules": [stop_rule(">=", "high"), stop_rule("=", "unknown")]}],
    "mappings": [{"id": "all", "name": "All", "registry": "*", "repository": "*", "image": {"type": "tag", "value": "*"},
                  "rule_set_ids": ["rules"], "allowlist_ids": []}],
}


@dataclass(frozen=True)
class Base:
    name: str
    is_old: bool = False
    python_packages: str = ""


NO_OS = Base("empty:1")
DEBIAN_OLD, DEBIAN = Base("debian:11.0", True), Base("debian:11.11")
PYTHON_OLD = Base("python:3.11.0", True, "pip==22.3 setuptools==65.5.0")
PYTHON = Base("python:3.11.9", False, "pip==23.0.1 setuptools==65.5.1")


@dataclass(frozen=True)
class Project:
    name: str
    files: dict[str, str]
    build: str  # Installs the project under $ROOT.
    lock: str = "true"  # Creates the lock file, before the first build only.
    base: Base = NO_OS
    candidate: Base | None = None
    os_packages: str = ""


def pypi(name: str, requirements: str, base: Base = NO_OS, candidate: Base | None = None) -> Project:
    files = {"requirements.txt": "".join(f"{line}\n" for line in requirements.split())}
    return Project(name, files, "pip install -r requirements.txt", base=base, candidate=candidate)


def npm(name: str, dependencies: dict[str, str], lock: str = "npm install") -> Project:
    files = {"package.json": json.dumps({"name": name, "version": "1.0.0", "dependencies": dependencies})}
    return Project(name, files, 'npm ci && cp -r package*.json node_modules "$ROOT/app"', lock)


def coordinates(text: str) -> str:
    return "".join(f"<{tag}>{part}</{tag}>" for tag, part in zip(("groupId", "artifactId", "version"), text.split(":"), strict=False))


def maven(name: str, dependencies: str, head: str = "") -> Project:
    entries = "".join(f"<dependency>{coordinates(it)}</dependency>\n" for it in dependencies.split())
    pom = (f"<project><modelVersion>4.0.0</modelVersion>{coordinates(f'example:{name}:1')}\n{head}\n"
           f"<dependencyManagement><dependencies>\n</dependencies></dependencyManagement>\n"
           f"<dependencies>\n{entries}</dependencies></project>\n")
    build = 'mvn -B -q dependency:copy-dependencies -DoutputDirectory="$ROOT/app/lib"'
    if "spring-boot-starter-parent" in head:
        build = 'rm -rf target && mvn -B -q package spring-boot:repackage && cp target/*.jar "$ROOT/app"'
    return Project(name, {"pom.xml": pom}, build)


def go(name: str, modules: str, uses: dict[str, str]) -> Project:
    imports = "".join(f'import "{path}"\n' for path in uses)
    source = f"package main\n{imports}func main() {{ println({', '.join(uses.values())}) }}\n"
    lock = f"go mod init example.com/{name} && go get {modules} && go mod tidy"
    return Project(name, {"main.go": source}, 'go build -o "$ROOT/app/server" .', lock)


JACKSON = "com.fasterxml.jackson.core:jackson"
BOOT = (f"<parent>{coordinates('org.springframework.boot:spring-boot-starter-parent:2.5.6')}</parent>"
        "<properties><start-class>example.Main</start-class></properties>")
CARGO_TOML = '[package]\nname = "app"\nversion = "1.0.0"\n[workspace]\n[dependencies]\nsmallvec = "1"\ndigest = "0.8"\n'
PROJECTS = [
    pypi("pypi-django", "Django==3.2.4 sqlparse==0.4.1 PyJWT==2.0.0"),
    pypi("pypi-frozen", "Flask==2.0.3 Werkzeug==2.0.3 requests==2.26.0 urllib3==1.26.4 certifi==2021.10.8"),
    pypi("pypi-capped", "requests==2.21.0"),
    npm("npm-direct", {"set-value": "3.0.0", "formidable": "3.5.1", "ms": "0.6.2"}),
    npm("npm-indirect", {"@babel/helpers": "7.12.5", "union-value": "1.0.0"}, "npm install --before 2021-01-01"),
    npm("npm-two-versions", {"set-value": "3.0.0", "union-value": "1.0.0", "ms": "^0.7.0", "debug": "2.1.3"}),
    npm("npm-shared", {"ms": "0.7.0", "debug": "2.1.3"}),
    maven("maven-direct", "commons-io:commons-io:2.5 com.google.guava:guava:29.0-jre org.jsoup:jsoup:1.14.3 "
          "org.apache.httpcomponents:fluent-hc:4.5.10"),
    maven("maven-property", f"{JACKSON}-databind:${{jackson}} {JACKSON}-core:${{jackson}} org.yaml:snakeyaml:${{yaml}}",
          "<properties><jackson>2.9.8</jackson><yaml>1.25</yaml></properties>"),
    maven("maven-optional", "com.google.code.gson:gson:2.8.5 commons-io:commons-io:2.5 org.jsoup:jsoup:1.14.3"),
    maven("maven-family", "io.netty:netty-codec-http2:4.1.50.Final"),
    maven("maven-boot", "org.springframework.boot:spring-boot-starter-web com.google.code.gson:gson", BOOT),
    go("go-direct", "gopkg.in/yaml.v2@v2.2.2 github.com/golang-jwt/jwt/v4@v4.4.2",
       {"gopkg.in/yaml.v2": "yaml.Unmarshal", "github.com/golang-jwt/jwt/v4": "jwt.Parse"}),
    go("go-indirect", "golang.org/x/net@v0.7.0",
       {"golang.org/x/net/idna": "idna.ToASCII", "golang.org/x/net/html": "html.Parse"}),
    Project("cargo", {"Cargo.toml": CARGO_TOML, "src/main.rs": "fn main() {}\n"},
            'cargo fetch --locked && cp Cargo.lock "$ROOT/app"',
            "cargo update smallvec --precise 1.6.0 && cargo update generic-array --precise 0.12.3"),
    Project("os-updates", {}, "true", base=DEBIAN_OLD),
    Project("base-only", {}, 'echo 1 > "$ROOT/app/VERSION"', base=DEBIAN_OLD, candidate=DEBIAN),
    pypi("base-python", "sqlparse==0.4.1", PYTHON_OLD, PYTHON),
    Project("base-curl", {}, "true", base=DEBIAN_OLD, candidate=DEBIAN, os_packages="curl"),
]


@dataclass
class Recipe:
    """The parts of a project that a Dockerfile would contain."""

    directory: Path
    base: Base
    commands: list[str] = field(default_factory=list)  # Run after the project's build.
    os_commands: list[str] = field(default_factory=list)
    remarks: list[str] = field(default_factory=list)


class NotRun(Exception):
    pass


def shell(command: str, directory: Path, root: Path | None = None) -> None:
    environment = os.environ | {
        "CGO_ENABLED": "0", "GOTOOLCHAIN": "local", "PIP_COMPILE": "false", "DEBIAN_FRONTEND": "noninteractive",
        "npm_config_ignore_scripts": "true", "npm_config_audit": "false", "npm_config_fund": "false",
    }
    if root:
        environment |= {"ROOT": str(root), "PIP_PYTHON": str(root / "opt/venv/bin/python")}
    log = directory.parent / "log"
    with log.open("a") as output:
        print(f"$ {command}", file=output, flush=True)
        done = subprocess.run(["sh", "-ec", command], cwd=directory, env=environment, stdout=output, stderr=output)
    if done.returncode:
        raise NotRun(f"`{command}` failed; see {log}")


def backdate(root: Path) -> None:
    """Rewrites dpkg's database to the versions of Debian 11.0, so that apt really upgrades these packages."""
    text = (root / DPKG_STATUS).read_text()
    for name, old in DEBIAN_11_0.items():
        if entry := re.search(rf"^Package: {re.escape(name)}\n(?:.+\n)*?Version: (.+)", text, re.MULTILINE):
            text = text.replace(entry[1], old)
    (root / DPKG_STATUS).write_text(text)


def read_tree(root: Path) -> dict[str, bytes]:
    files = (path for path in sorted(root.rglob("*")) if path.is_file() and not path.is_symlink())
    return {str(path.relative_to(root)): path.read_bytes() for path in files}


def make_layer(below: dict[str, bytes], tree: dict[str, bytes]) -> bytes:
    entries = {path: data for path, data in tree.items() if below.get(path) != data}
    entries |= {str(Path(path).with_name(f".wh.{Path(path).name}")): b"" for path in below if path not in tree}
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as archive:
        for path, data in entries.items():
            entry = tarfile.TarInfo(path)
            entry.size, entry.mode = len(data), 0o755 if data.startswith(b"\x7fELF") else 0o644
            archive.addfile(entry, io.BytesIO(data))
    return buffer.getvalue()


def write_image(path: Path, name: str, layers: list[bytes]) -> str:
    """Writes an archive in the format of `docker save`, and returns it as a target for kedgectl."""
    ids = [hashlib.sha256(layer).hexdigest() for layer in layers]
    config = json.dumps({
        "architecture": "amd64", "os": "linux", "config": {"User": "1000"},
        "rootfs": {"type": "layers", "diff_ids": [f"sha256:{it}" for it in ids]},
    }).encode()
    config_name = f"{hashlib.sha256(config).hexdigest()}.json"
    files = {f"{it}/layer.tar": layer for it, layer in zip(ids, layers, strict=True)}
    manifest = json.dumps([{"Config": config_name, "RepoTags": [name], "Layers": list(files)}]).encode()
    path.write_bytes(make_layer({}, {"manifest.json": manifest, config_name: config} | files))
    return f"docker-archive:{path}"


def set_maven_versions(pom: Path, entries: str) -> None:
    text = pom.read_text()
    for entry in entries.splitlines():
        declared = re.escape(entry.split("<version>")[0]) + "<version>[^<]*</version></dependency>"
        text, count = re.subn(declared, entry, text)
        if not count:
            end = "</dependencies></dependencyManagement>"
            text = text.replace(end, f"{entry}\n{end}")
    pom.write_text(text)


def replace_requirement(path: Path, diff: str) -> bool:
    old, new = (line[1:] for line in diff.splitlines())
    lines = path.read_text().splitlines()
    changed = [new if line.lower() == old.lower() else line for line in lines]
    path.write_text("".join(f"{line}\n" for line in changed))
    return changed != lines


def apply(step: Json, project: Project, recipe: Recipe) -> None:
    """Follows a step's instructions without changing their text."""
    texts = {it["language"]: it["text"] for it in step["instructions"]}
    if project.candidate and texts == {"diff": f"-FROM {project.base.name}\n+FROM {project.candidate.name}"}:
        recipe.base = project.candidate
    elif step["kind"] == "os_packages" and texts:
        recipe.os_commands.append(texts["dockerfile"].removeprefix("RUN "))
    elif "xml" in texts:
        set_maven_versions(recipe.directory / "pom.xml", texts["xml"])
    elif texts.keys() == {"diff", "sh"}:
        if not replace_requirement(recipe.directory / "requirements.txt", texts["diff"]):
            recipe.commands.append(texts["sh"])
    elif "sh" in texts and len(step["instructions"]) == 1:
        shell(texts["sh"], recipe.directory)
    elif step["bundled_in"] == "pip":
        recipe.commands.append("pip install --upgrade pip")
        recipe.remarks.append(f"the step `{step['title']}` has only a description, so the script upgraded pip")
    else:
        raise NotRun(f"the step `{step['title']}` has no instruction that the script can follow")


@dataclass(frozen=True)
class Scan:
    plan: Json
    findings: Findings


class Bench:
    def __init__(self, kedgectl: Path, mirror: Path, work: Path) -> None:
        self.kedgectl, self.work = kedgectl, work
        self.environment = os.environ | {"KEDGE_FEEDS_MIRROR": str(mirror), "KEDGE_DB_DIR": str(work / "db")}
        self.debian = work / "bullseye"
        self.bases: dict[Base, tuple[Path, str]] = {}
        work.mkdir(parents=True, exist_ok=True)
        (work / "policy.json").write_text(json.dumps(POLICY))
        if not (work / "db").exists():
            subprocess.run([kedgectl, "db", "update", "--offline", "--quiet"], env=self.environment, check=True)
        if not self.debian.exists():
            subprocess.run(["debootstrap", "--variant=minbase", "bullseye", self.debian], stdout=sys.stderr, check=True)

    def base(self, base: Base) -> tuple[Path, str]:
        """Returns the base's files and its image. Of Debian, only the files that identify packages are included."""
        if base not in self.bases:
            root = self.work / "bases" / base.name.replace(":", "-")
            shutil.rmtree(root, ignore_errors=True)
            root.mkdir(parents=True)
            for path in (DPKG_STATUS, "etc/os-release", "etc/debian_version") if base != NO_OS else ():
                (root / path).parent.mkdir(parents=True, exist_ok=True)
                shutil.copy(self.debian / path, root / path)
            if base.is_old:
                backdate(root)
            shell("python3 -m venv --without-pip opt/venv", root)
            if base.python_packages:
                shell(f"pip install {base.python_packages}", root, root)
            self.bases[base] = root, write_image(Path(f"{root}.tar"), base.name, [make_layer({}, read_tree(root))])
        return self.bases[base]

    def run_apt(self, commands: list[str], root: Path, directory: Path) -> None:
        system = self.work / "chroot"
        shutil.rmtree(system, ignore_errors=True)
        subprocess.run(["cp", "-a", self.debian, system], check=True)
        shutil.copy(root / DPKG_STATUS, system / DPKG_STATUS)
        for command in commands:
            shell(f"chroot '{system}' sh -c '{command}'", directory)
        shutil.copy(system / DPKG_STATUS, root / DPKG_STATUS)
        shutil.rmtree(system)

    def build(self, project: Project, recipe: Recipe, is_first: bool) -> Scan:
        base_root, _ = self.base(recipe.base)
        root = recipe.directory.with_suffix(".root")
        shutil.copytree(base_root, root, symlinks=True)
        (root / "app").mkdir()
        install = f"apt-get update && apt-get install -y --no-install-recommends {project.os_packages}"
        if commands := [install] * bool(project.os_packages) + recipe.os_commands:
            self.run_apt(commands, root, recipe.directory)
            if is_first:
                backdate(root)
        for command in (project.build, *recipe.commands):
            shell(command, recipe.directory, root)
        if "requirements.txt" in project.files:
            try:
                shell("pip check", recipe.directory, root)
            except NotRun:
                recipe.remarks.append("`pip check` reports a conflict")
        below = read_tree(base_root)
        layers = [make_layer({}, below), make_layer(below, read_tree(root))]
        shutil.rmtree(root)
        image = write_image(recipe.directory.with_suffix(".tar"), f"{project.name}:1", layers)
        return self.scan(image, [recipe.base, project.candidate] if is_first and project.candidate else [], recipe)

    def scan(self, image: str, bases: list[Base], recipe: Recipe) -> Scan:
        command = [str(self.kedgectl), "scan", image, "--offline", "--quiet", "--by-cve", "--catalogers=+cargo-lock",
                   f"--policy={self.work / 'policy.json'}", "--fail-on-policy", "--fix-plan", "-o", "json",
                   *(f"--base={self.base(it)[1]}" for it in bases)]
        done = subprocess.run(command, env=self.environment, capture_output=True, text=True)
        if not done.stdout:
            raise NotRun(f"the scan failed: {done.stderr.strip()}")
        recipe.directory.with_suffix(".json").write_text(done.stdout)
        result = json.loads(done.stdout)
        # The gate's exit code confirms the verdict without the plan's own code.
        expected = {"passed": 0, "warning": 0, "incomplete": 1, "blocked": 2}[result["fix_plan"]["now"]["verdict"]]
        if done.returncode != expected:
            recipe.remarks.append(f"the scan exits with {done.returncode}, but its verdict means {expected}")
        return Scan(result["fix_plan"], Counter((it["vulnerability"], it["package"]["name"]) for it in result["findings"]))

    def time_scans(self, project: Project) -> tuple[float, float]:
        """Returns the median milliseconds of a scan, and of the difference to the next scan, which has a plan."""
        image = f"docker-archive:{self.work / 'projects' / project.name / 'now.tar'}"
        command = [str(self.kedgectl), "scan", image, "--offline", "--quiet", "--catalogers=+cargo-lock",
                   f"--policy={self.work / 'policy.json'}", "-o", "json"]
        without: list[float] = []
        with_plan: list[float] = []
        for times, flags in [(without, []), (with_plan, ["--fix-plan"])] * TIMED_ROUNDS:
            began = time.perf_counter()
            subprocess.run([*command, *flags], env=self.environment, capture_output=True, check=True)
            times.append((time.perf_counter() - began) * 1000)
        return statistics.median(without), statistics.median(b - a for a, b in zip(without, with_plan, strict=True))

    def measure(self, project: Project, differences: list[str]) -> list[str]:
        """Returns the cells of the project's row."""
        first = Recipe(self.work / "projects" / project.name / "now", project.base)
        shutil.rmtree(first.directory.parent, ignore_errors=True)
        (first.directory / "src").mkdir(parents=True)
        for path, text in project.files.items():
            (first.directory / path).write_text(text)
        shell(project.lock, first.directory)
        now = self.build(project, first, True)
        differences += (f"{project.name}, now: {remark}" for remark in first.remarks)
        every = now.plan["steps"]
        required = [step for step in every if step["required"]]
        cells = [f"{len(required)} of {len(every)}", outcome(now.plan["now"])]
        scans = {0: now}
        for stage, steps in (("required", required), ("all", every)):
            recipe = Recipe(first.directory.with_name(stage), project.base)
            try:
                if len(steps) not in scans:
                    shutil.copytree(first.directory, recipe.directory, symlinks=True)
                    for step in steps:
                        apply(step, project, recipe)
                    scans[len(steps)] = self.build(project, recipe, False)
                    recipe.remarks += compare(now.findings, steps, scans[len(steps)].findings)
                actual = outcome(scans[len(steps)].plan["now"])
            except NotRun as error:
                actual = "not run"
                recipe.remarks.append(str(error))
            cells += [outcome(now.plan[f"after_{stage}"]), actual]
            differences += (f"{project.name}, {stage} steps: {remark}" for remark in recipe.remarks)
        return cells


def outcome(state: Json) -> str:
    count = sum(state["findings"][it] for it in ("critical", "high", "medium", "low", "negligible", "unknown"))
    return f"{count}, {state['verdict']}" + (" (estimate)" if state["estimate"] else "")


def compare(before: Findings, steps: list[Json], actual: Findings) -> list[str]:
    predicted = before.copy()
    for step in steps:
        predicted.subtract((it["vulnerability"], it["package"]) for it in step["fixed"])
        predicted.update((it["vulnerability"], it["package"]) for it in step["introduced"])
    sides = {"found, but not predicted": actual - predicted, "predicted, but not found": predicted - actual}
    return [f"{label}: {', '.join(' in '.join(it) for it in sorted(side))}" for label, side in sides.items() if side]


def tool_versions() -> str:
    versions = []
    for name, command in TOOLS.items():
        output = subprocess.run(command, shell=True, capture_output=True, text=True, check=False).stdout
        if version := re.search(r"\d+(\.\d+)+", output):
            versions.append(f"{name} {version[0]}")
    return ", ".join(versions)


def main() -> None:
    names = sys.argv[4:]
    if len(sys.argv) < 4 or not set(names) <= {project.name for project in PROJECTS}:
        sys.exit(__doc__)
    bench = Bench(*(Path(argument).resolve() for argument in sys.argv[1:4]))
    differences: list[str] = []
    built: list[Project] = []
    with results_page.recording("fix-plans", bench.kedgectl) as output:
        print(f"The package managers are {tool_versions()} and Debian 11's apt.\n")
        print("| Project | Required steps | Before | Required: predicted | Actual | All: predicted | Actual |")
        print("| --- " * 7 + "|")
        for project in PROJECTS:
            if project.name in names or not names:
                try:
                    print(f"| `{project.name}` | {' | '.join(bench.measure(project, differences))} |", flush=True)
                    built.append(project)
                except NotRun as error:
                    differences.append(f"{project.name} was not run: {error}")
        print("", *(f"- {difference}" for difference in differences), sep="\n")
        output.is_valid = built == list(PROJECTS)
    print("\n| Project | Scan | The plan adds | Share |\n| --- | --- | --- | --- |")
    scans, shares = [], []
    for project in built:
        scan, added = bench.time_scans(project)
        scans.append(scan)
        shares.append(added / scan)
        print(f"| `{project.name}` | {scan:.0f} ms | {added:.1f} ms | {added / scan:.1%} |")
    if output.is_valid:
        with results_page.recording("fix-plan-scans", bench.kedgectl):
            print(f"\nOn the {len(built)} projects above, `--fix-plan` adds {statistics.median(shares):.1%} to a scan in the median,")
            print(f"and {max(shares):.1%} at most. The scans take {min(scans):.0f} to {max(scans):.0f} ms.")


if __name__ == "__main__":
    main()
