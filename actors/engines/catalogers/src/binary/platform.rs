//! Derives a binary's target platform, as Go names it, from the file header.
//!
//! Source: System V ABI, `e_machine` and `EI_OSABI`; Microsoft, "PE Format"; Apple,
//! `mach/machine.h`.

use super::scan::Format;
use crate::octets::{Order, u16_at, u32_at};

/// Returns a platform such as `linux/amd64`, or `None` for uncommon ones.
pub(super) fn platform(format: Format, head: &[u8]) -> Option<String> {
    let (os, architecture) = match format {
        // Most Linux binaries use the System V ABI number rather than a Linux-specific one.
        Format::Elf(elf) => {
            let os = matches!(head.get(7)?, 0 | 3).then_some("linux")?;
            (os, of_elf(u16_at(head, 18, elf.order)?, elf.order)?)
        }
        Format::Pe => {
            let start = u32_at(head, 0x3c, Order::Little)? as usize;
            ("windows", of_pe(u16_at(head, start.checked_add(4)?, Order::Little)?)?)
        }
        Format::MachO => ("darwin", of_mach_o(u32_at(head, 4, Order::Little)?)?),
        Format::MachOFat => return None,
    };
    Some(format!("{os}/{architecture}"))
}

fn of_elf(machine: u16, order: Order) -> Option<&'static str> {
    Some(match (machine, order) {
        (3, _) => "386",
        (21, Order::Big) => "ppc64",
        (21, Order::Little) => "ppc64le",
        (22, _) => "s390x",
        (40, _) => "arm",
        (62, _) => "amd64",
        (183, _) => "arm64",
        (243, _) => "riscv64",
        (258, _) => "loong64",
        _ => return None,
    })
}

fn of_pe(machine: u16) -> Option<&'static str> {
    Some(match machine {
        0x14c => "386",
        0x1c4 => "arm",
        0x8664 => "amd64",
        0xaa64 => "arm64",
        _ => return None,
    })
}

fn of_mach_o(cpu: u32) -> Option<&'static str> {
    Some(match cpu {
        0x0100_0007 => "amd64",
        0x0100_000c => "arm64",
        _ => return None,
    })
}
