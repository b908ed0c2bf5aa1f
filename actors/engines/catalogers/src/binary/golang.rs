//! Parses Go build info: the toolchain version and module list that the Go linker embeds in every
//! binary.
//!
//! Source: Go, src/debug/buildinfo/buildinfo.go and src/runtime/debug/mod.go. Since Go 1.18 the two
//! strings follow the 32-byte header inline, each with a varint length. In older versions the
//! header holds two pointers to Go strings elsewhere in the binary.

use super::limits::{GO_INFO_BYTES_MAX, GO_MODULES_MAX, NAME_BYTES_MAX};
use super::names::{LinkedCode, Names};
use crate::octets::{FileProblems, Order, u32_at, u64_at};
use kedge_artifact::go::GoCode;
use kedge_artifact::package::{Package, PackageDetails, PackageId, PackageKind};
use kedge_artifact::purl::{self, PurlParts};

/// First bytes of the build info header, at an offset that is a multiple of 16.
pub(super) const MAGIC: &[u8] = b"\xff Go buildinf:";
pub(super) const ALIGN: u64 = 16;
/// Marker before the module list, wherever the linker places the list.
pub(super) const LIST_START: &[u8; 16] =
    b"\x30\x77\xaf\x0c\x92\x74\x08\x02\x41\xe1\xc1\x07\xe6\xd6\x18\xe6";
/// Marker after the module list.
pub(super) const LIST_END: &[u8; 16] =
    b"\xf9\x32\x43\x31\x86\x18\x20\x72\x00\x82\x42\x10\x41\x16\xd8\xf2";

const HEADER_BYTES: usize = 32;
const FLAG_BIG_ENDIAN: u8 = 1;
const FLAG_INLINE: u8 = 2;
/// Version of a module that was built from a working tree or replaced by a directory.
const DEVEL: &str = "(devel)";

/// The location of the strings, according to the header.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Form {
    /// Both strings follow the header.
    Inline,
    /// The header points to two Go strings. The list's address is not needed, because its markers
    /// locate it.
    Pointers { version: u64, wide: bool, order: Order },
}

/// The two strings of a build info.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct BuildInfo {
    /// For example `go1.22.3`; empty if not found.
    pub(super) toolchain: String,
    /// The module list without its markers; empty for binaries built without modules.
    pub(super) list: String,
}

/// Parses the 32-byte header. Returns `None` if it is invalid.
pub(super) fn form(header: &[u8]) -> Option<Form> {
    let header = header.get(..HEADER_BYTES)?;
    let (pointer_bytes, flags) = (header[14], header[15]);
    if flags & FLAG_INLINE != 0 {
        return Some(Form::Inline);
    }
    let order = if flags & FLAG_BIG_ENDIAN != 0 { Order::Big } else { Order::Little };
    match pointer_bytes {
        4 => Some(Form::Pointers {
            version: u64::from(u32_at(header, 16, order)?),
            wide: false,
            order,
        }),
        8 => Some(Form::Pointers { version: u64_at(header, 16, order)?, wide: true, order }),
        _ => None,
    }
}

/// Progress of parsing the inline form.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Inline {
    /// More bytes are needed.
    More,
    /// The data is not build info, or exceeds a limit.
    Bad(&'static str),
    Done(BuildInfo),
}

/// Parses the two strings after the header from the bytes received so far.
pub(super) fn inline(info: &[u8]) -> Inline {
    let rest = info.get(HEADER_BYTES..).unwrap_or_default();
    let (toolchain, rest) = match inline_string(rest, NAME_BYTES_MAX) {
        Ok(parts) => parts,
        Err(answer) => return answer,
    };
    if !is_toolchain(toolchain) {
        return Inline::Bad("no toolchain version");
    }
    match inline_string(rest, GO_INFO_BYTES_MAX) {
        Ok((list, _)) => Inline::Done(BuildInfo {
            toolchain: String::from_utf8_lossy(toolchain).into_owned(),
            list: unmarked(list),
        }),
        Err(answer) => answer,
    }
}

fn inline_string(bytes: &[u8], bytes_max: usize) -> Result<(&[u8], &[u8]), Inline> {
    let Some((length, taken)) = uvarint(bytes) else {
        return Err(if bytes.len() < 10 {
            Inline::More
        } else {
            Inline::Bad("invalid string length")
        });
    };
    let length = usize::try_from(length).ok().filter(|length| *length <= bytes_max);
    let length = length.ok_or(Inline::Bad(
        "a string is too long (limit: 1 KiB for the version, 4 MiB for the module list)",
    ))?;
    let body = bytes.get(taken..taken + length).ok_or(Inline::More)?;
    Ok((body, &bytes[taken + length..]))
}

