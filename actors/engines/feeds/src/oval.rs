//! Parses OVAL definitions (<https://oval.mitre.org/language/version5.11/>) from Oracle Linux, SUSE
//! and Azure Linux: <https://linux.oracle.com/security/oval/>,
//! <https://ftp.suse.com/pub/projects/security/oval/>,
//! <https://github.com/microsoft/AzureLinuxVulnerabilityData>.
//!
//! A definition has metadata and criteria. The criteria are a tree of ANDs and ORs over tests, such
//! as "a release is installed" or "a package is earlier than a version". This module flattens the
//! tree: each package test gets a *gate* with the conditions of its enclosing branches (releases,
//! module and architecture). `dialect` interprets each vendor's tests, and `rows` converts the
//! result to advisories.
//!
//! The document is streamed once. The tests (`tables`) follow the definitions that refer to them, so
//! those definitions are stored until the end.

mod dialect;
mod rows;
mod tables;

use crate::dataset::spool::Spool;
use crate::parse::{Output, ParseError, ReadSeek};
use crate::source::Dialect;
use crate::xml::{Element, Xml};
use crate::{limits, unpack};
use dialect::{Leaf, VersionCondition};
use kedge_artifact::advisory::Scope;
use serde::{Deserialize, Serialize};
use std::rc::Rc;
use tables::Tables;

/// The fields of a definition that kedge uses.
#[derive(Default, Serialize, Deserialize)]
struct Definition {
    id: String,
    title: String,
    description: String,
    severity: String,
    issued: String,
    advisory_date: String,
    patchable: String,
    references: Vec<Reference>,
    /// CVSS vectors, each after the text of its `cve` element.
    vectors: Vec<(String, String)>,
    criteria: Vec<Token>,
    /// True if the definition exceeded a limit and the rest of it was skipped.
    too_large: bool,
}

/// A part of the tree of criteria, in document order.
#[derive(Serialize, Deserialize)]
enum Token {
    Open,
    Close,
    /// A criterion, by the number of its test.
    Test(u64),
    /// One of Oracle's criteria, whose comments contain all the information in its tests.
    Comment(String),
}

#[derive(Serialize, Deserialize)]
struct Reference {
    source: String,
    id: String,
    url: String,
}

/// A package test and the conditions under which it applies.
struct Test {
    name: String,
    condition: VersionCondition,
    gate: Gate,
}

/// The conditions of a branch. `None` means unrestricted.
#[derive(Clone, Default)]
struct Gate {
    platforms: Option<Rc<[Scope]>>,
    module: Option<Rc<str>>,
    architecture: Option<Rc<str>>,
}

pub(crate) fn parse(
    driver: &str,
    dialect: Dialect,
    document: &str,
    input: &mut dyn ReadSeek,
    out: &mut Output<'_>,
) -> Result<(), ParseError> {
    let reader = rows::Reader {
        driver,
        document,
        dialect,
        release: dialect::release_of(document),
        single_release: crate::source::single_release(document),
    };
    let mut tables = Tables::default();
    let mut pending = Spool::new(limits::OVAL_PENDING_BYTES)?;
    let needs_tables = dialect != Dialect::Oracle;

    let mut xml = Xml::new(unpack::stream(input)?);
    let root = xml.root("oval_definitions")?;
    let mut has_definitions = false;
    while let Some(section) = xml.child(&root)? {
        if section.name != "definitions" {
            if needs_tables {
                tables.read_section(&mut xml, &section)?;
            } else {
                // Read the section anyway, to detect a truncated document.
                xml.skip(&section)?;
            }
            continue;
        }

        has_definitions = true;
        while let Some(element) = xml.child(&section)? {
            let definition = definition(&mut xml, &element, dialect)?;
            if needs_tables {
                pending.push(&definition)?;
            } else {
                convert(&reader, &tables, &definition, out);
            }
        }
    }
    if !has_definitions {
        return Err(ParseError::Format("the document has no definitions".into()));
    }

    pending.finish(|definition| convert(&reader, &tables, &definition, out))?;
    if out.items == 0 && out.statements.total > 0 {
        let what = "no definition is for a known release and package; the format may have changed";
        return Err(ParseError::Format(what.into()));
    }
    Ok(())
}

fn convert(
    reader: &rows::Reader<'_>,
    tables: &Tables,
    definition: &Definition,
    out: &mut Output<'_>,
) {
    // Microsoft withdraws a definition this way, also when another one replaces it.
    if definition.patchable.trim().eq_ignore_ascii_case("not applicable") {
        return out.omit("withdrawn");
    }

    let tests = flatten(&definition.criteria, reader.dialect, tables);
    if reader.has_unknown_release(&tests) {
        out.omit("unknown_release");
    }

    match reader.advisory(definition, &tests) {
        Ok(Some(advisory)) => out.advisory(advisory),
        Ok(None) if tests.is_empty() => out.omit("no_packages"),
        Ok(None) => out.omit(crate::skips::OTHER_PRODUCT),
        Err(message) => out.skip("oval_definition_unusable", &definition.id, message),
    }
}

fn definition(
    xml: &mut Xml<'_>,
    element: &Element,
    dialect: Dialect,
) -> Result<Definition, ParseError> {
    let mut definition = Definition { id: element.attribute("id").into(), ..Definition::default() };
    while let Some(part) = xml.child(element)? {
        match part.name.as_str() {
            "metadata" => metadata(xml, part, &mut definition)?,
            "criteria" => criteria(xml, part, &mut definition, dialect)?,
            _ => xml.skip(&part)?,
        }
    }
    Ok(definition)
}

