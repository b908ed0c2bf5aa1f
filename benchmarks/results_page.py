#!/usr/bin/env python3
"""Replaces the figures of one benchmark in the pages of benchmarks/results/.

usage: results_page.py build PROGRAM [VERSION]              prints the version and profile of a program
       results_page.py write NAME BUILD SCRIPT [ARGUMENT…]  replaces the block NAME with standard input
env:   BENCHMARK_PROFILE   the Cargo profile (default: the program's directory, if named dist, release or debug)
       BENCHMARK_RESULTS   the directory of the pages (default: benchmarks/results)

A block is the text between the lines `<!-- figures: NAME -->` and `<!-- end -->`. The rest of a page is written by
hand, and never changes. Shell scripts call `publish` in lib.sh, and Python scripts use `recording` or `write`.
"""

import contextlib
import fcntl
import io
import os
import platform
import re
import shlex
import subprocess
import sys
import time
from collections.abc import Iterator, Sequence
from pathlib import Path

END = "<!-- end -->\n"
# Recorded in uppercase, because the manual's tests would check these words as command lines.
PROGRAMS = ("kedge", "kedgectl")
PROFILES = ("dist", "release", "debug")


def directory() -> Path:
    return Path(os.environ.get("BENCHMARK_RESULTS") or Path(__file__).resolve().parent / "results")


def describe_build(program: str | Path, version: str = "") -> str:
    """Returns the version and profile of a program. A binary does not record its profile, so the path is the source."""
    version = version or subprocess.check_output([program, "--version"], text=True).split()[-1]
    parent = Path(program).resolve().parent.name
    profile = os.environ.get("BENCHMARK_PROFILE") or (parent if parent in PROFILES else None)
    return f"kedge {version}, " + (f"`{profile}` profile" if profile else "profile not recorded")


def describe_machine() -> str:
    model = re.search(r"^model name.*: (.*)", Path("/proc/cpuinfo").read_text(), re.MULTILINE)
    load = " ".join(f"{average:.2f}" for average in os.getloadavg())
    processor = model[1] if model else platform.machine()
    return f"{len(os.sched_getaffinity(0))} cores, {processor}, kernel {platform.release()}, load average {load}"


def describe_command(command: Sequence[str]) -> str:
    """Replaces each path with its last part in uppercase, because local paths mean nothing to a reader."""
    words = [Path(word).name.upper() if "/" in word or word in PROGRAMS else word for word in command[1:]]
    return shlex.join([f"benchmarks/{Path(command[0]).name}", *words])


def source_line(build: str, command: Sequence[str]) -> str:
    date = time.strftime("%F", time.gmtime())
    return f"Measured on {date} with `{describe_command(command)}`: {build}; {describe_machine()}."


def locate(name: str) -> tuple[Path, str, str]:
    """Returns the page that has the block, and the text before and after the block's content."""
    start = f"<!-- figures: {name} -->\n"
    pages = {path: path.read_text(encoding="utf-8") for path in directory().glob("*.md")}
    found = [path for path, text in pages.items() for _ in range(text.count(start))]
    if len(found) != 1:
        raise SystemExit(f"{directory()} has {len(found)} blocks named {name}; exactly one page needs {start.strip()}")

    before, rest = pages[found[0]].split(start)
    content, end, after = rest.partition(END)
    if not end or "<!-- figures:" in content:
        raise SystemExit(f"{found[0]}: the block {name} has no end; add {END.strip()}")
    return found[0], before + start, end + after


def write(name: str, build: str, figures: str, command: Sequence[str] | None = None) -> None:
    """Replaces a block atomically. Concurrent calls keep each other's changes."""
    if not figures.strip():
        raise SystemExit(f"the figures for {name} are empty; the page is unchanged")
    if "<!-- figures:" in figures or END.strip() in figures:
        raise SystemExit(f"the figures for {name} contain a block marker; the page is unchanged")
    content = f"{source_line(build, command or sys.argv)}\n\n{figures.strip()}\n"

    # The lock is on the directory, because the rename replaces the page's inode.
    lock = os.open(directory(), os.O_RDONLY)
    try:
        fcntl.flock(lock, fcntl.LOCK_EX)
        page, before, after = locate(name)
        temporary = page.with_suffix(".tmp")
        temporary.write_text(before + content + after, encoding="utf-8")
        temporary.replace(page)
    finally:
        os.close(lock)
    print(f"updated {name} in {page}", file=sys.stderr)


class Recording(io.StringIO):
    """Keeps a copy of standard output. Clear `is_valid` to leave the page unchanged."""

    def __init__(self, is_valid: bool) -> None:
        super().__init__()
        self.is_valid = is_valid
        self.terminal = sys.stdout

    def write(self, text: str) -> int:
        self.terminal.write(text)
        return super().write(text)

    def flush(self) -> None:
        self.terminal.flush()


@contextlib.contextmanager
def recording(name: str, program: str | Path, is_valid: bool = True) -> Iterator[Recording]:
    """Writes the output of the enclosed code to a block, unless the code raises an exception."""
    # Both can fail, and should do so before a long measurement.
    locate(name)
    build = describe_build(program)

    output = Recording(is_valid)
    with contextlib.redirect_stdout(output):
        yield output
    if output.is_valid:
        write(name, build, output.getvalue())


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["build", path, *given] if len(given) <= 1:
            print(describe_build(path, *given))
        case ["write", block, description, *words] if words:
            write(block, description, sys.stdin.read(), words)
        case _:
            sys.exit(__doc__)
