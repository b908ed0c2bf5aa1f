//! Maven projects, alone, in a tree and with a local repository.

use super::model::exact;
use super::*;
use crate::listing::testing::{codes, edges, purls, survives};

fn read(bytes: &[u8]) -> CatalogResult {
    let path = "app/pom.xml";
    assert_ne!(wants(path, 0o644, bytes.len() as u64), Want::No);
    catalog(CatalogerInput { path, bytes })
}

#[test]
fn a_project() {
    let bytes = include_bytes!("../../../testdata/maven-pom/pom.xml");
    let found = read(bytes);
    assert_eq!(
        purls(&found),
        [
            "pkg:maven/org.acme/shop@2.0-SNAPSHOT",
            "pkg:maven/com.google.guava/guava@31.1-jre",
            "pkg:maven/org.acme/shop-api@2.0-SNAPSHOT",
            "pkg:maven/org.slf4j/slf4j-api@2.0.7",
            "pkg:maven/junit/junit@4.13.2",
        ]
    );
    assert_eq!(found.packages[0].licenses, ["Apache-2.0"]);
    assert_eq!(edges(&found).len(), 4);
    assert_eq!(edges(&found)[0], "org.acme:shop 2.0-SNAPSHOT -> com.google.guava:guava 31.1-jre");
    assert_eq!(codes(&found), ["version_not_exact"]);
    assert!(found.problems[0].message.contains("no exact version: 4 ("), "{:?}", found.problems);
    survives(bytes, read);
}

#[test]
fn parents_in_the_same_tree() {
    let child = |above: &str, version: &str| {
        format!(
            "<project><parent><groupId>org.acme</groupId><artifactId>above</artifactId>\
             <version>3</version>{above}</parent><artifactId>shop</artifactId><dependencies>\
             <dependency><groupId>org.slf4j</groupId><artifactId>slf4j-api</artifactId>\
             {version}</dependency><dependency><groupId>${{project.parent.groupId}}</groupId>\
             <artifactId>api</artifactId><version>${{project.parent.version}}</version>\
             </dependency></dependencies></project>"
        )
    };
    let parent = "<project><groupId>org.acme</groupId><artifactId>above</artifactId>\
        <version>3</version><properties><slf4j>2.0.7</slf4j></properties>\
        <dependencyManagement><dependencies><dependency><groupId>org.slf4j</groupId>\
        <artifactId>slf4j-api</artifactId><version>${slf4j}</version></dependency>\
        </dependencies></dependencyManagement></project>";
    let both = |child: &str| {
        let child = CatalogerInput { path: "app/shop/pom.xml", bytes: child.as_bytes() };
        let parent = CatalogerInput { path: "app/pom.xml", bytes: parent.as_bytes() };
        purls(&catalog_all(&[child, parent], None)[0]).join(" ")
    };
    let (shop, api) = ("pkg:maven/org.acme/shop@3", "pkg:maven/org.acme/api@3");
    let slf4j = "pkg:maven/org.slf4j/slf4j-api@2.0.7";
    for place in
        ["", "<relativePath>..</relativePath>", "<relativePath>./../pom.xml</relativePath>"]
    {
        assert_eq!(both(&child(place, "")), format!("{shop} {slf4j} {api}"), "{place}");
    }
    let property = child("", "<version>${slf4j}</version>");
    assert_eq!(both(&property), format!("{shop} {slf4j} {api}"));
    // Without a usable path, the parent is found by its coordinates.
    for place in ["<relativePath/>", "<relativePath>../../../../x</relativePath>"] {
        assert_eq!(both(&child(place, "")), format!("{shop} {slf4j} {api}"), "{place}");
    }
    let newer = both(&child("", "").replace(">3<", ">4<"));
    assert_eq!(newer, format!("{shop} {api}").replace("@3", "@4"));
    assert_eq!(both(&child("", "").replace("above", "other")), format!("{shop} {api}"));
}

