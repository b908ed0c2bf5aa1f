#!/usr/bin/env python3
"""Compares the SBOM time of the static kedgectl with that of a build for glibc.

usage: static_client.py STATIC DYNAMIC CORPUS   two builds of one commit, and the output of images/build.sh
"""

import os
import statistics
import subprocess
import sys
import time
from pathlib import Path

import results_page

RUNS = 15


def measure(program: str, target: str) -> tuple[float, float]:
    """Returns the elapsed time and the CPU time."""
    command = [program, "sbom", "generate", target, "--quiet", "--no-layer-cache", "-o", "cyclonedx-json"]
    started = time.monotonic()
    process = subprocess.Popen(command, stdout=subprocess.DEVNULL)
    _, status, usage = os.wait4(process.pid, 0)

    assert status == 0, command
    return time.monotonic() - started, usage.ru_utime + usage.ru_stime


def main() -> None:
    if len(sys.argv) != 4:
        sys.exit(__doc__)
    static, dynamic, corpus = sys.argv[1:]

    targets = {path.name: f"oci-dir:{path}" for path in sorted(Path(corpus, "oci").iterdir())}
    with results_page.recording("static-client", static):
        print("| Image | glibc, s | Static, s | Ratio | Ratio of CPU time |\n| --- | --- | --- | --- | --- |")

        for name, target in targets.items():
            pairs = [(measure(dynamic, target), measure(static, target)) for _ in range(RUNS)]
            seconds = [statistics.median(pair[side][0] for pair in pairs) for side in (0, 1)]
            ratios = [statistics.median(new[kind] / old[kind] for old, new in pairs) for kind in (0, 1)]
            print(f"| {name} | " + " | ".join(f"{value:.2f}" for value in seconds + ratios) + " |")


if __name__ == "__main__":
    main()
