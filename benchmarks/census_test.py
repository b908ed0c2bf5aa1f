#!/usr/bin/env python3
"""Tests how the census derives its expectations and scores. Needs no data and no kedgectl."""

import contextlib
import io
import tempfile
import unittest
from pathlib import Path

import census
from census_cases import Case, Json, Product, build_case
from census_scan import before_analysis, program
from census_sources import Span, read_jenkins, read_oracle_java, read_text

PRODUCT = Product("server", "Server", ["text"], ["example:server"])
RELEASES = {
    "1.0.0": "2030-01-01",
    "1.0.1": "2030-02-01",
    "1.0.2": "2030-03-01",
    "1.0.3": "2030-04-01",
    "1.0.4": "2030-05-01",
    "1.1.0": "2030-05-01",
}


def record(text: str = "", number: int = 1) -> Json:
    return {"id": f"CVE-2030-{number}", "sourceIdentifier": "cna", "descriptions": [{"value": text}]}


def case_for(text: str) -> Case:
    return build_case(PRODUCT, record(text), {"text": read_text(text)}, RELEASES)


class Expectations(unittest.TestCase):
    def test_a_known_start_adds_an_earlier_release(self) -> None:
        case = case_for("This issue affects Server: from 1.0.0 through 1.0.3. Users should upgrade to version 1.0.4.")
        self.assertEqual(case.affected, {"1.0.1", "1.0.3"})
        self.assertEqual(case.fixed, {"1.0.4"})

    def test_a_possible_backport_is_not_affected(self) -> None:
        self.assertEqual(case_for("This has been patched in 1.1.0.").affected, {"1.0.3"})

    def test_a_release_after_the_fix_of_its_line_is_not_affected(self) -> None:
        self.assertEqual(case_for("This has been patched in 1.0.2 and 1.1.0.").affected, {"1.0.1"})

    def test_an_unreleased_fix_is_not_checked(self) -> None:
        self.assertEqual(case_for("This has been patched in 1.0.9.").fixed, set())

    def test_omissions_have_a_reason(self) -> None:
        self.assertEqual(case_for("A flaw.").omission, "without an expectation")
        self.assertEqual(case_for("Server on Windows prior to 1.0.2").omission, "about another operating system")

    def test_oracle_releases_become_openjdk_releases(self) -> None:
        text = "(component: Hotspot). Affected are Oracle Java SE: 8u411, 8u411-perf, 17.0.11; Oracle GraalVM: 21.3.10."
        self.assertEqual([span.last for span in read_oracle_java(text)], ["8u412", "17.0.11"])
        self.assertEqual(read_oracle_java(text.replace("Hotspot", "JavaFX")), [])

    def test_the_next_weekly_jenkins_release_is_fixed(self) -> None:
        spans = read_jenkins("Jenkins 2.441 and earlier, LTS 2.426.2 and earlier")
        self.assertEqual(spans, [Span("2.441", "2.442"), Span("0", last="2.426.2")])

    def test_a_third_is_kept_aside(self) -> None:
        parts = [Case(PRODUCT, record(number=number)).part for number in range(3000)]
        self.assertAlmostEqual(parts.count("aside"), 1000, delta=80)


class Scans(unittest.TestCase):
    def test_the_vendor_mirror_has_no_data_from_others(self) -> None:
        vendor = before_analysis(record() | {"configurations": [{}], "affected": [{"source": "cna"}, {"source": "adp"}]})
        self.assertNotIn("configurations", vendor)
        self.assertEqual(vendor["affected"], [{"source": "cna"}])

    def test_java_8_has_the_form_of_a_release_file(self) -> None:
        runtime = program(Product("openjdk", "", [], ["oracle:openjdk"]), "8u412-b08")
        self.assertEqual(runtime["version"], "1.8.0_412-b08")
        self.assertEqual(runtime["cpes"][0]["cpe"], "cpe:2.3:a:oracle:openjdk:1.8.0:update412:*:*:*:*:*:*")

    def test_a_record_is_found_only_with_all_affected_releases(self) -> None:
        case = Case(PRODUCT, record(), "text", {"1", "2"}, {"3", "4"})
        self.assertEqual(census.format_score([case], {("server", name, case.cve) for name in "23"}), "0.0 / 50.0")
        self.assertEqual(census.format_score([case], {("server", name, case.cve) for name in "12"}), "100.0 / 0.0")

    def test_kev_products_outside_the_catalog_are_named(self) -> None:
        with tempfile.TemporaryDirectory() as work, contextlib.redirect_stdout(io.StringIO()) as output:
            catalog = Path(work, "products.toml")
            catalog.write_text('product = [{cpes = ["exim:exim"], classifier = [{}]}, {cpes = ["samba:samba"]}]')
            census.print_kev(catalog)

        self.assertNotIn("Exim", output.getvalue())
        self.assertIn("(1): Samba.", output.getvalue())
        self.assertRegex(output.getvalue(), "Not recognized .* Webmin")


if __name__ == "__main__":
    unittest.main()