#[test]
fn lists_in_the_same_tree() {
    let list =
        |dependencies: &str| format!("<dependencyManagement>{dependencies}</dependencyManagement>");
    let one = |artifact: &str, more: &str| {
        format!(
            "<dependencies><dependency><groupId>org.acme</groupId><artifactId>{artifact}\
             </artifactId>{more}</dependency></dependencies>"
        )
    };
    let project = |artifact: &str, inside: &str| {
        format!(
            "<project><groupId>org.acme</groupId><artifactId>{artifact}</artifactId>\
             <version>1</version>{inside}</project>"
        )
    };
    let versions = "<version>${x}</version>";
    let bom = list(&one("tool", versions)) + "<properties><x>7</x></properties>";
    let bom = project("bom", &bom);
    let import = list(&one("bom", "<version>1</version><scope>import</scope>"));
    let shop = project("shop", &(import + &one("tool", "")));
    let bom = CatalogerInput { path: "bom/pom.xml", bytes: bom.as_bytes() };
    let shop = CatalogerInput { path: "shop/pom.xml", bytes: shop.as_bytes() };
    let found = catalog_all(&[shop, bom], None);
    assert_eq!(purls(&found[0]), ["pkg:maven/org.acme/shop@1", "pkg:maven/org.acme/tool@7"]);
    assert_eq!(codes(&catalog_all(&[shop], None)[0]), ["version_not_exact"]);
}

#[test]
fn versions() {
    assert_eq!((exact("1.0"), exact("[1.0]")), (Some("1.0"), Some("1.0")));
    for text in ["[1.0,2.0)", "(,1]", "LATEST", "RELEASE", "", "[]"] {
        assert_eq!(exact(text), None, "{text}");
    }
}

#[test]
fn hostile_projects() {
    let bomb = "<!DOCTYPE p [<!ENTITY a \"aaaa\"><!ENTITY b \"&a;&a;&a;\">]><project>&b;</project>";
    for text in ["", "<a/>", "<project>", bomb] {
        assert_eq!(codes(&read(text.as_bytes())), ["maven_pom_malformed"], "{text}");
    }
    let doubling = "<project><properties><a>${b}${b}</a><b>${a}${a}</b><c>${c}</c></properties>\
        <dependencies><dependency><groupId>g</groupId><artifactId>x</artifactId>\
        <version>${a}</version></dependency><dependency><groupId>${c}</groupId>\
        <artifactId>y</artifactId><version>1</version></dependency>\
        <dependency><groupId>a/b</groupId><artifactId>z</artifactId><version>1</version>\
        </dependency></dependencies></project>";
    let found = read(doubling.as_bytes());
    assert_eq!(codes(&found), ["maven_dependency_malformed", "version_not_exact"]);
    assert_eq!(found.packages, []);
    assert_eq!(wants("a.jar/META-INF/maven/g/a/pom.xml", 0, 1), Want::No);
    assert_eq!(wants("a/dependency-reduced-pom.xml", 0, 1), Want::No);
}

/// A repository in memory, which records the paths that were requested.
#[derive(Default)]
struct Repository {
    files: std::collections::BTreeMap<String, String>,
    requested: std::cell::RefCell<Vec<String>>,
}

impl Repository {
    /// POMs of the group `g` as `artifact:version` and content.
    fn of(poms: &[(&str, &str)]) -> Self {
        let files = poms.iter().map(|(id, inside)| {
            let (artifact, version) = id.split_once(':').unwrap();
            (format!("g/{artifact}/{version}/{artifact}-{version}.pom"), pom(id, inside))
        });
        Self { files: files.collect(), ..Self::default() }
    }
}

impl LocalRepository for Repository {
    fn read(&self, path: &str) -> Option<Vec<u8>> {
        self.requested.borrow_mut().push(path.to_owned());
        self.files.get(path).map(|text| text.clone().into_bytes())
    }

    fn list(&self, directory: &str) -> Vec<String> {
        self.requested.borrow_mut().push(directory.to_owned());
        let below = self.files.keys().filter_map(|path| path.strip_prefix(directory));
        below.filter_map(|rest| Some(rest.split('/').nth(1)?.to_owned())).collect()
    }
}

/// The elements for `artifact:version` in the group `g`.
fn id(text: &str) -> String {
    let (artifact, version) = text.split_once(':').unwrap_or((text, ""));
    format!("<groupId>g</groupId><artifactId>{artifact}</artifactId><version>{version}</version>")
}

