"""Asks package managers for the runtime dependencies of a project, for projects.py."""

import json
import os
import re
import subprocess
import tempfile
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

Package = tuple[str, str]
Edges = set[tuple[Package, Package]]

ROOT: Package = ("", "")
DEPENDENCY_PLUGIN = "org.apache.maven.plugins:maven-dependency-plugin:3.8.1"


def shell(command: str, directory: Path) -> str:
    return subprocess.run(command, shell=True, cwd=directory, check=True, text=True, capture_output=True,
                          stdin=subprocess.DEVNULL, timeout=1200).stdout


def python_name(name: str) -> str:
    return re.sub(r"[-_.]+", "-", name).lower()


def of_outline(rows: Iterable[tuple[int, Package]]) -> Edges:
    """Reads a tree whose rows have a depth. A row at depth 0 is a project."""
    rows = list(rows)
    projects = {package for depth, package in rows if depth == 0}
    edges: Edges = set()
    stack: list[Package] = []

    for depth, package in rows:
        stack[depth:] = [ROOT if package in projects else package]
        if stack[-1] != ROOT:
            edges.add((stack[-2], package))
    return edges


def of_nested(parent: Package, node: dict[str, Any]) -> Edges:
    edges: Edges = set()

    for name, child in {**node.get("dependencies", {}), **node.get("optionalDependencies", {})}.items():
        if "version" in child:
            package = (child.get("from") or child.get("name") or name, child["version"])
            edges |= {(parent, package)} | of_nested(package, child)
    return edges


def npm_list(directory: Path) -> Edges:
    return of_nested(ROOT, json.loads(shell("npm ls --all --long --json --omit=dev --package-lock-only || true", directory)))


def npm_resolve(directory: Path) -> Edges:
    with tempfile.TemporaryDirectory() as copy:
        manifest = json.loads((directory / "package.json").read_text())
        Path(copy, "package.json").write_text(json.dumps({**manifest, "devDependencies": {}}))

        shell("npm install --package-lock-only --ignore-scripts", Path(copy))
        return npm_list(Path(copy))


def npm_explain(directory: Path) -> Edges:
    shell("npm ci --ignore-scripts --omit=dev", directory)
    places = shell("npm ls --all --parseable --omit=dev || true", directory).splitlines()[1:]
    edges: Edges = set()

    for node in json.loads(shell(f"npm explain --json {' '.join(places)}", directory)):
        for dependent in node["dependents"]:
            origin = dependent["from"]
            if dependent["type"] != "dev":
                parent = ROOT if origin.get("location") == str(directory) else (origin["name"], origin["version"])
                edges.add((parent, (node["name"], node["version"])))
    return edges


def pnpm(directory: Path) -> Edges:
    """pnpm prints one array for each group of projects."""
    text = shell("pnpm list --recursive --prod --depth Infinity --json --lockfile-only", directory)
    projects = json.loads(re.sub(r"^\]\s*\[$", ",", text, flags=re.MULTILINE))
    return {edge for project in projects for edge in of_nested(ROOT, project)}


