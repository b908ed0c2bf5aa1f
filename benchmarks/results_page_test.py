#!/usr/bin/env python3
"""Tests results_page.py, and the structure of the pages in results/. Takes about a second.

usage: results_page_test.py
"""

import contextlib
import io
import os
import re
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path
from unittest import mock

import results_page

HERE = Path(__file__).resolve().parent
SOURCE_LINE = (
    r"Measured on \d{4}-\d\d-\d\d with `benchmarks/[^`]+`: kedge [^;]+, [^;]*profile[^;]*; "
    r"(\d+ cores[^;]*|hardware not recorded)\."
)


def block(name: str, content: str = "old\n") -> str:
    return f"## {name}\n\nMethod.\n\n<!-- figures: {name} -->\n{content}<!-- end -->\n\nLimits.\n"


class Splice(unittest.TestCase):
    def setUp(self) -> None:
        self.work = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.enterContext(mock.patch.dict(os.environ, BENCHMARK_RESULTS=str(self.work), BENCHMARK_PROFILE=""))
        self.enterContext(contextlib.redirect_stderr(io.StringIO()))
        self.page = self.work / "page.md"
        self.original = block("one") + block("one-more")
        self.page.write_text(self.original)

        self.program = self.work / "dist/kedge"
        self.program.parent.mkdir()
        self.program.write_text("#!/bin/sh\necho kedge 1.2.3+abc\n")
        self.program.chmod(0o755)

    def test_only_the_named_block_changes(self) -> None:
        for figures in ("first", r"| 1 \| 2 \1 |"):
            results_page.write("one", "kedge 1, `dist` profile", figures, ["./a.sh", "/tmp/corpus", "5"])

        text = self.page.read_text()
        line = re.findall(r"Measured .*", text)[0]
        self.assertRegex(line, SOURCE_LINE)
        self.assertIn("`benchmarks/a.sh CORPUS 5`", line)
        self.assertEqual(text, block("one", f"{line}\n\n{figures}\n") + block("one-more"))
        self.assertEqual({path.name for path in self.work.iterdir()}, {"page.md", "dist"})

    def test_invalid_input_leaves_the_page_unchanged(self) -> None:
        for text, name, figures in [
            (self.original, "unknown", "new"),
            (self.original, "one", " \n"),
            (self.original, "one", "<!-- end -->"),
            (block("one") * 2, "one", "new"),
            (self.original.replace("<!-- end -->\n", "", 1), "one", "new"),
        ]:
            with self.subTest(text=text, name=name, figures=figures):
                self.page.write_text(text)
                self.assertRaises(SystemExit, results_page.write, name, "build", figures)
                self.assertEqual(self.page.read_text(), text)

    def test_concurrent_writers_keep_all_changes(self) -> None:
        names = [f"part-{number}" for number in range(8)]
        self.page.write_text("".join(map(block, names)))
        commands = [[sys.executable, str(HERE / "results_page.py"), "write", name, "build", "a.sh"] for name in names]
        writers = [subprocess.Popen(command, stdin=subprocess.PIPE, stderr=subprocess.DEVNULL) for command in commands]
        for writer in writers:
            assert writer.stdin
            writer.stdin.write(b"new")
            writer.stdin.close()

        self.assertEqual([writer.wait() for writer in writers], [0] * len(names))
        self.assertEqual(self.page.read_text().count("\nnew\n"), len(names))

    def test_a_recording_is_written_only_after_success(self) -> None:
        with contextlib.redirect_stdout(io.StringIO()) as terminal:
            with self.assertRaises(RuntimeError), results_page.recording("one", self.program):
                print("failed")
                raise RuntimeError
            with results_page.recording("one", self.program, is_valid=False):
                print("partial")
            self.assertEqual(self.page.read_text(), self.original)

            with results_page.recording("one", self.program):
                print("complete")

        self.assertEqual(terminal.getvalue(), "failed\npartial\ncomplete\n")
        self.assertIn("\n\ncomplete\n<!-- end -->", self.page.read_text())

    def test_the_profile_is_not_guessed(self) -> None:
        copy = self.program.rename(self.work / "kedge")
        self.assertEqual(results_page.describe_build(copy), "kedge 1.2.3+abc, profile not recorded")
        os.environ["BENCHMARK_PROFILE"] = "release"
        self.assertEqual(results_page.describe_build(copy), "kedge 1.2.3+abc, `release` profile")

    def test_a_shell_script_publishes_only_after_success(self) -> None:
        for prove, is_written in (("false", False), ("echo", True)):
            environment = os.environ | {"KEDGE": str(self.program), "PROVE": prove}
            self.page.write_text(block("idle"))
            subprocess.run([HERE / "idle.sh", "7"], env=environment, capture_output=True, check=False)
            expected = "`benchmarks/idle.sh 7`: kedge 1.2.3+abc, `dist` profile; "
            self.assertEqual(expected in self.page.read_text(), is_written)


class Pages(unittest.TestCase):
    def test_every_block_has_a_source_line_and_every_section_is_indexed(self) -> None:
        index = (HERE / "results/README.md").read_text()
        for page in sorted(set((HERE / "results").glob("*.md")) - {HERE / "results/README.md"}):
            text = page.read_text()
            for name, first_line in re.findall(r"<!-- figures: (\S+) -->\n(.*)", text):
                self.assertEqual(results_page.locate(name)[0], page)
                self.assertRegex(first_line, rf"^({SOURCE_LINE}|No published figures\.)$")
            for heading in re.findall(r"^## (.*)", text, re.MULTILINE):
                self.assertIn(f"[{heading}]({page.name}#", index)


if __name__ == "__main__":
    unittest.main()