fn pom(name: &str, inside: &str) -> String {
    format!("<project>{}{inside}</project>", id(name))
}

/// Each entry is `artifact[:version]`, then words: a scope, `optional`, or `-excluded`.
fn needs(entries: &[&str]) -> String {
    let entries = entries.iter().map(|entry| {
        let mut words = entry.split(' ');
        let id = id(words.next().unwrap());
        let more = words.map(|word| match word.strip_prefix('-') {
            Some(name) => {
                format!("<exclusions><exclusion>{}</exclusion></exclusions>", self::id(name))
            }
            None if word == "optional" => "<optional>true</optional>".to_owned(),
            None => format!("<scope>{word}</scope>"),
        });
        ["<dependency>", &id, &more.collect::<String>(), "</dependency>"].concat()
    });
    format!("<dependencies>{}</dependencies>", entries.collect::<String>())
}

fn manages(entries: &[&str]) -> String {
    format!("<dependencyManagement>{}</dependencyManagement>", needs(entries))
}

fn parent(name: &str) -> String {
    format!("<parent>{}</parent>", id(name))
}

/// The dependencies as `artifact:version`, with `*` for development, then `gap` if they are incomplete.
fn summary(found: &CatalogResult) -> String {
    let packages = found.packages.iter().skip(1).map(|it| {
        format!("{}:{}{}", &it.name[2..], it.version, if it.development { "*" } else { "" })
    });
    let gap = found.declaration.as_ref().filter(|it| it.is_partial).map(|_| "gap".to_owned());
    packages.chain(gap).collect::<Vec<_>>().join(" ")
}

fn resolve(inside: &str, repository: &Repository) -> CatalogResult {
    let text = pom("app:1", inside);
    catalog_all(&[CatalogerInput { path: "pom.xml", bytes: text.as_bytes() }], Some(repository))
        .remove(0)
}

#[test]
fn the_nearest_declaration_wins_and_scopes_are_derived() {
    let repository = Repository::of(&[
        ("a:1", &needs(&["b:1", "c:1 runtime", "x:1 test", "y:1 provided", "z:1 optional"])),
        ("b:1", &needs(&["d:1", "a:2"])),
        ("c:1", ""),
        ("d:2", &needs(&["e:1"])),
        ("e:1", ""),
        ("t:1", &needs(&["c:2", "d:2", "u:1"])),
        ("u:1", ""),
    ]);
    let found = resolve(&needs(&["a:1", "t:1 test"]), &repository);
    assert_eq!(summary(&found), "a:1 t:1* b:1 c:1 d:2 u:1* e:1");
    assert!(edges(&found).contains(&"g:b 1 -> g:d 2".to_owned()));
    assert_eq!((found.problems, found.declaration), (vec![], None));
    let direct = resolve(&needs(&["b:1 -a", "d:2 test"]), &repository);
    assert_eq!(summary(&direct), "b:1 d:2* e:1*");
    assert_eq!(summary(&resolve(&needs(&["a:1 -d -c"]), &repository)), "a:1 b:1");
    assert_eq!(summary(&resolve(&needs(&["a:1 -*"]), &repository)), "a:1");

    let both = manages(&["a:1 -b"]) + &needs(&["a -c"]);
    assert_eq!(summary(&resolve(&both, &repository)), "a:1");
}

#[test]
fn a_remark_names_the_parent_or_bom_that_selects_a_version() {
    let repository = Repository::of(&[
        ("base:1", &manages(&["a:1", "d:1", "inner:1 import"])),
        ("inner:1", &manages(&["b:1"])),
        ("own:1", &manages(&["c:1"])),
    ]);
    let project =
        parent("base:1") + &manages(&["own:1 import", "d:2"]) + &needs(&["a", "b", "c", "d"]);

    let found = resolve(&project, &repository);

    let managers = ["g:a:1", "g:b:1", "g:c:1", "g:d:2"]
        .map(|it| kedge_artifact::java::manager_of(&found.problems, it));
    assert_eq!(managers, [Some("g:base:1"), Some("g:base:1"), Some("g:own:1"), None]);
}

