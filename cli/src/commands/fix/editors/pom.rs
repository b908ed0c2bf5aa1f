//! Changes the versions in a `pom.xml`, and nothing else in its text.

use quick_xml::Reader;
use quick_xml::events::Event;
use std::ops::Range;

pub(crate) struct Coordinates<'a> {
    pub(crate) group: &'a str,
    pub(crate) artifact: &'a str,
    pub(crate) version: &'a str,
}

impl<'a> Coordinates<'a> {
    pub(crate) fn of(name: &'a str, version: &'a str) -> Option<Self> {
        let (group, artifact) = name.split_once(':')?;
        Some(Self { group, artifact, version })
    }
}

struct Element {
    /// The names from the root, each after a slash.
    path: String,
    /// The offset of its start tag.
    start: usize,
    content: Range<usize>,
}

struct Pom<'t> {
    text: &'t str,
    elements: Vec<Element>,
}

impl<'t> Pom<'t> {
    fn parse(text: &'t str) -> Option<Self> {
        // The reader's offsets do not count a byte order mark.
        let xml = text.trim_start_matches('\u{feff}');
        let mut reader = Reader::from_str(xml);
        let offset =
            |reader: &Reader<&[u8]>| text.len() - xml.len() + reader.buffer_position() as usize;

        let mut open: Vec<Element> = Vec::new();
        let mut elements = Vec::new();
        loop {
            let start = offset(&reader);
            match reader.read_event().ok()? {
                Event::Start(tag) => {
                    let parent = open.last().map_or("", |it| &it.path);
                    let path = format!("{parent}/{}", tag.local_name().as_ref());
                    open.push(Element { path, start, content: offset(&reader)..0 });
                }
                Event::End(_) => elements.extend(
                    open.pop().map(|it| Element { content: it.content.start..start, ..it }),
                ),
                Event::Eof => return Some(Self { text, elements }),
                Event::Empty(_)
                | Event::Text(_)
                | Event::CData(_)
                | Event::Comment(_)
                | Event::Decl(_)
                | Event::PI(_)
                | Event::DocType(_)
                | Event::GeneralRef(_) => {}
            }
        }
    }

    fn find(&self, path: &str) -> Option<&Element> {
        self.elements.iter().find(|element| element.path == path)
    }

    fn child(&self, parent: &Element, name: &str) -> Option<&Element> {
        let is_child = |it: &&Element| {
            parent.content.contains(&it.start)
                && it.path.strip_prefix(&parent.path).and_then(|it| it.strip_prefix('/'))
                    == Some(name)
        };
        self.elements.iter().find(is_child)
    }

    fn text_of(&self, element: &Element) -> &'t str {
        self.text[element.content.clone()].trim()
    }

    /// Yields the `version` of each dependency, managed dependency or parent with these coordinates.
    fn versions(&self, coordinates: &Coordinates<'_>) -> impl Iterator<Item = &Element> {
        let is_declaration = |it: &&Element| {
            it.path == "/project/parent"
                || it.path.ends_with("/dependencies/dependency") && !it.path.contains("/plugin/")
        };
        let has = |element: &Element, name: &str, value: &str| {
            self.child(element, name).is_some_and(|it| self.text_of(it) == value)
        };

        let declarations = self.elements.iter().filter(is_declaration);
        let named = declarations.filter(move |it| {
            has(it, "groupId", coordinates.group) && has(it, "artifactId", coordinates.artifact)
        });
        named.filter_map(|declaration| self.child(declaration, "version"))
    }

    /// Returns the spaces before an element on its line.
    fn indent_of(&self, element: &Element) -> &'t str {
        let line = self.text[..element.start].rsplit('\n').next().unwrap_or_default();
        if line.trim().is_empty() { line } else { "" }
    }
}

/// Returns the properties that set the version of a package.
pub(crate) fn version_properties(text: &str, coordinates: &Coordinates<'_>) -> Vec<String> {
    let Some(pom) = Pom::parse(text) else { return Vec::new() };
    let names = pom
        .versions(coordinates)
        .filter_map(|it| pom.text_of(it).strip_prefix("${")?.strip_suffix('}'));
    names.map(str::to_owned).collect()
}

/// Replaces a package's current version, in its declarations and in `properties`.
pub(crate) fn with_version(
    text: &str,
    current: &Coordinates<'_>,
    properties: &[String],
    to: &str,
) -> Option<String> {
    let pom = Pom::parse(text)?;
    let is_property = |it: &&Element| {
        it.path
            .rsplit_once("/properties/")
            .is_some_and(|(_, name)| properties.iter().any(|it| it == name))
    };

    let elements = pom.versions(current).chain(pom.elements.iter().filter(is_property));
    let mut spans: Vec<Range<usize>> = elements
        .filter(|it| pom.text_of(it) == current.version)
        .map(|it| it.content.clone())
        .collect();
    spans.sort_by_key(|span| span.start);

    let mut edited = text.to_owned();
    for span in spans.into_iter().rev() {
        edited.replace_range(span.clone(), &text[span].replace(current.version, to));
    }
    Some(edited)
}

