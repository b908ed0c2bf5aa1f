//! Parses Go function names as the linker writes them, and groups them by module.
//!
//! Source: Go, src/debug/gosym/symtab.go (the parts of a name) and src/cmd/internal/objabi/path.go
//! (escaping of package paths).

use super::golang::Module;
use super::limits::{GO_FUNCTIONS_MAX, GO_MODULE_FUNCTIONS_MAX};
use kedge_artifact::go::{GoCode, package_hash};
use kedge_artifact::name_set::{NameSet, combine_hashes, hash_part};
use std::collections::HashMap;

/// Go packages with the hashes of their function names.
#[derive(Default)]
pub(super) struct Names {
    numbers: HashMap<Vec<u8>, usize>,
    /// Indexed by package number.
    functions: Vec<Vec<u64>>,
    /// The package of the previous function, which the next function often shares.
    last: (Vec<u8>, usize),
    function_count: usize,
}

/// The code that a binary links from each module.
pub(super) struct LinkedCode {
    /// In the order of the modules.
    pub(super) modules: Vec<GoCode>,
    pub(super) stdlib: GoCode,
}

impl Names {
    pub(super) fn add(&mut self, name: &[u8]) {
        let Some((package, function)) = split(name) else { return };
        if self.function_count > GO_FUNCTIONS_MAX {
            return;
        }
        if self.last.0 != package || self.functions.is_empty() {
            let next = self.functions.len();
            let number = match self.numbers.get(package) {
                Some(number) => *number,
                None => *self.numbers.entry(package.to_owned()).or_insert(next),
            };
            if number == next {
                self.functions.push(Vec::new());
            }
            self.last.0.clear();
            self.last.0.extend_from_slice(package);
            self.last.1 = number;
        }
        let hashes = &mut self.functions[self.last.1];
        let before = hashes.len();
        functions(function, &mut |hash| hashes.push(hash));
        self.function_count += hashes.len() - before;
    }

    /// Returns true if the names include functions of Go's runtime, which every Go binary contains.
    pub(super) fn is_of_program(&self) -> bool {
        self.numbers.contains_key(&b"runtime"[..])
    }

    /// Returns the reason if names may be missing.
    pub(super) fn incomplete_reason(&self) -> Option<&'static str> {
        (self.function_count > GO_FUNCTIONS_MAX).then_some("more than 1000000 functions")
    }

    /// Groups the names by module. `program` is the import path of the package that the linker
    /// calls `main`.
    pub(super) fn linked(self, modules: &[Module], program: &str) -> LinkedCode {
        let numbers = modules.iter().enumerate();
        let numbers: HashMap<&str, usize> =
            numbers.map(|(number, module)| (module.imported.as_str(), number)).collect();
        let mut own: Vec<Hashes> = modules.iter().map(|_| Hashes::default()).collect();
        let mut stdlib = Hashes::default();
        let mut knows_program = true;
        for (package, number) in self.numbers {
            let functions = &self.functions[number];
            let path = match package.as_slice() {
                b"main" => program.to_owned(),
                package => unescaped(package),
            };
            // In a build without modules, the path of a vendored package contains `/vendor/`.
            let path = path.rsplit_once("/vendor/").map_or(path.as_str(), |(_, path)| path);
            match module_of(path, &numbers) {
                Some((number, inside)) => own[number].add(inside, functions),
                None if package == b"main" => knows_program = false,
                None if !path.split('/').next().unwrap_or("").contains('.') => {
                    stdlib.add(path, functions);
                }
                None => {}
            }
        }
        let own = own.into_iter().zip(modules);
        let code = |(hashes, module): (Hashes, &Module)| match module.main && !knows_program {
            true => GoCode::default(),
            false => hashes.code(),
        };
        LinkedCode { modules: own.map(code).collect(), stdlib: stdlib.code() }
    }
}

#[derive(Default)]
struct Hashes {
    packages: Vec<u32>,
    functions: Vec<u32>,
}

impl Hashes {
    fn add(&mut self, path: &str, functions: &[u64]) {
        let place = hash_part(path.as_bytes());
        self.packages.push(package_hash(path));
        self.functions.extend(functions.iter().map(|function| combine_hashes(place, *function)));
    }