#[test]
fn parents_and_boms_manage_direct_and_indirect_dependencies() {
    let base = "<properties><v>1</v></properties>".to_owned()
        + &manages(&["a:${v}", "bom:1 import", "late:1 import"])
        + &needs(&["inherited:1"]);
    let repository = Repository::of(&[
        ("base:1", &base),
        ("bom:1", &manages(&["a:9", "inner:1 import"])),
        ("inner:1", &manages(&["b:2 -x", "c:1 test"])),
        ("late:1", &manages(&["b:3"])),
        ("a:2", &(parent("a-parent:1") + &needs(&["b:1", "c:1", "d"]))),
        ("a-parent:1", &manages(&["d:4"])),
        ("b:2", &needs(&["x:1"])),
        ("c:1", ""),
        ("d:4", ""),
        ("inherited:1", ""),
    ]);
    let project = parent("base:1") + "<properties><v>2</v></properties>" + &needs(&["a"]);
    assert_eq!(summary(&resolve(&project, &repository)), "a:2 inherited:1 b:2 c:1* d:4");
}

#[test]
fn ranges_and_relocations() {
    let moved = "<distributionManagement><relocation><artifactId>new</artifactId></relocation>\
                 </distributionManagement>";
    let repository = Repository::of(&[
        ("a:1.9", ""),
        ("a:1.10", ""),
        ("a:2", ""),
        ("old:1", moved),
        ("new:1", ""),
    ]);
    assert_eq!(summary(&resolve(&needs(&["a:[1,2)", "old:1"]), &repository)), "a:1.10 new:1");
    assert_eq!(summary(&resolve(&needs(&["a:[3,)"]), &repository)), "gap");
}

#[test]
fn a_missing_pom_is_a_gap_unless_only_tests_need_it() {
    let repository = Repository::of(&[
        ("a:1", &needs(&["absent:1"])),
        ("orphan:1", &parent("absent:1")),
        ("leaf:1", ""),
    ]);
    let bom = manages(&["absent:1 import"]);
    for (project, expected) in [
        (needs(&["a:1"]), "a:1 absent:1 gap"),
        (needs(&["a:1 test"]), "a:1* absent:1*"),
        (needs(&["orphan:1"]), "orphan:1 gap"),
        (needs(&["absent:1 system"]), "absent:1"),
        (parent("absent:1"), "gap"),
        (bom.clone() + &needs(&["leaf:1"]), "leaf:1 gap"),
        (bom, ""),
    ] {
        assert_eq!(summary(&resolve(&project, &repository)), expected, "{project}");
    }
    let found = resolve(&needs(&["a:1"]), &repository);
    assert_eq!(codes(&found), ["maven_pom_not_found"]);
    assert!(found.problems[0].message.contains("g:absent:1"));
    assert_eq!(summary(&read(pom("app:1", &needs(&["leaf:1"])).as_bytes())), "leaf:1 gap");
}

#[test]
fn modules_of_the_tree_take_precedence_over_the_repository() {
    let repository = Repository::of(&[("core:1", &needs(&["stale:1"])), ("a:1", "")]);
    let module = |name: &str, inside: &str| pom(name, &(parent("root:${revision}") + inside));
    let files = [
        ("web/pom.xml", module("web", &needs(&["core:${project.version}"]))),
        ("core/pom.xml", module("core", &needs(&["a:1"]))),
        ("pom.xml", pom("root:${revision}", "<properties><revision>1</revision></properties>")),
    ];
    let files =
        files.each_ref().map(|(path, text)| CatalogerInput { path, bytes: text.as_bytes() });
    assert_eq!(summary(&catalog_all(&files, Some(&repository))[0]), "core:1 a:1");
}

