//! The dependencies that `setup.py` and `setup.cfg` declare.
//!
//! Format: setuptools' documentation, "Keywords" and "Configuring setuptools using setup.cfg
//! files". `setup.py` is a program, so only literal lists of strings are read.

use crate::declaration::{Declaration, Usage, python};
use crate::listing::{json, limits::TEXT_BYTES_MAX};
use crate::places::file_name;
use crate::{CatalogResult, Cataloger, CatalogerInput, Reads, Want};

pub(crate) const CATALOGER: Cataloger = Cataloger {
    name: "python-setup",
    about: "Python distributions pinned in setup.py or setup.cfg, where no lock file covers them",
    reads: Reads::Declared,
    version: 3,
    endings: &["setup.py", "setup.cfg"],
    wants,
    catalog,
};

const LISTS: [(&str, Usage); 2] =
    [("install_requires", Usage::Required), ("tests_require", Usage::Development)];

fn wants(path: &str, _mode: u32, _size: u64) -> Want {
    match matches!(file_name(path), "setup.py" | "setup.cfg") && !path.contains("site-packages/") {
        true => Want::Whole { bytes_max: TEXT_BYTES_MAX },
        false => Want::No,
    }
}

/// The files that a script includes are only part of its fingerprint.
pub(crate) fn catalog_all(files: &[CatalogerInput<'_>]) -> Vec<CatalogResult> {
    let read = |file: &CatalogerInput<'_>| {
        if wants(file.path, 0, 0) == Want::No {
            return CatalogResult::default();
        }
        crate::fingerprint::python::with_includes(
            CATALOGER.read(file.path, file.bytes),
            *file,
            files,
        )
    };
    files.iter().map(read).collect()
}

fn catalog(file: CatalogerInput<'_>) -> CatalogResult {
    let content = json::text(file.bytes);
    let mut declaration = Declaration::default();
    for (list, usage) in LISTS {
        let requirements = match file.path.ends_with(".cfg") {
            true => Some(of_settings(&content, list))
                .filter(|lines| !lines.iter().any(|line| line.trim_start().starts_with("file:"))),
            false => of_program(&content, list),
        };
        declaration.is_partial |= requirements.is_none() && usage == Usage::Required;
        for requirement in requirements.unwrap_or_default() {
            python::add(&mut declaration, requirement, usage);
        }
    }

    let fingerprint = crate::fingerprint::of_declaration(&declaration, file);
    CatalogResult { declaration: declaration.into_field(), fingerprint, ..CatalogResult::default() }
}

/// Returns the value on the `install_requires =` line and the indented lines after it.
fn of_settings<'a>(content: &'a str, list: &str) -> Vec<&'a str> {
    let mut lines = content.lines();
    let first = lines.find_map(|line| {
        let (key, value) = line.split_once('=')?;
        (key.trim_end() == list).then_some(value)
    });
    let is_inside = |line: &&str| line.starts_with([' ', '\t']) || line.trim().is_empty();
    let Some(first) = first else { return Vec::new() };
    std::iter::once(first).chain(lines.take_while(is_inside)).collect()
}

/// Returns the strings of `install_requires=[…]`. The list may also be in a variable that the
/// argument names. Returns `None` if the list is computed.
fn of_program<'a>(content: &'a str, list: &str) -> Option<Vec<&'a str>> {
    let mut values = assigned(content, list).peekable();
    if values.peek().is_none() {
        // The list may be among computed arguments: `setup(**options)`.
        let arguments = content.rsplit_once("setup(").map_or("", |(_, rest)| rest);
        let mut arguments = arguments.split(',').map(str::trim_start);
        return (!arguments.any(|it| it.starts_with("**"))).then(Vec::new);
    }
    let value = values.next()?;
    let end = value.find(|c: char| !c.is_ascii_alphanumeric() && c != '_')?;
    match value.split_at(end) {
        ("", _) => strings(value),
        (name, rest) if rest.trim_start().starts_with([',', ')']) => {
            strings(assigned(content, name).next()?)
        }
        _ => None,
    }
}