/// Adds entries to `dependencyManagement`, except for the packages whose version the POM declares.
pub(crate) fn with_managed(text: &str, entries: &[Coordinates<'_>]) -> Option<String> {
    let pom = Pom::parse(text)?;
    let unit = pom.indent_of(pom.find("/project/artifactId")?);
    let newline = if text.contains("\r\n") { "\r\n" } else { "\n" };
    let line = |depth: usize, content: &str| format!("{newline}{}{content}", unit.repeat(depth));

    let is_managed = |entry: &&Coordinates<'_>| {
        pom.versions(entry).any(|it| it.path.contains("/dependencyManagement/"))
    };
    let mut lines = String::new();
    for Coordinates { group, artifact, version } in
        entries.iter().filter(|entry| !is_managed(entry))
    {
        lines += &line(3, "<dependency>");
        lines += &line(4, &format!("<groupId>{group}</groupId>"));
        lines += &line(4, &format!("<artifactId>{artifact}</artifactId>"));
        lines += &line(4, &format!("<version>{version}</version>"));
        lines += &line(3, "</dependency>");
    }
    if lines.is_empty() {
        return None;
    }

    let (at, inserted) = match pom.find("/project/dependencyManagement/dependencies") {
        Some(list) => (list.content.start, lines),
        None if text.contains("<dependencyManagement") => return None,
        None => {
            let next = pom.find("/project/dependencies").or_else(|| pom.find("/project/build"));
            let end = next.map_or(pom.find("/project")?.content.end, |element| element.start);

            let start = line(1, "<dependencyManagement>") + &line(2, "<dependencies>");
            let close = line(2, "</dependencies>") + &line(1, "</dependencyManagement>");
            (text[..end].trim_end().len(), start + &lines + &close)
        }
    };
    Some([&text[..at], &inserted, &text[at..]].concat())
}

/// Returns true if `child` names the project in `parent` as its parent.
pub(crate) fn inherits(child: &str, parent: &str) -> bool {
    let artifact = |text, path| Pom::parse(text).and_then(|pom| Some(pom.text_of(pom.find(path)?)));
    artifact(child, "/project/parent/artifactId")
        .is_some_and(|name| artifact(parent, "/project/artifactId") == Some(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    const POM: &str = "<project>\n\t<artifactId>app</artifactId>\n\t<version>1.0</version>\n\
        \t<properties><b.version>§</b.version><other>1.0</other></properties>\n\t<dependencies>\n\
        \t\t<!-- <dependency><groupId>g</groupId><artifactId>b</artifactId><version>1.0</version></dependency> -->\n\
        \t\t<dependency><groupId>g</groupId><artifactId>b</artifactId><version>${b.version}</version></dependency>\n\
        \t\t<dependency><groupId>g</groupId><artifactId>b</artifactId><version> § </version><type>zip</type></dependency>\n\
        \t\t<dependency><groupId>g</groupId><artifactId>c</artifactId><version>1.0</version></dependency>\n\
        \t</dependencies>\n</project>\n";

    #[test]
    fn a_version_changes_in_its_declarations_and_its_property() {
        let text = format!("\u{feff}{}", POM.replace('§', "1.0"));
        let current = Coordinates::of("g:b", "1.0").unwrap();

        let edited = with_version(&text, &current, &version_properties(&text, &current), "1.5");

        assert_eq!(edited, Some(format!("\u{feff}{}", POM.replace('§', "1.5"))));
    }

    #[test]
    fn a_managed_entry_is_added_once_before_the_dependencies() {
        let entries = [Coordinates::of("g:d", "2.0").unwrap()];
        let edited = with_managed(POM, &entries).unwrap();

        let expected = "</properties>\n\t<dependencyManagement>\n\t\t<dependencies>\n\t\t\t<dependency>\n\
            \t\t\t\t<groupId>g</groupId>\n\t\t\t\t<artifactId>d</artifactId>\n\t\t\t\t<version>2.0</version>\n\
            \t\t\t</dependency>\n\t\t</dependencies>\n\t</dependencyManagement>\n";
        assert_eq!(edited, POM.replace("</properties>\n", expected));
        assert_eq!(with_managed(&edited, &entries), None);
    }
}
