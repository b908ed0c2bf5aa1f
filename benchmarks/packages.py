#!/usr/bin/env python3
"""Compares the package sets of kedge, Syft and Trivy on the same images, type by type.

usage: packages.py SBOM_DIR      where sbom.sh left IMAGE.{kedge,syft,trivy}.json and build.txt (KEEP=DIR)
makes: Markdown on standard output: for each image and type how many packages each tool has, and
       every package that only a peer has, with the rule that says why it is left out. What no rule
       explains is listed as unexplained, and makes the exit status 1. Otherwise, the output replaces
       "Packages compared with Syft and Trivy" in results/accuracy.md.
"""

import contextlib
import json
import os
import re
import sys
from collections import defaultdict
from urllib.parse import unquote

import results_page

# What is compared: the types that stand for installed packages. Others (a distribution, a file) are
# no packages.
SKIPPED = {"oci", "docker", "generic"}

RULES = [
    (
        "a `package.json` without a version does not identify a package",
        lambda key: key[0] == "npm" and not key[2],
    ),
    (
        "a Go binary built outside module mode has no version. `(devel)` is the compiler's\nplaceholder",
        lambda key: key[0] == "golang" and key[2] in ("", "(devel)", "UNKNOWN"),
    ),
    (
        "this is the version resource of a Windows launcher in a Python package, not a NuGet package",
        lambda key: key[0] == "nuget",
    ),
    (
        "the GitHub Action or workflow is referenced by a file inside a package, and does not run",
        lambda key: key[0] in ("github", "githubactions"),
    ),
]

# Rules that look at what kedge has.
MAVEN_GUESS = "Syft guesses the group from the manifest or class names. kedge reports the artifact as it is\ndeclared"
SAME_PLACE = (
    "the file's own metadata (`pom.properties`), or the Maven repository in the image that links\n"
    "to it, identifies it as a different package. kedge reports that package instead"
)
NOTHING_STATED = (
    "the archive has no version in `pom.properties`, its file name or its manifest, so there is no\n"
    "package to match. kedge reports this as a problem"
)
FIXTURE = (
    "these are R package sources in the tests of another package. They are not installed, are not\n"
    "in a library, and have no `Built` field"
)
SAME_FILE = "kedge reports the same package with the version from its own metadata"


def keys(path):
    """(type, name, version) of each purl of a CycloneDX document, with the files it was seen in."""
    with open(path, encoding="utf-8") as file:
        document = json.load(file)
    found = {}
    for component in document.get("components", []):
        key = parse(component.get("purl", ""))
        if key and key[0] not in SKIPPED:
            found.setdefault(key, set()).update(places(component))
    return found


def places(component):
    """Files in which a component was seen, by each tool's own words; members of archives left off."""
    seen = [row["location"] for row in component.get("evidence", {}).get("occurrences", [])]
    for row in component.get("properties", []):
        if row["name"].endswith(":FilePath") or re.fullmatch(r"syft:location:\d+:path", row["name"]):
            seen.append("/" + row["value"].lstrip("/"))
    return {re.split(r"[!:]", place)[0] for place in seen}


def parse(purl):
    match = re.match(r"pkg:([^/]+)/([^?#]+)(?:\?[^#]*)?(?:#(.*))?$", purl)
    if not match:
        return None
    kind, rest, subpath = match.groups()
    name, _, version = rest.rpartition("@") if "@" in rest[1:] else (rest, "", "")
    name, version = unquote(name), unquote(version)
    if kind == "golang":
        # Syft writes the tail of a module path as subpath.
        name = "/".join(part for part in (name, unquote(subpath or "")) if part)
        version = version.removeprefix("v")
        # The purl specification has Go names in lower case; Syft keeps capitals.
        name = name.lower()
    if kind in ("npm", "pypi"):
        # Trivy writes npm names in lower case; PEP 503 makes these three one.
        name = name.lower()
        if kind == "pypi":
            name = re.sub(r"[-_.]+", "-", name)
    if kind in ("deb", "apk", "rpm"):
        # Namespaces are the distribution's name, spelt differently; epochs too.
        name = name.rsplit("/", 1)[-1]
        version = re.sub(r"^\d+:", "", version)
    return kind, name, version


def reason(key, seen, ours):
    for why, fits in RULES:
        if fits(key):
            return why
    kind, name, version = key
    if kind == "cran" and not any(re.search(f"library/{re.escape(name)}/[^/]*$", at) for at in seen):
        return FIXTURE
    of_kind = {other: at for other, at in ours.items() if other[0] == kind}
    if kind == "maven":
        artifact = name.rsplit("/", 1)[-1]
        if any(other[1].rsplit("/", 1)[-1] == artifact for other in of_kind):
            return MAVEN_GUESS
        if not version:
            return NOTHING_STATED
        if any(at & seen for at in of_kind.values()):
            return SAME_PLACE
    same = sorted(other[2] for other in of_kind if other[1] == name and other[2])
    return f"{SAME_FILE}: {', '.join(same)}" if same else None


def compare(folder, image):
    tools = {}
    for tool in ("kedge", "syft", "trivy"):
        path = os.path.join(folder, f"{image}.{tool}.json")
        if os.path.exists(path):
            tools[tool] = keys(path)
    ours = tools["kedge"]
    print(f"\n### {image}\n\n| Type | kedge | Syft | Trivy | Union | Only kedge | Only Syft or Trivy |")
    print("|---|---|---|---|---|---|---|")
    union = set().union(*tools.values())
    mine = set(ours)
    peers = set().union(*(found for tool, found in tools.items() if tool != "kedge"))
    for kind in sorted({key[0] for key in union}):
        of_kind = {tool: sum(key[0] == kind for key in found) for tool, found in tools.items()}
        count = lambda found: sum(key[0] == kind for key in found)
        print(
            f"| {kind} | {of_kind['kedge']} | {of_kind.get('syft', '–')} | {of_kind.get('trivy', '–')} "
            f"| {count(union)} | {count(mine - peers)} | {count(peers - mine)} |"
        )
    explained, unexplained = defaultdict(list), []
    for key in sorted(peers - mine):
        who = "+".join(tool for tool in ("syft", "trivy") if key in tools.get(tool, ()))
        seen = set().union(*(found.get(key, set()) for found in tools.values()))
        why = reason(key, seen, ours)
        text = f"{key[0]} {key[1]} {key[2]} ({who}) {' '.join(sorted(seen))}"
        if why:
            explained[why].append(text)
        else:
            unexplained.append(text)
    for why, rows in sorted(explained.items()):
        print(f"\n{len(rows)} omitted: {why}.\n")
        print("\n".join(f"- {row}" for row in rows))
    if unexplained:
        print(f"\n{len(unexplained)} unexplained:\n")
        print("\n".join(f"- {row}" for row in unexplained))
    return len(unexplained)


def main():
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    folder = sys.argv[1]
    images = sorted(
        name.removesuffix(".kedge.json") for name in os.listdir(folder) if name.endswith(".kedge.json")
    )
    with open(os.path.join(folder, "build.txt"), encoding="utf-8") as file:
        build = file.read().strip()
    with contextlib.redirect_stdout(results_page.Recording(is_valid=True)) as output:
        if sum(compare(folder, image) for image in images):
            sys.exit(1)
    results_page.write("packages", build, output.getvalue())


main()
