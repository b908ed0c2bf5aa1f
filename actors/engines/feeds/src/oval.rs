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
//! The document is streamed. If tests must be looked up (`tables`), it is read twice, because they
//! follow the definitions.

mod dialect;
mod rows;
mod tables;

use crate::parse::{Output, ParseError, ReadSeek};
use crate::source::Dialect;
use crate::xml::{Element, Xml};
use crate::{limits, unpack};
use dialect::{Leaf, VersionCondition};
use kedge_artifact::advisory::Scope;
use std::rc::Rc;
use tables::Tables;

/// The fields of a definition that kedge uses.
#[derive(Default)]
struct Definition {
    title: String,
    description: String,
    severity: String,
    issued: String,
    advisory_date: String,
    patchable: String,
    references: Vec<Reference>,
    /// CVSS vectors, each after the text of its `cve` element.
    vectors: Vec<(String, String)>,
    tests: Vec<Test>,
    /// True if the definition exceeded a limit and the rest of it was skipped.
    too_large: bool,
}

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
    let tables = match dialect {
        // Oracle's comments contain all the information in its tests.
        Dialect::Oracle => Tables::default(),
        Dialect::Suse | Dialect::AzureLinux => Tables::read(&mut Xml::new(unpack::stream(input)?))?,
    };
    let reader = rows::Reader {
        driver,
        document,
        dialect,
        release: dialect::release_of(document),
        service_pack: crate::source::single_release(document),
    };
    let mut xml = Xml::new(unpack::stream(input)?);
    let root = xml.root("oval_definitions")?;
    let mut found = false;
    while let Some(section) = xml.child(&root)? {
        if section.name != "definitions" {
            // Read the section anyway, to detect a truncated document.
            xml.skip(&section)?;
            continue;
        }
        found = true;
        while let Some(element) = xml.child(&section)? {
            let place = element.attribute("id").to_owned();
            let definition = definition(&mut xml, &element, dialect, &tables)?;

            // Microsoft withdraws a definition this way, also when another one replaces it.
            if definition.patchable.trim().eq_ignore_ascii_case("not applicable") {
                out.omit("withdrawn");
                continue;
            }

            match reader.advisory(&definition) {
                Ok(Some(advisory)) => out.advisory(advisory),
                Ok(None) if definition.tests.is_empty() => out.omit("no_packages"),
                Ok(None) => out.omit(crate::skips::OTHER_PRODUCT),
                Err(message) => out.skip("oval_definition_unusable", &place, message),
            }
        }
    }
    if !found {
        return Err(ParseError::Format("the document has no definitions".into()));
    }
    Ok(())
}

fn definition(
    xml: &mut Xml<'_>,
    element: &Element,
    dialect: Dialect,
    tables: &Tables,
) -> Result<Definition, ParseError> {
    let mut definition = Definition::default();
    while let Some(part) = xml.child(element)? {
        match part.name.as_str() {
            "metadata" => metadata(xml, part, &mut definition)?,
            "criteria" => criteria(xml, part, &mut definition, &|comment, test| {
                dialect::leaf(dialect, tables, comment, test)
            })?,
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

/// A `criteria` element whose end tag has not been read yet.
struct Branch {
    element: Element,
    platforms: Option<Vec<Scope>>,
    module: Option<String>,
    architecture: Option<String>,
    tests: Vec<Test>,
}

impl Branch {
    fn new(element: Element) -> Self {
        Self { element, platforms: None, module: None, architecture: None, tests: Vec::new() }
    }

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
    leaf: &dyn Fn(&str, &str) -> Leaf,
) -> Result<(), ParseError> {
    let mut open = vec![Branch::new(element)];
    let mut count = 0;
    while let Some(branch) = open.last_mut() {
        match xml.child(&branch.element)? {
            Some(part) if part.name == "criteria" => open.push(Branch::new(part)),
            Some(part) => {
                count += 1;
                if count > limits::OVAL_CRITERIA {
                    into.too_large = true;
                } else if part.name == "criterion" {
                    branch.add(leaf(part.attribute("comment"), part.attribute("test_ref")));
                }
                xml.skip(&part)?;
            }
            None => {
                let Some(closed) = open.pop() else { break };
                let (platforms, tests) = closed.close();
                match open.last_mut() {
                    Some(parent) => {
                        if let Some(platforms) = platforms {
                            parent.platforms.get_or_insert_default().extend(platforms);
                        }
                        parent.tests.extend(tests);
                    }
                    None => into.tests.extend(tests),
                }
            }
        }
    }
    Ok(())
}