def uv(directory: Path) -> Edges:
    lines = shell("uv tree --frozen --universal --no-default-groups --no-dedupe", directory).splitlines()
    matches = (re.match(r"([│├└─ ]*)([\w.-]+)(?:\[.*?\])?(?: v(\S+))?", line) for line in lines)
    return of_outline((len(it[1]) // 4, (it[2], it[3])) for it in matches if it)


def cargo(directory: Path) -> Edges:
    command = "cargo tree --edges normal,build --target all --all-features --prefix depth --no-dedupe"
    matches = (re.match(r"(\d+)(\S+) v(\S+)", line) for line in shell(command, directory).splitlines())
    return of_outline((int(it[1]), (it[2], it[3])) for it in matches if it)


def go(directory: Path) -> Edges:
    template = "{{with .Module}}{{if not .Main}}{{.Path}} {{.Version}}{{end}}{{end}}"
    lists = (shell(f"GOOS={system} go list -deps -f '{template}' ./...", directory) for system in ("linux", "windows"))
    return {(ROOT, (name, version)) for text in lists for name, version in map(str.split, text.splitlines())}


def maven(directory: Path) -> Edges:
    with tempfile.NamedTemporaryFile("r") as output:
        shell(f"mvn -B -q {DEPENDENCY_PLUGIN}:tree -DoutputFile={output.name} -DappendOutput -Dverbose", directory)
        lines = output.read().splitlines()

    # The tree has each package's dependencies once, perhaps below a test dependency.
    rows = []
    shipped = {"": ROOT}
    for line in lines:
        text = line.lstrip("|+-\\ ")
        parts = text.lstrip("(").split()[0].split(":")
        name = f"{parts[0]}:{parts[1]}"
        depth = (len(line) - len(text)) // 3

        rows.append((depth, (name, "test" if depth == 1 and parts[-1] == "test" else "")))
        if depth and not text.startswith("(") and parts[-1] != "test":
            shipped[name] = (name, parts[-2])

    edges = {(parent, child) for (parent, _), (child, scope) in of_outline(rows) if scope != "test"}
    return {(shipped[parent], shipped[child]) for parent, child in edges if parent in shipped and child in shipped}


def npm_versions(name: str) -> list[str]:
    return list(json.loads(shell(f"npm view {name} versions --json", Path.home())))


def pypi_versions(name: str) -> list[str]:
    return shell(f"pip index versions {name}", Path.home()).splitlines()[1].split(": ")[1].split(", ")


def cargo_versions(name: str) -> list[str]:
    """Reads the index that Cargo has cached."""
    cached = next(Path.home().glob(f".cargo/registry/index/*/.cache/**/{name.lower()}"))
    releases = (json.loads(it) for it in cached.read_bytes().split(b"\0") if it.startswith(b"{"))
    return [release["vers"] for release in releases if not release["yanked"]]


def go_versions(name: str) -> list[str]:
    return shell(f"go list -m -versions {name}", Path.home()).split()[1:]


def maven_versions(name: str) -> list[str]:
    path = name.split(":")[0].replace(".", "/") + "/" + name.split(":")[1]
    listing = shell(f"curl -fsS {os.environ['MAVEN_URL']}/{path}/maven-metadata.xml", Path.home())
    return re.findall("<version>(.*?)<", listing)


@dataclass(frozen=True)
class Tool:
    ecosystem: str
    files: tuple[str, ...]  # The files that decide the result of `shipped`.
    versions: Callable[[str], list[str]]
    install: str  # Fails if the lock file does not fit.
    shipped: Callable[[Path], Edges] | None = None
    graph: Callable[[Path], Edges] | None = None


TOOLS = {
    "npm": Tool("npm", ("package.json", "package-lock.json"), npm_versions, "npm ci --ignore-scripts", npm_list, npm_explain),
    "npm without a lock file": Tool("npm", ("package.json",), npm_versions, "npm install", npm_resolve),
    "pnpm": Tool("npm", ("package.json", "pnpm-lock.yaml"), npm_versions, "pnpm install --frozen-lockfile", pnpm, pnpm),
    "yarn": Tool("npm", (), npm_versions, "yarn install --frozen-lockfile --ignore-scripts --ignore-engines"),
    "uv": Tool("PyPI", ("pyproject.toml", "uv.lock"), pypi_versions, "uv sync --locked", uv, uv),
    "poetry": Tool("PyPI", (), pypi_versions, "poetry check --lock && poetry install"),
    "requirements": Tool("PyPI", (), pypi_versions, "uv venv --clear && uv pip install -r requirements.txt && uv pip check"),
    "cargo": Tool("crates.io", ("Cargo.toml", "Cargo.lock"), cargo_versions, "cargo fetch --locked", cargo, cargo),
    "go": Tool("Go", ("go.mod",), go_versions, "go mod tidy -diff", go),
    "maven": Tool("Maven", ("pom.xml",), maven_versions, f"mvn -B -q {DEPENDENCY_PLUGIN}:resolve", maven, maven),
}
