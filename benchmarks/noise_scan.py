"""Scans the images of the census of noise, and lists what would stop a gate. See noise.py."""

import json
import os
import re
import subprocess
from dataclasses import dataclass, field
from pathlib import Path
from typing import Protocol

from noise_install import Json

# A finding without a rating counts, because the copy of NVD lacks ratings that the real one has.
STOPPING = ("critical", "high", "unknown")
TIMEOUT_S = 1800


@dataclass(frozen=True, order=True)
class Stop:
    """A finding, gap or copyleft verdict. `cause` is the CVE, the gap's code or `copyleft`."""

    directory: str
    subject: str
    cause: str
    detail: str = field(compare=False)
    # False for a finding below the gate, which counts only in the comparison of older releases.
    is_severe: bool = field(compare=False, default=True)

    @property
    def kind(self) -> str:
        return "gap" if self.subject == "gap" else "license" if self.cause == "copyleft" else "finding"


class Scanner(Protocol):
    def scan(self, image: Path) -> set[Stop]: ...


def directory_of(place: str) -> str:
    match = re.search(r"/opt/([^/ ]+)", place)
    return match[1] if match else ""


def read_report(command: list[str | Path], environment: dict[str, str]) -> Json:
    result = subprocess.run(command, env=os.environ | environment, capture_output=True, timeout=TIMEOUT_S)
    if not result.stdout:
        raise SystemExit(f"{command[0]} wrote no report:\n{result.stderr.decode()}")
    return dict(json.loads(result.stdout))


class Kedge:
    def __init__(self, program: Path, mirror: Path, work: Path) -> None:
        self.program = program
        self.environment = {"KEDGE_DB_DIR": str(work / "db"), "KEDGE_FEEDS_MIRROR": str(mirror)}
        if not (work / "db").exists():
            subprocess.run([program, "db", "update"], env=os.environ | self.environment, capture_output=True)

    def scan(self, image: Path) -> set[Stop]:
        arguments = ["scan", f"oci-dir:{image}", "--offline", "--policy", "licenses", "-o", "json"]
        report = read_report([self.program, *arguments], self.environment)

        stops = set()
        for finding in report["findings"]:
            package, why, severity = finding["package"], finding["why"], finding["severity"]
            cause = (finding["cves"] or [finding["vulnerability"]])[0]
            words = (package["version"], severity, why["driver"], why["searched_name"], why["range"], package["path"])
            directory = directory_of(package["path"])
            stops.add(Stop(directory, package["name"], cause, " ".join(words), severity in STOPPING))

        for problem in report["problems"]:
            if problem["severity"] != "info":
                detail = f"{problem['place']}: {problem['message']}"
                stops.add(Stop(directory_of(problem["place"]), "gap", problem["code"], detail))

        for finding in report["policy"]["findings"]:
            if re.search(r"\((strong|network) copyleft\)", finding["message"]):
                name = finding["trigger_id"].rpartition("+")[2]
                stops.add(Stop(directory_of(finding["message"]), name, "copyleft", finding["message"]))
        return stops


class Grype:
    """Grype reports neither gaps nor license verdicts."""

    def __init__(self, program: Path, database: Path) -> None:
        self.program = program
        self.environment = {"GRYPE_DB_CACHE_DIR": str(database)}
        for setting in ("DB_AUTO_UPDATE", "DB_VALIDATE_AGE", "CHECK_FOR_APP_UPDATE"):
            self.environment[f"GRYPE_{setting}"] = "false"

    def scan(self, image: Path) -> set[Stop]:
        report = read_report([self.program, f"oci-dir:{image}", "--by-cve", "-o", "json"], self.environment)

        stops = set()
        for match in report["matches"]:
            vulnerability, package, why = match["vulnerability"], match["artifact"], match["matchDetails"][0]
            severity, path = vulnerability["severity"].lower(), package["locations"][0]["path"]
            found = (*why["found"].get("cpes", [])[:1], why["found"].get("versionConstraint", ""))
            detail = " ".join((package["version"], severity, *found, path))
            stops.add(Stop(directory_of(path), package["name"], vulnerability["id"], detail, severity in STOPPING))
        return stops
