//! A self-contained, printable HTML page without scripts or external resources.

use crate::format::Encoder;
use crate::table::{Cell, Head};
use crate::totals::Totals;
use kedge_artifact::text::escape_markup;

const STYLE: &str = "\
:root{color-scheme:light dark}
body{font:14px/1.45 system-ui,sans-serif;margin:2rem;color:CanvasText;background:Canvas}
h1{font-size:1.4rem;margin:0 0 .5rem}
dl{display:grid;grid-template-columns:max-content 1fr;gap:.1rem 1rem;margin:0 0 1.2rem}
dt{color:GrayText}dd{margin:0;overflow-wrap:anywhere}
table{border-collapse:collapse;width:100%}
th,td{text-align:left;vertical-align:top;padding:.3rem .5rem;border-bottom:1px solid #8884;white-space:nowrap}
td.l{white-space:normal;min-width:14em}
span.w{overflow-wrap:anywhere}
th{position:sticky;top:0;background:Canvas}
td.n{text-align:right;font-variant-numeric:tabular-nums}
p{margin:.5rem 0}
@page{size:A4 landscape;margin:12mm}
@media print{body{font-size:8pt;margin:0}th{position:static}td{white-space:normal}td.l{min-width:8em}tr{break-inside:avoid}thead{display:table-header-group}}";

/// Longer values wrap. Shorter values, such as IDs, versions and dates, stay on one line.
const UNBROKEN_CHARS_MAX: usize = 24;

/// A longer word, such as a digest, may break anywhere. Otherwise it would widen the table.
const WORD_CHARS_MAX: usize = 32;

pub(crate) struct Html {
    is_empty: bool,
}

fn escape(text: &str) -> String {
    escape_markup(text).replace('\'', "&#39;")
}

/// Escapes a long value, and marks the places other than spaces where it may wrap.
fn breakable(text: &str) -> String {
    let mut html = String::with_capacity(text.len());
    for word in text.split_inclusive([' ', '/', '@', ':']) {
        if !html.is_empty() && !html.ends_with(' ') {
            html.push_str("<wbr>");
        }
        match word.chars().count() > WORD_CHARS_MAX {
            true => html.extend(["<span class=\"w\">", &escape(word), "</span>"]),
            false => html.push_str(&escape(word)),
        }
    }
    html
}

impl Html {
    pub(crate) fn begin(head: &Head, out: &mut Vec<u8>) -> Self {
        let title = escape(&head.title);
        let mut text = format!(
            "<!doctype html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\">\n\
             <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n\
             <title>{title}</title>\n<style>\n{STYLE}\n</style>\n</head>\n<body>\n<h1>{title}</h1>\n<dl>"
        );
        for (name, value) in &head.facts {
            text.push_str(&format!("<dt>{}</dt><dd>{}</dd>\n", escape(name), escape(value)));
        }
        text.push_str("</dl>\n<table>\n<thead><tr>");
        for column in &head.columns {
            text.push_str(&format!("<th scope=\"col\">{}</th>", escape(&column.title)));
        }
        text.push_str("</tr></thead>\n<tbody>\n");
        out.extend_from_slice(text.as_bytes());
        Self { is_empty: true }
    }
}

impl Encoder for Html {
    fn row(&mut self, cells: &[Cell], out: &mut Vec<u8>) {
        self.is_empty = false;
        out.extend_from_slice(b"<tr>");
        for cell in cells {
            let text = cell.shown();
            let is_long = text.chars().count() > UNBROKEN_CHARS_MAX;
            let (begin, html) = match (cell.is_number(), is_long) {
                (true, _) => ("<td class=\"n\">", escape(&text)),
                (false, true) => ("<td class=\"l\">", breakable(&text)),
                (false, false) => ("<td>", escape(&text)),
            };
            out.extend_from_slice(begin.as_bytes());
            out.extend_from_slice(html.as_bytes());
            out.extend_from_slice(b"</td>");
        }
        out.extend_from_slice(b"</tr>\n");
    }

    fn end(&mut self, notes: &[String], totals: &Totals, out: &mut Vec<u8>) {
        let notes = &totals.before(notes);
        let mut text = "</tbody>\n</table>\n".to_owned();
        if self.is_empty {
            text.push_str("<p><strong>No rows match this report.</strong></p>\n");
        }
        for note in notes {
            text.push_str(&format!("<p>{}</p>\n", escape(note)));
        }
        text.push_str("</body>\n</html>\n");
        out.extend_from_slice(text.as_bytes());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_very_long_words_break_in_the_middle() {
        assert_eq!(breakable("q.io/<shop>:1 a b"), "q.io/<wbr>&lt;shop&gt;:<wbr>1 a b");
        let hex = "0".repeat(64);
        let expected = format!("sha256:<wbr><span class=\"w\">{hex}</span>");
        assert_eq!(breakable(&format!("sha256:{hex}")), expected);
    }
}
