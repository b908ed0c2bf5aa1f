#!/usr/bin/env python3
"""Holds a node against the contract: schemathesis asks every operation of Anchore's own OpenAPI document for
what the document allows and for what it does not.

usage: contract.py KEDGE DOCUMENT [TAG…]   KEDGE: the program; DOCUMENT: pkg/anchore-api-swagger-main.yaml of
                                           anchore/enterprise-client-go; all tags when none is named,
                                           several at once as TAG+TAG
env:   PORT=21400                          first of ten ports on loopback
       ST=st                               schemathesis 4 (PyPI)
       EXAMPLES=15 SECONDS=90              made-up requests for an operation; longest time for a tag
       REPORT=FILE                         one line for each thing that was wrong, with its request
needs: python3 with PyYAML, unshare (util-linux); in a network of its own, see contract_world.py
makes: Markdown on standard output, and "All API operations" in results/contract.md if no tag is named; exit
       status 1 after server errors and responses that violate their schema
"""

import collections
import json
import os
import pathlib
import re
import subprocess
import sys
import tempfile

import yaml

import results_page
from contract_world import PASSWORD, World, alone

CHECKS = [
    "not_a_server_error",
    "response_schema_conformance",
    "content_type_conformance",
    "response_headers_conformance",
    "status_code_conformance",
]
# What must not be; everything else is explained.
FATAL = ["Server error", "Response violates schema"]
# Where the document says what cannot be meant.
ODD = {
    r"/sboms?/|/vex/": "SBOMs and VEX documents are not returned as strings",
    r"/artifact-lifecycle-policies": "The conditions of lifecycle policies are a list",
}
METHODS = ("get", "post", "put", "patch", "delete")


def tags_of(document):
    operations = [item[method] for item in document["paths"].values() for method in METHODS if method in item]
    # One has none.
    return sorted({operation.setdefault("tags", ["untagged"])[0] for operation in operations})


def ask(node, document, tag, results, values):
    """One run of schemathesis; the hooks write what came out."""
    here = str(pathlib.Path(__file__).resolve().parent)
    environment = os.environ | {
        "SCHEMATHESIS_HOOKS": "contract_hooks",
        "PYTHONPATH": here,
        "KEDGE_CONTRACT_VALUES": values,
        "KEDGE_CONTRACT_RESULTS": str(results),
    }
    command = [os.environ.get("ST", "st"), "run", str(document), "--url", f"http://127.0.0.1:{node.port}/v2"]
    command += ["--auth", f"admin:{PASSWORD}", "--checks", ",".join(CHECKS)]
    command += [word for name in tag.split("+") for word in ("--include-tag", name)]
    command += ["--phases", "examples,coverage,fuzzing", "--max-examples", os.environ.get("EXAMPLES", "15")]
    command += ["--max-time", os.environ.get("SECONDS", "90"), "--request-timeout", "30", "--continue-on-failure"]
    command += ["--suppress-health-check", "all", "--warnings", "off", "--no-color", "--generation-database", "none"]
    ran = subprocess.run(command, env=environment, cwd=results.parent, capture_output=True, text=True)
    return ran.stdout + ran.stderr


def measure(program, document, wanted):
    """Returns the number of fatal reports."""
    document = yaml.load(pathlib.Path(document).read_text(), getattr(yaml, "CSafeLoader", yaml.SafeLoader))
    every = tags_of(document)
    report = open(os.environ.get("REPORT", os.devnull), "w")
    print("| Tags | Operations | Requests | Server errors | Schema violations | Other reports |")
    print("| --- | --- | --- | --- | --- | --- |")
    others, fatal = collections.Counter(), 0
    for tag in wanted or every:
        with tempfile.TemporaryDirectory() as folder:
            folder = pathlib.Path(folder)
            (folder / "document.json").write_text(json.dumps(document, default=str))
            world = World(program, folder)
            try:
                said = ask(world.node, folder / "document.json", tag, folder / "results", world.values())
                alive = world.node.process.poll() is None
            finally:
                world.stop()
            assert alive, "the node has ended"
            assert (folder / "results").exists(), said[-3000:]
            rows = [json.loads(line) for line in open(folder / "results")]
        wrong = [row for row in rows if "wrong" in row]
        counts = collections.Counter()
        for row in wrong:
            # What is left out on purpose says so with 501, which is a server error for schemathesis.
            title = "Not implemented" if row["status"] == 501 else row["wrong"]
            if title == FATAL[1]:
                title = next((why for place, why in ODD.items() if re.search(place, row["operation"])), title)
            counts[title] += 1
            others[f"{title}: {row['status']}"] += title not in FATAL
            report.write(json.dumps(row) + "\n")
        server, schema = (counts[title] for title in FATAL)
        fatal += server + schema
        operations = len({row["operation"] for row in rows})
        rest = len(wrong) - server - schema
        print(f"| {tag} | {operations} | {len(rows) - len(wrong)} | {server} | {schema} | {rest} |", flush=True)
    print()
    for text, count in others.most_common():
        print(f"- {count} × {text}")
    return fatal


def main(program, document, *wanted):
    alone()
    with results_page.recording("contract", program, is_valid=not wanted):
        version = subprocess.check_output([os.environ.get("ST", "st"), "--version"], text=True).split()[-1]
        print(f"The requests are generated by schemathesis {version}.\n")
        if measure(program, document, wanted):
            sys.exit(1)


if __name__ == "__main__":
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    main(*sys.argv[1:])