fn is_toolchain(text: &[u8]) -> bool {
    text.starts_with(b"go") || text.starts_with(b"devel")
}

/// Strips the 16-byte markers from both ends, as Go does. Returns an empty string if they are
/// missing.
pub(super) fn unmarked(raw: &[u8]) -> String {
    let inner = raw.len().checked_sub(32).and_then(|length| raw.get(16..16 + length));
    match inner {
        Some(inner) if inner.last() == Some(&b'\n') => String::from_utf8_lossy(inner).into_owned(),
        _ => String::new(),
    }
}

fn uvarint(bytes: &[u8]) -> Option<(u64, usize)> {
    let mut value = 0u64;
    for (index, byte) in bytes.iter().take(9).enumerate() {
        value |= u64::from(byte & 0x7f) << (index * 7);
        if byte & 0x80 == 0 {
            return Some((value, index + 1));
        }
    }
    None
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Module {
    /// The import path of the module's packages: its path before any replacement.
    pub(super) imported: String,
    pub(super) path: String,
    pub(super) version: String,
    pub(super) sum: String,
    pub(super) main: bool,
}

/// The parsed module list.
#[derive(Debug, Default)]
struct Build<'a> {
    modules: Vec<Module>,
    /// Import path of the program.
    program: &'a str,
    /// `GOOS` and `GOARCH`; empty before Go 1.18.
    system: (&'a str, &'a str),
}

/// Returns the main module, the dependencies after replacement, and the toolchain's standard
/// library. `names` are the binary's functions, if known. `platform` comes from the file header.
pub(super) fn packages(
    info: &BuildInfo,
    names: Option<Names>,
    platform: Option<String>,
    problems: &mut FileProblems,
) -> Vec<Package> {
    let build = build(&info.list, problems);
    let platform = match build.system {
        ("", _) | (_, "") => platform,
        (os, architecture) => Some(format!("{os}/{architecture}")),
    };
    let linked = names.map(|names| names.linked(&build.modules, build.program));
    let LinkedCode { modules: codes, stdlib } = linked.unwrap_or_else(|| LinkedCode {
        modules: vec![GoCode::default(); build.modules.len()],
        stdlib: GoCode::default(),
    });
    let package = |(module, mut code): (Module, GoCode)| {
        code.platforms.extend(platform.clone());
        package(module, &info.toolchain, code)
    };
    let mut modules: Vec<(Module, GoCode)> = build.modules.into_iter().zip(codes).collect();
    // Experiments and vendor names follow the version: `go1.25.3 X:nodwarf5`,
    // `go1.26.1-X:nodwarf5`, `go1.24.2-bigcorp`. A development toolchain has no version that an
    // advisory could match.
    let release = info.toolchain.strip_prefix("go").unwrap_or("");
    let is_of_version = |c: char| c.is_ascii_alphanumeric() || c == '.';
    let version = release.split(|c| !is_of_version(c)).next().unwrap_or("");
    if version.starts_with(|c: char| c.is_ascii_digit()) {
        let (path, version) = ("stdlib".to_owned(), version.to_owned());
        modules.push((Module { path, version, ..Module::default() }, stdlib));
    }
    modules.into_iter().map(package).collect()
}