/// The text after each `name =` or `"name":` outside comments.
fn assigned<'a>(content: &'a str, name: &str) -> impl Iterator<Item = &'a str> {
    content.match_indices(name).filter_map(move |(at, name)| {
        let line = content[..at].rsplit('\n').next().unwrap_or_default();
        let is_word = !line.ends_with(|c: char| c.is_ascii_alphanumeric() || c == '_');
        let rest = content[at + name.len()..].trim_start_matches(['"', '\'']).trim_start();
        (is_word && !line.contains('#')).then_some(rest.strip_prefix(['=', ':'])?.trim_start())
    })
}

/// Returns the items of a list literal, if it has only strings and is not concatenated with
/// another.
fn strings(value: &str) -> Option<Vec<&str>> {
    let (mut texts, mut rest) = (Vec::new(), value.strip_prefix(['[', '('])?);
    loop {
        rest = rest.trim_start_matches(|c: char| c.is_whitespace() || c == ',');
        let (sign, behind) = rest.split_at_checked(1)?;
        let (text, next) = match sign {
            "]" | ")" => return (!behind.trim_start().starts_with('+')).then_some(texts),
            "#" => ("", behind.split_once('\n')?.1),
            "\"" | "'" => behind.split_once(sign)?,
            _ => return None,
        };
        texts.push(text);
        rest = next;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::listing::testing::{found_in, survives};

    fn read(path: &str, text: &str) -> Declaration {
        found_in(&CATALOGER, path, text).declaration.map(|it| *it).unwrap_or_default()
    }

    fn pins(declaration: &Declaration) -> Vec<String> {
        let pins = declaration.pinned.iter();
        pins.map(|it| format!("{}{}", it.purl, if it.development { "*" } else { "" })).collect()
    }

    #[test]
    fn pins_of_a_program() {
        let text = "from setuptools import setup\n# install_requires: see below\nsetup(\n    name='app',\n\
                    \x20   install_requires=[\n        'Requests==2.31.0',\n        \"urllib3[socks] == \
                    1.26.4; python_version > '3'\",\n        # 'old==1.0',\n        'idna>=2,<4',\n    \
                    ],\n    tests_require=['pytest==7.4.0'],\n    \
                    extras_require={'x': ['extra==1.0']},\n)\n";
        let found = read("app/setup.py", text);
        let expected =
            ["pkg:pypi/requests@2.31.0", "pkg:pypi/urllib3@1.26.4", "pkg:pypi/pytest@7.4.0*"];
        assert_eq!(pins(&found), expected);
        assert_eq!(
            (found.required, found.is_partial),
            (vec!["requests".into(), "idna".into()], false)
        );
        survives(text.as_bytes(), |bytes| catalog(CatalogerInput { path: "setup.py", bytes }));
    }

    #[test]
    fn a_variable_is_followed_and_a_computed_list_is_partial() {
        let variable = "DEPS = ['jinja2==2.10']\nsetup(install_requires=DEPS)";
        assert_eq!(pins(&read("setup.py", variable)), ["pkg:pypi/jinja2@2.10"]);
        for list in ["read('x')", "['a'] + more", "[it for it in lines]", "UNKNOWN", "['a==1"] {
            assert!(
                read("setup.py", &format!("setup(install_requires={list})")).is_partial,
                "{list}"
            );
        }
        assert_eq!(read("setup.py", "setup(name='a')"), Declaration::default());
    }

    #[test]
    fn pins_of_settings() {
        let text = "[metadata]\nname = app\n[options]\ninstall_requires =\n    requests==2.31.0\n    \
                    idna\n\n    # none\n    flask == 2.0.1  # why\npackages = find:\n[options.x]\na = \
                    b==1\n";
        let found = read("setup.cfg", text);
        assert_eq!(pins(&found), ["pkg:pypi/requests@2.31.0", "pkg:pypi/flask@2.0.1"]);
        assert!(read("setup.cfg", "[options]\ninstall_requires = file: deps.txt\n").is_partial);
    }
}
