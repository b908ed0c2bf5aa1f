"""Formats the figures of estate_day.py as Markdown."""

import dataclasses
import json
import pathlib


@dataclasses.dataclass
class Figures:
    """The results of one build. A run that fails keeps the figures that it has so far."""

    version: str
    image_count: int
    # The value and unit by name, in the order of measurement. A count has no unit.
    rows: dict[str, tuple[float, str]] = dataclasses.field(default_factory=dict)
    # Median milliseconds, by the name of the corresponding row.
    postgres: dict[str, float] = dataclasses.field(default_factory=dict)
    postgres_description: str = ""
    failures: list[str] = dataclasses.field(default_factory=list)

    def save(self, path: pathlib.Path) -> None:
        path.write_text(json.dumps(dataclasses.asdict(self), indent=1))

    @classmethod
    def load(cls, path: pathlib.Path) -> "Figures":
        return cls(**json.loads(path.read_text()))


def format_value(value: float, unit: str) -> str:
    decimals = 0 if not unit or value >= 100 else 1 if value >= 10 else 2
    return f"{value:,.{decimals}f} {unit}".strip()


def table(headings: list[str], rows: list[list[str]]) -> list[str]:
    return [f"| {' | '.join(cells)} |" for cells in [headings, ["---"] * len(headings), *rows]]


def build_cells(name: str, builds: list[Figures]) -> list[str]:
    cells = [name, *(format_value(*build.rows[name]) if name in build.rows else "–" for build in builds)]
    if len(builds) > 1:
        (first, unit), (last, _) = (build.rows.get(name, (0, "")) for build in (builds[0], builds[-1]))
        cells.append(f"{first / last:.1f}" if unit and first > 0 and last > 0 else "–")
    return cells


def markdown(builds: list[Figures]) -> str:
    last = builds[-1]
    names = dict.fromkeys(name for build in reversed(builds) for name in build.rows)
    headings = [f"{last.image_count:,} images", *(build.version if len(builds) > 1 else "Result" for build in builds)]
    if len(builds) > 1:
        headings.append("Ratio of first to last")
    lines = table(headings, [build_cells(name, builds) for name in names])

    if last.postgres:
        rows = []
        for name, other_ms in last.postgres.items():
            own_ms = last.rows[name][0]
            rows.append([name, format_value(other_ms, "ms"), format_value(own_ms, "ms"), f"{other_ms / own_ms:.1f}"])
        lines += ["", *table(["Query", last.postgres_description, last.version if len(builds) > 1 else "kedge", "Ratio"], rows)]

    for build in builds:
        for failure in build.failures:
            lines += ["", f"**Failed** with {build.version}: {failure}"]
    return "\n".join(lines)