fn build<'a>(list: &'a str, problems: &mut FileProblems) -> Build<'a> {
    let mut build = Build::default();
    let modules = &mut build.modules;
    let mut linker_flags = "";
    for line in list.lines() {
        let mut fields = line.split('\t');
        let keyword = fields.next().unwrap_or_default();
        let mut field = || fields.next().unwrap_or_default();
        match keyword {
            "path" => build.program = field(),
            "mod" | "dep" => {
                let (path, version, sum) = (field(), field(), field());
                if path.is_empty() || path.len() > NAME_BYTES_MAX || version.len() > NAME_BYTES_MAX
                {
                    problems.degraded(
                        "go_module_malformed",
                        "a Go module has an invalid path or version",
                    );
                } else if modules.len() == GO_MODULES_MAX {
                    problems
                        .degraded("go_too_many_modules", "binary has more than 20000 Go modules");
                    break;
                } else {
                    let version = if version.is_empty() { DEVEL } else { version };
                    let main = keyword == "mod";
                    modules.push(Module {
                        imported: path.to_owned(),
                        path: path.to_owned(),
                        version: version.to_owned(),
                        sum: sum.to_owned(),
                        main,
                    });
                }
            }
            "=>" => {
                let (path, version, sum) = (field(), field(), field());
                if let Some(module) = modules.last_mut() {
                    replace(module, path, version, sum);
                }
            }
            // The other settings describe the build, not the content.
            "build" => match field().split_once('=') {
                Some(("GOOS", os)) => build.system.0 = os,
                Some(("GOARCH", architecture)) => build.system.1 = architecture,
                Some(("-ldflags", flags)) => linker_flags = flags,
                Some(_) | None => {}
            },
            _ => {}
        }
    }
    complete(modules, build.program, linker_flags);
    build
}

/// Fills in the main module and its version where the list lacks them.
fn complete(modules: &mut Vec<Module>, program: &str, linker_flags: &str) {
    // Built without modules (GOPATH): only the program's import path is known.
    let named = program != "command-line-arguments" && !program.is_empty();
    if !modules.iter().any(|module| module.main) && named && program.len() <= NAME_BYTES_MAX {
        let main = Module {
            imported: program.to_owned(),
            path: program.to_owned(),
            version: DEVEL.to_owned(),
            sum: String::new(),
            main: true,
        };
        modules.insert(0, main);
    }
    if let Some(main) = modules.iter_mut().find(|module| module.main)
        && let Some(version) = linked_version(linker_flags)
        && (main.version == DEVEL || supersedes_pseudo(&version, &main.version))
    {
        main.version = version;
    }
}

/// Returns true if `version` is a pseudo-version and `linked`, the version from a linker flag,
/// should replace it.
///
/// Since Go 1.24, a build from an untagged commit has a pseudo-version (`v2.0.0-DATE-COMMIT`,
/// `v1.2.4-0.DATE-COMMIT`). The pseudo-version is a lower bound of the release. A linked version
/// that is below this bound, or is `0.0.0`, is a placeholder or the version of something else.
fn supersedes_pseudo(linked: &str, version: &str) -> bool {
    let mut tail = version.split('+').next().unwrap_or(version).rsplit(['-', '.']);
    let mut has = |length: usize, is_digit: fn(&u8) -> bool| {
        tail.next().is_some_and(|it| it.len() == length && it.as_bytes().iter().all(is_digit))
    };
    let is_pseudo = has(12, u8::is_ascii_hexdigit) && has(14, u8::is_ascii_digit);
    let numbers = |version: &str| -> [u64; 3] {
        let core = version.trim_start_matches('v').split(['-', '+']).next().unwrap_or_default();
        let mut parts = core.split('.').map(|part| part.parse().unwrap_or(0));
        std::array::from_fn(|_| parts.next().unwrap_or(0))
    };
    is_pseudo && numbers(linked) >= numbers(version) && numbers(linked) != [0; 3]
}

/// Returns the version set by a linker flag (`-X main.version=1.2.3`). A main module that was built
/// from a checkout has such a flag instead of a module version. Returns `None` if no flag sets a
/// version, or if several flags disagree.
fn linked_version(flags: &str) -> Option<String> {
    let mut versions = Vec::new();
    let mut words = flags.split([' ', '"', '\'', '\\']).filter(|word| !word.is_empty());
    while let Some(word) = words.next() {
        let assigned = match word.strip_prefix("-X") {
            Some("") => words.next().unwrap_or_default(),
            Some(rest) => rest.trim_start_matches('='),
            None => continue,
        };
        let Some((name, value)) = assigned.split_once('=') else { continue };
        let variable = name.rsplit('.').next().unwrap_or_default();
        let bare = value.strip_prefix('v').unwrap_or(value);
        let plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '+');
        let is_version = bare.starts_with(|c: char| c.is_ascii_digit())
            && bare.contains('.')
            && bare.chars().all(plain)
            && bare.len() <= NAME_BYTES_MAX;
        if variable.eq_ignore_ascii_case("version") && is_version {
            versions.push(format!("v{bare}"));
        }
    }
    versions.dedup();
    if versions.len() == 1 { versions.pop() } else { None }
}

