#!/usr/bin/env python3
"""Writes glyphs.bin, the glyphs that PDF reports use in addition to Helvetica.

Usage: generate.py ROOT, where ROOT has the files of the Debian packages fonts-liberation2 and
unifont (`/` if they are installed). Requires fontTools.

The file starts with 257 offsets (u32), followed by 256 zlib streams with 256 code points each. A
code point has a kind (u8), an advance (u16), a length (u16) and that many bytes. Numbers are
little-endian, and an em has 1,000 units.
"""

import itertools
import struct
import sys
import zlib
from collections.abc import Iterator
from pathlib import Path

from fontTools.pens.basePen import BasePen  # type: ignore[import-not-found]
from fontTools.ttLib import TTFont  # type: ignore[import-not-found]

MISSING, BITMAP, OUTLINE = range(3)
Point = tuple[float, float]
# Kind, advance and data.
Glyph = tuple[int, int, bytes]


class PdfPen(BasePen):  # type: ignore[misc]
    """Collects PDF path operators."""

    def __init__(self, glyphs: object, scale: float) -> None:
        super().__init__(glyphs)
        self.scale = scale
        self.words: list[str] = []

    def add(self, operator: str, *points: Point) -> None:
        self.words += [str(round(it * self.scale)) for point in points for it in point] + [operator]

    def _moveTo(self, point: Point) -> None:
        self.add("m", point)

    def _lineTo(self, point: Point) -> None:
        self.add("l", point)

    def _curveToOne(self, *points: Point) -> None:
        self.add("c", *points)

    def _closePath(self) -> None:
        self.add("h")


def bitmaps(folder: Path) -> Iterator[tuple[int, Glyph]]:
    marks = (folder / "plane00-combining.txt").read_text().splitlines()
    combining = {int(line[:4], 16) for line in marks}
    for line in (folder / "unifont.hex").read_text().splitlines():
        code, rows = int(line[:4], 16), bytes.fromhex(line[5:])
        yield code, (BITMAP, 0 if code in combining else len(rows) * 1000 // 32, rows)


def outlines(path: Path) -> Iterator[tuple[int, Glyph]]:
    font = TTFont(path)
    glyphs, scale = font.getGlyphSet(), 1000 / font["head"].unitsPerEm
    for code, name in font.getBestCmap().items():
        if code > 0xFF:
            pen = PdfPen(glyphs, scale)
            glyphs[name].draw(pen)
            yield code, (OUTLINE, round(glyphs[name].width * scale), " ".join(pen.words).encode())


def main() -> None:
    share = Path(sys.argv[1]) / "usr/share"
    found = dict(bitmaps(share / "unifont"))
    found.update(outlines(share / "fonts/truetype/liberation2/LiberationSans-Regular.ttf"))
    blocks = []
    for first in range(0, 0x10000, 256):
        glyphs = (found.get(code, (MISSING, 0, b"")) for code in range(first, first + 256))
        records = (struct.pack("<BHH", kind, advance, len(data)) + data for kind, advance, data in glyphs)
        blocks.append(zlib.compress(b"".join(records), 9))
    offsets = itertools.accumulate(map(len, blocks), initial=257 * 4)
    Path(__file__).with_name("glyphs.bin").write_bytes(struct.pack("<257I", *offsets) + b"".join(blocks))


if __name__ == "__main__":
    main()