#[test]
fn coordinates_stay_inside_the_repository_and_cycles_end() {
    let repository = Repository::default();
    let escaping = needs(&["..:1", "a:..", "a:1/../../x", "/etc:1", "..:[1,)"])
        + &needs(&["b:1"]).replace(">g<", ">.etc<");
    assert!(summary(&resolve(&escaping, &repository)).ends_with("gap"));
    assert_eq!(*repository.requested.borrow(), [""; 0]);

    let moved = |to| {
        format!(
            "<distributionManagement><relocation>{}</relocation></distributionManagement>",
            id(to)
        )
    };
    let repository = Repository::of(&[
        ("p:1", &parent("p:1")),
        ("bom:1", &manages(&["bom:1 import"])),
        ("leaf:1", ""),
        ("x:1", &moved("y:1")),
        ("y:1", &moved("x:1")),
    ]);
    for project in
        [parent("p:1"), manages(&["bom:1 import"]) + &needs(&["leaf:1"]), needs(&["x:1"])]
    {
        assert!(summary(&resolve(&project, &repository)).ends_with("gap"), "{project}");
    }
}

#[test]
fn inherited_dependencies_count_against_the_limit() {
    let base = pom("base:1", &needs(&[&format!("a:1{}", " -x".repeat(20_000))]));
    let module = pom("module:1", &parent("base:1"));
    let mut files = vec![CatalogerInput { path: "pom.xml", bytes: base.as_bytes() }];
    files.extend([CatalogerInput { path: "module/pom.xml", bytes: module.as_bytes() }; 60]);
    let found = catalog_all(&files, None);
    assert!(codes(&found[1]).is_empty());
    assert_eq!((codes(&found[60]), summary(&found[60])), (vec!["list_too_long"], "gap".into()));
}

#[test]
fn profiles_of_a_default_build() {
    let profile = |activation: &str, inside: &str| {
        format!("<profile><activation>{activation}</activation>{inside}</profile>")
    };
    let check = |profiles: &[&str], expected: &str| {
        let own = "<properties><v>1</v></properties>".to_owned() + &needs(&["a:${v}"]);
        let text = pom("app:1", &format!("{own}<profiles>{}</profiles>", profiles.concat()));
        assert_eq!(summary(&read(text.as_bytes())), expected);
    };
    let inside = "<properties><v>2</v></properties>".to_owned() + &needs(&["default:1"]);
    let default = profile("<activeByDefault>true</activeByDefault>", &inside);
    let inactive = [
        "<activeByDefault>false</activeByDefault>",
        "<property><name>release</name></property>",
        "<jdk>(,1.8]</jdk>",
        "<jdk>[9,)</jdk><os><family>windows</family></os>",
    ];
    let inactive = inactive.map(|activation| profile(activation, &needs(&["inactive:1"]))).concat();
    check(&[&default, &inactive], "a:2 default:1 gap");
    let unset = profile("<property><name>!skip</name></property>", &needs(&["unset:1"]));
    check(&[&default, &unset], "a:1 unset:1 gap");
    let modern = profile("<jdk>[9,)</jdk>", &needs(&["modern:1"]));
    check(&[&modern, &default], "a:2 default:1 modern:1 gap");
}

#[test]
fn entities_doctypes_and_encodings() {
    let project = |license: &str| {
        pom("app:1", &format!("<licenses><license><name>{license}</name></license></licenses>"))
    };
    let license = |bytes: &[u8]| {
        let found = read(bytes);
        assert_eq!(found.problems, []);
        found.packages[0].licenses.concat()
    };
    assert_eq!(license(project("S&oslash;ren &yuml;&hellip;").as_bytes()), "Søren ÿ&hellip;");
    let declared = "<!DOCTYPE project [<!ENTITY e SYSTEM \"other.xml\"><!ENTITY v \"1\">]>";
    assert_eq!(license((declared.to_owned() + &project("&e;")).as_bytes()), "&e;");
    let latin = "<?xml version=\"1.0\" encoding=\"ISO-8859-1\"?>".to_owned() + &project("Søren");
    assert_eq!(license(&latin.chars().map(|c| c as u8).collect::<Vec<_>>()), "Søren");
    let wide = format!("\u{feff}{}", project("Søren"));
    assert_eq!(
        license(&wide.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>()),
        "Søren"
    );
    // An entity that could hide dependencies is never ignored.
    let with = |inside: &str| read((declared.to_owned() + &pom("app:1", inside)).as_bytes());
    assert_eq!(codes(&with("<dependencies>&e;</dependencies>")), ["maven_pom_malformed"]);
    assert_eq!(codes(&with(&needs(&["a:&v;"]))), ["version_not_exact"]);
}
