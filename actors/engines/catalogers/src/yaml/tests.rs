use super::*;

/// The shape of a document as one line, for comparison.
fn shape(node: &Yaml<'_>) -> String {
    match node {
        Yaml::Null => "~".to_owned(),
        Yaml::Scalar(text) => format!("{text:?}"),
        Yaml::List(items) => {
            format!("[{}]", items.iter().map(shape).collect::<Vec<_>>().join(" "))
        }
        Yaml::Map(entries) => {
            let pair = |(key, value): &(Cow<'_, str>, Yaml<'_>)| format!("{key}={}", shape(value));
            format!("{{{}}}", entries.iter().map(pair).collect::<Vec<_>>().join(" "))
        }
    }
}

#[track_caller]
fn check(text: &str, expected: &str) {
    let read = document(text).unwrap_or_else(|error| panic!("{error} in {text:?}"));
    assert_eq!(shape(&read), expected, "{text:?}");
}

#[track_caller]
fn refused(text: &str, line: usize, what: &str) {
    let error = document(text).unwrap_err();
    assert_eq!((error.line, error.what), (line, what), "{text:?}");
}

#[test]
fn block_maps_and_lists() {
    check("", "~");
    check("# only a comment\n\n", "~");
    check("a: 1\nb:\n  c: x y\n  d:\ne: ~\n", r#"{a="1" b={c="x y" d=~} e=~}"#);
    check(
        "- a\n-   b: 1\n    c: 2\n- - x\n  - y\n-\n  z: 1\n-\n",
        r#"["a" {b="1" c="2"} ["x" "y"] {z="1"} ~]"#,
    );
    check("list:\n- a\n- b\nnext: 1\n", r#"{list=["a" "b"] next="1"}"#);
    check("list:\n  - a:\n      - b\n  - c\n", r#"{list=[{a=["b"]} "c"]}"#);
    check("a: b # comment\n# more\nc: d#e\r\n", r#"{a="b" c="d#e"}"#);
    check("\u{feff}a: 1.10", r#"{a="1.10"}"#);
    check("-", "[~]");
}

#[test]
fn keys_of_lock_files() {
    check("/@babel/core@7.1.0(x@1):\n  dev: true\n", r#"{/@babel/core@7.1.0(x@1)={dev="true"}}"#);
    check("'@a/b@1.0': {x: 1}\n", r#"{@a/b@1.0={x="1"}}"#);
    check("\"a@npm:^1, b@npm:2\":\n  version: 1\n", r#"{a@npm:^1, b@npm:2={version="1"}}"#);
    check(
        "- \"Pod/Sub (1.0)\":\n  - Other (= 2)\n- Plain (3)\n",
        r#"[{Pod/Sub (1.0)=["Other (= 2)"]} "Plain (3)"]"#,
    );
    check("? \"a long key\"\n: 1\n? b\n:\n  c: 2\nd: 3\n", r#"{a long key="1" b={c="2"} d="3"}"#);
    check("url: https://example.org:80/x\n", r#"{url="https://example.org:80/x"}"#);
}

#[test]
fn flow_collections() {
    check("a: {b: 1, 'c': [x, \"y\"], d}\n", r#"{a={b="1" c=["x" "y"] d=~}}"#);
    check("[]", "[]");
    check("{}", "{}");
    check("{\"a\":1,\"b\":{\"c\":[]}}", r#"{a="1" b={c=[]}}"#);
    check(
        "on:\n  push: [ main, # why\n    'x y',\n  ]\n  b: 1\n",
        r#"{on={push=["main" "x y"] b="1"}}"#,
    );
    check("a: [x: 1, y z]\n", r#"{a=[{x="1"} "y z"]}"#);
    check("a: [one\n  two, three]\nb: 2\n", r#"{a=["one two" "three"] b="2"}"#);
    check(
        "a: {url: http://x/y, engines: {node: '>=4'}}\n",
        r#"{a={url="http://x/y" engines={node=">=4"}}}"#,
    );
}

#[test]
fn scalars_over_lines() {
    check("a: 'it''s'\nb: \"\\u00e9\\t\\x41\\\\\"\n", r#"{a="it's" b="é\tA\\"}"#);
    check("a: \"one\n  two\n\n  three \\\n  four\"\nb: 1\n", r#"{a="one two\nthree four" b="1"}"#);
    check("a: one\n  two # end\nb: 1\n", r#"{a="one two" b="1"}"#);
    check("run: |\n  a: b\n\n    # c\n  d\nx: 1\n", r#"{run="a: b\n\n  # c\nd\n" x="1"}"#);
    check("- run: >-\n    a\n    b\n\n    c\n- x\n", r#"[{run="a b\nc"} "x"]"#);
    check("a: |2\n    b\n   c\n", r#"{a="  b\n c\n"}"#);
    check("a: |+\n  b\n\nc: 1\n", r#"{a="b\n\n" c="1"}"#);
    check("a: |\n", r#"{a=""}"#);
    check("a: &x !!str b\n", r#"{a="b"}"#);
    check("a: &x\n  b: 1\n", r#"{a={b="1"}}"#);
}

#[test]
fn documents_are_separated() {
    let count = |text: &str| documents(text).unwrap().len();
    assert_eq!(count(""), 0);
    assert_eq!(count("a: 1\n"), 1);
    assert_eq!(count("%YAML 1.2\n---\na: 1\n---\nb: 2\n...\n"), 2);
    assert_eq!(count("---\n---\nb: 2\n"), 2);
    assert_eq!(shape(&documents("--- {a: 1}\n--- |\n x\n").unwrap()[1]), r#""x\n""#);
    refused("a: 1\n---\nb: 1\n", 3, "unexpected second document");
}

#[test]
fn unsupported_syntax_is_reported_with_its_line() {
    refused("a: 1\n  b: 2\n", 2, "unexpected key inside a value");
    refused("a:\n    b: 1\n  c: 2\n", 3, "unexpected indentation");
    refused("a:\n\tb: 1\n", 2, "tabs are not allowed in indentation");
    refused("a: b: c\n", 1, "unexpected key inside a value");
    refused("a: *x\n", 1, "YAML aliases are not supported");
    refused("a: [*x]\n", 1, "YAML aliases are not supported");
    refused("a: \"x\n\n", 1, "unterminated quoted scalar");
    refused("a: [x,\n", 1, "unterminated flow collection");
    refused("a: [x] y\n", 1, "unexpected content after a value");
    refused("a: 1\nb\n", 2, "expected a key or a list item");
    refused("a: 1\n- b\n", 2, "unexpected content after the root node");
    refused("a: @b\n", 1, "scalar starts with a reserved character");
    refused("? a\nb: 1\n", 2, "key has no value");
    refused("a: |x\n", 1, "invalid block scalar header");
    refused("a: {[x]: 1}\n", 1, "collections are not supported as keys");
}

#[test]
fn bounds() {
    let deep = |count: usize| "- ".repeat(count);
    assert!(document(&deep(NESTING_MAX - 1)).is_ok());
    refused(&deep(100_000), 1, "YAML is nested more than 64 levels deep");
    refused(&"[".repeat(100_000), 1, "YAML is nested more than 64 levels deep");
    refused(&"{a: ".repeat(100_000), 1, "YAML is nested more than 64 levels deep");
    let nested: String = (0..200).map(|depth| format!("{}a:\n", " ".repeat(depth))).collect();
    refused(&nested, NESTING_MAX + 1, "YAML is nested more than 64 levels deep");
    let wide = format!("[{}]", "a,".repeat(NODES_MAX + 1));
    refused(&wide, 1, "more than 1000000 YAML nodes");
}

#[test]
fn no_input_causes_a_panic_or_hang() {
    let whole = "a: {b: [c, 'd''e', \"\\u00e9f\"], g: h}\ni:\n  - j: |\n      k\n    l: >-\n     m\n\
                 ? n\n: o\n--- \n- p # q\n- &r !s t\n- é\n...\n";
    for end in (0..=whole.len()).filter(|end| whole.is_char_boundary(*end)) {
        for start in (0..end).filter(|start| whole.is_char_boundary(*start)) {
            let _ = documents(&whole[start..end]);
        }
    }
    let pieces =
        ["a", ":", " ", "\n", "-", "[", "]", "{", "}", ",", "'", "\"", "#", "|", "?", "\\"];
    for mut number in 0..pieces.len().pow(4) {
        let mut text = String::new();
        for _ in 0..4 {
            text.push_str(pieces[number % pieces.len()]);
            number /= pieces.len();
        }
        let _ = documents(&text);
    }
    for text in ["\0\u{1}", "\u{202e}", "a: \u{fffd}\n", "\r\n\r\n", "%", "---", "--- ---"] {
        let _ = documents(text);
    }
}