/// Applies a `replace` directive, because the replacement is the code that was compiled in. If the
/// replacement is a directory, it has no name or version that an advisory could match. In that
/// case, the module keeps its name and loses its version.
fn replace(module: &mut Module, path: &str, version: &str, sum: &str) {
    let is_directory = version.is_empty() || version == DEVEL || path.starts_with(['.', '/']);
    if is_directory || path.len() > NAME_BYTES_MAX || version.len() > NAME_BYTES_MAX {
        DEVEL.clone_into(&mut module.version);
        module.sum.clear();
        return;
    }
    path.clone_into(&mut module.path);
    version.clone_into(&mut module.version);
    sum.clone_into(&mut module.sum);
}

/// Gives a main module the release that another source states, unless the binary has its own.
pub fn set_go_release(module: &mut Package, release: &str) {
    let is_main = matches!(module.details, PackageDetails::Go { main: true, .. });
    let version = format!("v{release}");

    if is_main && (module.version == DEVEL || supersedes_pseudo(&version, &module.version)) {
        module.purl = purl_of(&module.name, &version);
        module.version = version;
    }
}

fn purl_of(path: &str, version: &str) -> String {
    let (namespace, name) = path.rsplit_once('/').unwrap_or(("", path));
    // `(devel)` means that there is no version.
    let version = if version == DEVEL { "" } else { version };

    let parts = PurlParts { kind: "golang", namespace, name, version, ..PurlParts::default() };
    purl::build(&parts).unwrap_or_default()
}

fn package(module: Module, toolchain: &str, code: GoCode) -> Package {
    let Module { path, version, sum, main, .. } = module;
    Package {
        id: PackageId(String::new()),
        purl: purl_of(&path, &version),
        name: path,
        version,
        kind: PackageKind::Go,
        architecture: None,
        source: None,
        licenses: Vec::new(),
        locations: Vec::new(),
        owned_by: None,
        author: None,
        hashes: Vec::new(),
        licensing: None,
        development: false,
        size: None,
        origin: None,
        details: PackageDetails::Go { main, toolchain: toolchain.to_owned(), sum, code },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn version_is_read_from_linker_flags() {
        let check = |flags: &str, version: Option<&str>| {
            assert_eq!(linked_version(flags).as_deref(), version, "{flags}");
        };
        let flags = r#""-w -extldflags '-static' -X main.version=1.18.1 -X main.gitCommit=5e16""#;
        check(flags, Some("v1.18.1"));
        check("-X=example.org/a/version.Version=v0.76.0", Some("v0.76.0"));
        check("-X main.version=1.0.0 -X example.org/b.Version=v1.0.0", Some("v1.0.0"));
        check("-X main.version=1.0.0 -X example.org/b.Version=2.0.0", None);
        for without in ["", "-X", "-X main.version", "-X main.version=dev", "-X main.version=5e16"]
        {
            check(without, None);
        }
        check("-s -w -X main.versionTag=1.2.3 main.version=1.2.3", None);
        let mut problems = FileProblems::of("x");
        let list = "path\texample.org/p\nmod\texample.org/p\t(devel)\t\n\
            build\t-compiler=gc\nbuild\t-ldflags=\"-X main.version=3.2.1\"\nbuild\tCGO_ENABLED=0\n";
        assert_eq!(build(list, &mut problems).modules[0].version, "v3.2.1");
        let stated = list.replace("(devel)", "v9.9.9");
        assert_eq!(build(&stated, &mut problems).modules[0].version, "v9.9.9");
    }

    #[test]
    fn the_linked_release_replaces_a_pseudo_version() {
        let untagged = "v2.0.0-20251210145848-0123456789ab";
        let tagged = "v1.2.4-0.20251210145848-0123456789ab+dirty";
        let first = "v0.0.0-20251210145848-0123456789ab";
        for (version, linked, expected) in [
            (untagged, "2.11.32", "v2.11.32"),
            (untagged, "1.9.0", untagged),
            (tagged, "v1.3.0", "v1.3.0"),
            (tagged, "v1.2.3", tagged),
            (first, "0.0.0-dev", first),
            ("v1.2.3", "v1.3.0", "v1.2.3"),
        ] {
            let main = Module { version: version.into(), main: true, ..Module::default() };
            let mut modules = vec![main];
            complete(&mut modules, "", &format!("-s -X main.version={linked}"));
            assert_eq!(modules[0].version, expected);
        }
    }
}