fn metadata(xml: &mut Xml<'_>, element: Element, into: &mut Definition) -> Result<(), ParseError> {
    let mut open = vec![element];
    while let Some(parent) = open.last() {
        let Some(mut part) = xml.child(parent)? else {
            open.pop();
            continue;
        };
        match part.name.as_str() {
            "advisory" => {
                open.push(part);
                continue;
            }
            "title" => into.title = xml.text(&part)?,
            "description" => into.description = xml.text(&part)?,
            "severity" => into.severity = xml.text(&part)?,
            "patchable" => into.patchable = xml.text(&part)?,
            "advisory_date" => into.advisory_date = xml.text(&part)?,
            // `7/CVSS:3.1/AV:L/…`.
            "cve" if into.vectors.len() < limits::IDS => {
                let cve = xml.text(&part)?;
                let scores = ["cvss4", "cvss3"].map(|name| part.attribute(name));
                for (_, vector) in scores.iter().filter_map(|score| score.split_once('/')) {
                    into.vectors.push((crate::text::line(&cve, 40), vector.to_owned()));
                }
            }
            name => {
                match name {
                    "reference" if into.references.len() < limits::IDS => {
                        let (source, id) = (part.take("source"), part.take("ref_id"));
                        into.references.push(Reference { source, id, url: part.take("ref_url") });
                    }
                    "issued" => into.issued = part.take("date"),
                    _ => {}
                }
                xml.skip(&part)?;
            }
        }
    }
    Ok(())
}

/// A `criteria` element that is being flattened.
#[derive(Default)]
struct Branch {
    platforms: Option<Vec<Scope>>,
    module: Option<String>,
    architecture: Option<String>,
    tests: Vec<Test>,
}

impl Branch {
    fn add(&mut self, leaf: Leaf) {
        match leaf {
            Leaf::Platform(platform) => {
                self.platforms.get_or_insert_default().extend(platform);
            }
            Leaf::Module(module) => self.module = Some(module),
            Leaf::Architecture(architecture) => self.architecture = Some(architecture),
            Leaf::Package(name, condition) => {
                self.tests.push(Test { name, condition, gate: Gate::default() });
            }
            Leaf::Ignored => {}
        }
    }

    /// Applies this branch's conditions to its tests, unless a nested branch already set them. A
    /// branch without tests passes its platforms to its parent.
    fn close(mut self) -> (Option<Vec<Scope>>, Vec<Test>) {
        if self.tests.is_empty() {
            return (self.platforms, self.tests);
        }
        let platforms = self.platforms.take().map(Rc::from);
        let (module, architecture) = (self.module.map(Rc::from), self.architecture.map(Rc::from));
        for test in &mut self.tests {
            let gate = &mut test.gate;
            gate.platforms = gate.platforms.take().or_else(|| platforms.clone());
            gate.module = gate.module.take().or_else(|| module.clone());
            gate.architecture = gate.architecture.take().or_else(|| architecture.clone());
        }
        (None, self.tests)
    }
}

fn criteria(
    xml: &mut Xml<'_>,
    element: Element,
    into: &mut Definition,
    dialect: Dialect,
) -> Result<(), ParseError> {
    let tokens = &mut into.criteria;
    tokens.push(Token::Open);

    let mut open = vec![element];
    let mut count = 0;
    while let Some(parent) = open.last() {
        match xml.child(parent)? {
            Some(part) if part.name == "criteria" => {
                tokens.push(Token::Open);
                open.push(part);
            }
            Some(part) => {
                count += 1;
                if count > limits::OVAL_CRITERIA {
                    into.too_large = true;
                } else if part.name == "criterion" {
                    tokens.extend(criterion(&part, dialect));
                }
                xml.skip(&part)?;
            }
            None => {
                open.pop();

                // Empty branches do not count toward the limit, so they must take no memory.
                if tokens.pop_if(|last| matches!(last, Token::Open)).is_none() {
                    tokens.push(Token::Close);
                }
            }
        }
    }
    Ok(())
}

fn criterion(element: &Element, dialect: Dialect) -> Option<Token> {
    match dialect {
        Dialect::Oracle => Some(Token::Comment(element.attribute("comment").into())),
        Dialect::Suse | Dialect::AzureLinux => {
            tables::number(element.attribute("test_ref")).map(Token::Test)
        }
    }
}

/// Returns the package tests of a tree of criteria, each with its gate.
fn flatten(tokens: &[Token], dialect: Dialect, tables: &Tables) -> Vec<Test> {
    let mut parents = Vec::new();
    let mut branch = Branch::default();
    for token in tokens {
        match token {
            Token::Open => parents.push(std::mem::take(&mut branch)),
            Token::Test(number) => branch.add(dialect::leaf(dialect, tables, *number)),
            Token::Comment(comment) => branch.add(dialect::oracle(comment)),
            Token::Close => {
                let (platforms, tests) = branch.close();
                branch = parents.pop().unwrap_or_default();

                if let Some(platforms) = platforms {
                    branch.add(Leaf::Platform(platforms));
                }
                branch.tests.extend(tests);
            }
        }
    }
    branch.tests
}