    fn code(mut self) -> GoCode {
        self.functions.sort_unstable();
        self.functions.dedup();
        let is_kept = self.functions.len() <= GO_MODULE_FUNCTIONS_MAX;
        GoCode {
            platforms: Vec::new(),
            packages: Some(NameSet::of(self.packages)),
            functions: is_kept.then(|| NameSet::of(self.functions)),
        }
    }
}

/// Returns the module with the longest path that contains the package, and the package's path
/// within it.
fn module_of<'a>(path: &'a str, numbers: &HashMap<&str, usize>) -> Option<(usize, &'a str)> {
    let mut end = path.len();
    loop {
        if let Some(number) = numbers.get(&path[..end]) {
            return Some((*number, path[end..].trim_start_matches('/')));
        }
        end = path[..end].rfind('/')?;
    }
}

/// Splits a name into package and function. Returns `None` for compiler-generated symbols.
fn split(name: &[u8]) -> Option<(&[u8], &[u8])> {
    if name.starts_with(b"type:") || name.starts_with(b"type..") || name.starts_with(b"go:") {
        return None;
    }
    let mut end = None;
    for (at, byte) in name.iter().enumerate() {
        match byte {
            b'/' => end = None,
            b'.' if end.is_none() => end = Some(at),
            // A type in the name may contain its own package path, so stop before the type.
            b'(' | b'[' | b'{' | b' ' => break,
            _ => {}
        }
    }
    let end = end.filter(|end| *end > 0)?;
    Some((&name[..end], &name[end + 1..]))
}

/// Hashes the names that advisories use for a function: `Parse`, `URL.Parse`. A function literal
/// (`Parse.func1`) is part of its enclosing function.
fn functions(name: &[u8], add: &mut impl FnMut(u64)) {
    if memchr::memchr(b'[', name).is_some() {
        return functions(&without_brackets(name), add);
    }
    if let Some(rest) = name.strip_prefix(b"(*") {
        let Some(end) = memchr::memchr(b')', rest) else { return };
        let method = identifier(rest[end..].strip_prefix(b").").unwrap_or_default());
        return add(hash_part(identifier(&rest[..end]).iter().chain(b".").chain(method)));
    }
    let first = identifier(name);
    add(hash_part(first));
    let second = name[first.len()..].strip_prefix(b".").map(identifier).unwrap_or_default();
    if !second.is_empty() && !is_literal(second) {
        add(hash_part(&name[..first.len() + 1 + second.len()]));
    }
}

/// Removes type arguments from a name.
fn without_brackets(name: &[u8]) -> Vec<u8> {
    let mut depth = 0usize;
    let mut outside = Vec::with_capacity(name.len());
    for byte in name {
        match byte {
            b'[' => depth += 1,
            b']' => depth = depth.saturating_sub(1),
            byte if depth == 0 => outside.push(*byte),
            _ => {}
        }
    }
    outside
}

/// Returns the leading identifier. Compiler suffixes follow a dot, a hyphen or a middle dot.
fn identifier(text: &[u8]) -> &[u8] {
    let ends = |at: &usize| match text[*at] {
        b'.' | b'-' => true,
        0xc2 => text.get(at + 1) == Some(&0xb7),
        _ => false,
    };
    &text[..(0..text.len()).find(ends).unwrap_or(text.len())]
}

fn is_literal(name: &[u8]) -> bool {
    let prefixes: [&[u8]; 4] = [b"func", b"gowrap", b"deferwrap", b""];
    let mut rest = prefixes.iter().filter_map(|prefix| name.strip_prefix(*prefix));
    rest.any(|rest| !rest.is_empty() && rest.iter().all(u8::is_ascii_digit))
}

