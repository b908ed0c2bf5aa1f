"""Builds a minimal ELF file with Go build info, in the inline format of Go 1.18 and later.

The format is defined in Go's src/debug/buildinfo/buildinfo.go. The file has no code and no function table, so every
advisory for one of its module versions applies.
"""

import base64
import hashlib
import struct

from estate_packages import STDLIB, Layer

MAGIC = b"\xff Go buildinf:"
POINTER_BYTES, FLAG_INLINE = 8, 2
LIST_START = bytes.fromhex("3077af0c9274080241e1c107e6d618e6")
LIST_END = bytes.fromhex("f932433186182072008242104116d8f2")
ADDRESS = 0x400000
# After the ELF header and one program header. Build info must start at a multiple of 16.
INFO_OFFSET = 128


def length_prefixed(data: bytes) -> bytes:
    varint, rest = bytearray(), len(data)
    while rest >= 0x80:
        varint.append(rest & 0x7F | 0x80)
        rest >>= 7
    return bytes([*varint, rest]) + data


def build_info(main_module: str, packages: Layer) -> bytes:
    toolchain = next(f"go{package.version}" for package in packages if package.name == STDLIB)

    lines = [f"path\t{main_module}", f"mod\t{main_module}\tv1.0.0\t"]
    for module in sorted(package for package in packages if package.name != STDLIB):
        checksum = base64.b64encode(hashlib.sha256(f"{module.name}@{module.version}".encode()).digest()).decode()
        lines.append(f"dep\t{module.name}\t{module.version}\th1:{checksum}")
    lines += ["build\tGOARCH=amd64", "build\tGOOS=linux"]
    module_list = LIST_START + "".join(f"{line}\n" for line in lines).encode() + LIST_END

    header = (MAGIC + bytes([POINTER_BYTES, FLAG_INLINE])).ljust(32, b"\0")
    return header + length_prefixed(toolchain.encode()) + length_prefixed(module_list)


def program(main_module: str, packages: Layer) -> bytes:
    """Returns an x86-64 executable with one writable segment, which is where `go version -m` searches."""
    info = build_info(main_module, packages)
    identity = b"\x7fELF\x02\x01\x01".ljust(16, b"\0")
    header = identity + struct.pack("<HHIQQQIHHHHHH", 2, 62, 1, ADDRESS, 64, 0, 0, 64, 56, 1, 64, 0, 0)
    address = ADDRESS + INFO_OFFSET
    segment = struct.pack("<IIQQQQQQ", 1, 6, INFO_OFFSET, address, address, len(info), len(info), 16)
    return (header + segment).ljust(INFO_OFFSET, b"\0") + info
