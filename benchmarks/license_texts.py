#!/usr/bin/env python3
"""Counts the license texts of ScanCode LicenseDB that kedge shows as permissive.

usage: license_texts.py LICENSES KEDGECTL [--variants] [--holdout | --all] [--show]
needs: LICENSES is the directory licensedcode/data/licenses of scancode-toolkit 32.5.0

Each text becomes the LICENSE file of two npm packages. One declares no license, and the other declares MIT, as a
package does whose author kept a template's default. Exceptions, contributor agreements and texts of less than 30 words
are left out. A hash of its name puts a text in the tuning part (70 %, the default) or the holdout. `--all` measures both,
and updates the results page. `--show` lists the texts that are not permissive, but are shown so.

`--variants` measures the texts in the neighboring directory `rules` instead. These are copies of licenses as projects have
changed them, such as MIT without the right to sell.
"""

import argparse
import hashlib
import json
import os
import re
import subprocess
import tempfile
from contextlib import nullcontext
from dataclasses import dataclass
from pathlib import Path

import results_page
from licenses import COPYLEFT, PERMISSIVE, Catalog

GROUPS = {"Copyleft": COPYLEFT, "Restricted or commercial": {"Commercial", "Free Restricted", "Proprietary Free", "Source-available"},
          "Permissive": PERMISSIVE}
DECLARATIONS = {"none": None, "mit": "MIT"}
WORDS_MIN = 30


@dataclass
class LicenseText:
    key: str
    fields: dict[str, str]
    text: str

    def part(self) -> str:
        return "holdout" if hashlib.sha256(self.key.encode()).digest()[0] < 0.3 * 256 else "tuning"


def read_texts(directory: Path, ending: str = "LICENSE") -> list[LicenseText]:
    texts = []
    for path in sorted(directory.glob(f"*.{ending}")):
        _, header, text = re.split(r"^---$", path.read_text(encoding="utf-8"), maxsplit=2, flags=re.MULTILINE)
        texts.append(LicenseText(path.stem, dict(re.findall(r"^(\w+): (.*)", header, re.MULTILINE)), text))
    return texts


def read_variants(directory: Path, licenses: list[LicenseText]) -> list[LicenseText]:
    """Returns the rules that are the whole text of one license, with that license's category."""
    by_key = {it.key: it for it in licenses if "is_exception" not in it.fields}

    variants = []
    for rule in read_texts(directory, "RULE"):
        known = by_key.get(rule.fields.get("license_expression", ""))
        if known and "is_license_text" in rule.fields:
            text = rule.text.replace("{{", "").replace("}}", "")
            variants.append(LicenseText(f"r-{rule.key.lower()}", rule.fields | {"category": known.fields["category"]}, text))
    return variants


def conclude(texts: list[LicenseText], kedgectl: Path) -> dict[str, str]:
    """Returns the concluded license of each package by its name."""
    with tempfile.TemporaryDirectory() as work:
        for text in texts:
            for scope, declared in DECLARATIONS.items():
                name = f"@{scope}/{text.key}"
                directory = Path(work, "node_modules", name)
                directory.mkdir(parents=True)
                (directory / "package.json").write_text(json.dumps({"name": name, "version": "1.0.0", "license": declared}))
                (directory / "LICENSE").write_text(text.text, encoding="utf-8")

        command = [str(kedgectl), "sbom", "generate", f"dir:{work}", "--quiet", "-o", "spdx-json"]
        document = json.loads(subprocess.check_output(command, env=os.environ | {"KEDGE_FEEDS_MIRROR": work}))
    return {package["name"]: package.get("licenseConcluded", "") for package in document["packages"]}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("licenses", type=Path)
    parser.add_argument("kedgectl", type=Path)
    parser.add_argument("--show", action="store_true")
    parser.add_argument("--variants", action="store_true")
    for part in ("holdout", "all"):
        parser.add_argument(f"--{part}", dest="part", action="store_const", const=part, default="tuning")
    arguments = parser.parse_args()

    texts = read_texts(arguments.licenses)
    catalog = Catalog({it.fields["spdx_license_key"]: {"category": it.fields["category"]}
                       for it in texts if "spdx_license_key" in it.fields})
    if arguments.variants:
        texts = read_variants(arguments.licenses.parent / "rules", texts)

    texts = [it for it in texts if arguments.part in (it.part(), "all") and len(it.text.split()) >= WORDS_MIN
             and not {"is_exception", "is_deprecated"} & it.fields.keys()]
    answers = conclude(texts, arguments.kedgectl)

    section = "license-variants" if arguments.variants else "license-texts"
    with results_page.recording(section, arguments.kedgectl) if arguments.part == "all" else nullcontext():
        print("| Category in ScanCode | Texts | Shown as permissive, no declaration | Shown as permissive, MIT declared |")
        print("| --- " * 4 + "|")

        for title, categories in GROUPS.items():
            keys = [it.key for it in texts if it.fields["category"] in categories]
            shown = [[name for name in (f"@{scope}/{key}" for key in keys) if catalog.offers(answers[name], PERMISSIVE)]
                     for scope in DECLARATIONS]
            print(f"| {title} | {len(keys)} | " + " | ".join(f"{len(it)} ({100 * len(it) / len(keys):.1f} %)" for it in shown) + " |")

            if arguments.show and categories != PERMISSIVE:
                print("\n".join(f"  {name}: {answers[name]}" for names in shown for name in names))


if __name__ == "__main__":
    main()