/// Decodes `gopkg.in/yaml%2ev3` to `gopkg.in/yaml.v3`.
fn unescaped(package: &[u8]) -> String {
    let mut path = Vec::with_capacity(package.len());
    let mut rest = package;
    while let Some((byte, more)) = rest.split_first() {
        let code = more.get(..2).filter(|_| *byte == b'%');
        let code = code.and_then(|code| u8::from_str_radix(str::from_utf8(code).ok()?, 16).ok());
        path.push(code.unwrap_or(*byte));
        rest = if code.is_some() { &more[2..] } else { more };
    }
    String::from_utf8_lossy(&path).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_of_functions_as_advisories_write_them() {
        for (name, package, known) in [
            ("net/url.Parse", "net/url", &["Parse"][..]),
            ("net/url.(*URL).Parse", "net/url", &["URL.Parse"]),
            ("net/url.(*URL).Parse-fm", "net/url", &["URL.Parse"]),
            ("net/url.(*URL).Parse.func1", "net/url", &["URL.Parse"]),
            ("net/url.Values.Get", "net/url", &["Values", "Values.Get"]),
            ("net/url.Parse.func1.2", "net/url", &["Parse"]),
            ("net/url.Parse.deferwrap1", "net/url", &["Parse"]),
            ("main.init.0", "main", &["init"]),
            ("gopkg.in/yaml%2ev3.(*node).add", "gopkg.in/yaml.v3", &["node.add"]),
            ("slices.Sort[go.shape.[]example.org/a.T]", "slices", &["Sort"]),
            ("sync/atomic.(*Pointer[example.org/a.T]).Load", "sync/atomic", &["Pointer.Load"]),
            ("mime/multipart.writerOnly·1.Write", "mime/multipart", &["writerOnly"]),
            ("go.uber.org/zap.New", "go.uber.org/zap", &["New"]),
            ("a/v3.(*option).b.org/grpc.apply", "a/v3", &["option.b"]),
            ("os.glob..func1", "os", &["glob"]),
        ] {
            let (found, function) = split(name.as_bytes()).unwrap();
            assert_eq!(unescaped(found), package, "{name}");
            let mut hashes = Vec::new();
            functions(function, &mut |hash| hashes.push(hash));
            let known: Vec<u64> = known.iter().map(|name| hash_part(name.as_bytes())).collect();
            assert_eq!(hashes, known, "{name}");
        }
        for name in ["type:.eq.net/url.URL", "type..hash.[2]string", "go:buildid", "memeqbody", ""]
        {
            assert_eq!(split(name.as_bytes()), None, "{name}");
        }
    }

    fn module(path: &str, main: bool) -> Module {
        Module { imported: path.to_owned(), main, ..Module::default() }
    }

    fn linked(names: &[&str], program: &str) -> LinkedCode {
        let mut all = Names::default();
        names.iter().for_each(|name| all.add(name.as_bytes()));
        let modules =
            [("example.org/app", true), ("example.org/app/api", false), ("b.org/x", false)];
        all.linked(&modules.map(|(path, main)| module(path, main)), program)
    }

    #[test]
    fn names_are_sorted_by_module() {
        let names = [
            "main.main",
            "example.org/app/api/v1.Get",
            "example.org/app/web.Serve",
            "net/url.Parse",
            "vendor/golang.org/x/net/idna.ToASCII",
        ];
        let LinkedCode { modules, stdlib } = linked(&names, "example.org/app/cmd/app");
        let open: Vec<_> = modules.iter().map(|code| code.open().unwrap()).collect();
        assert!(open[0].has_function("cmd/app", "main") && open[0].has_package("web"));
        assert!(!open[0].has_package("v1") && open[1].has_function("v1", "Get"));
        assert!(open[2].is_empty());
        let stdlib = stdlib.open().unwrap();
        assert!(stdlib.has_function("net/url", "Parse"));
        assert!(stdlib.has_package("vendor/golang.org/x/net/idna") && !stdlib.has_package("os"));
        // Built from a list of files, so the package is unknown.
        let unknown = linked(&names, "command-line-arguments");
        assert!(unknown.modules[0].open().is_none() && unknown.modules[1].open().is_some());
    }

    #[test]
    fn large_modules_are_known_by_their_packages() {
        let names: Vec<String> =
            (0..=GO_MODULE_FUNCTIONS_MAX).map(|n| format!("b.org/x.F{n}")).collect();
        let names: Vec<&str> = names.iter().map(String::as_str).collect();
        let code = &linked(&names, "").modules[2];
        assert!(code.functions.is_none() && code.open().unwrap().has_package(""));
    }
}
