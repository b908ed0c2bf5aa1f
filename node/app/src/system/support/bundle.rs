//! The archive: one folder for each node, and what they have in common beside it.

use super::{Answered, Files};
use crate::error::AppError;
use std::io::{Cursor, Write as _};
use zip::ZipWriter;
use zip::write::SimpleFileOptions;

/// The folder in which everything is.
const ROOT: &str = "kedge-support";

pub(super) fn write(
    page: &str,
    shared: &Files,
    nodes: &[Answered<Files>],
) -> Result<Vec<u8>, AppError> {
    let mut out = ZipWriter::new(Cursor::new(Vec::new()));
    let mut add = |name: &str, text: &str| -> Result<(), zip::result::ZipError> {
        out.start_file(format!("{ROOT}/{name}"), SimpleFileOptions::default())?;
        Ok(out.write_all(text.as_bytes())?)
    };
    let mut written = add("index.html", page);
    for (name, text) in shared {
        written = written.and_then(|()| add(name, text));
    }
    for node in nodes {
        match &node.result {
            Ok(files) => {
                for (name, text) in files {
                    let place = format!("{}/{}", node.node, file_name(name));
                    written = written.and_then(|()| add(&place, text));
                }
            }
            Err(error) => {
                let place = format!("{}/no-answer.txt", node.node);
                written = written.and_then(|()| add(&place, error));
            }
        }
    }
    let done = written.and_then(|()| out.finish()).map(Cursor::into_inner);
    done.map_err(|error| AppError::internal(format!("support bundle: {error}")))
}

/// Names come from other nodes and become paths on somebody's disk.
fn file_name(name: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_');
    let plain = name.chars().map(|c| if is_plain(c) { c } else { '_' }).collect::<String>();
    plain.trim_start_matches('.').to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use kedge_cluster::NodeId;

    #[test]
    fn names_of_files_stay_in_their_folder() {
        assert_eq!(file_name("log.txt"), "log.txt");
        assert_eq!(file_name("../../etc/passwd"), "_.._etc_passwd");
        let answered = |node, result| Answered { node: NodeId(node), name: String::new(), result };
        let files = vec![("log.txt".to_owned(), "started".to_owned())];
        let nodes = [answered(1, Ok(files)), answered(9, Err("not there".to_owned()))];
        let bytes = write("<html>", &Vec::new(), &nodes).unwrap();
        let mut archive = zip::ZipArchive::new(Cursor::new(bytes)).unwrap();
        let names: Vec<String> =
            archive.file_names().map(|name| name.unwrap().into_owned()).collect();
        for name in ["index.html", "node-1/log.txt", "node-9/no-answer.txt"] {
            assert!(names.contains(&format!("{ROOT}/{name}")), "{names:?}");
        }
        assert!(archive.by_name(&format!("{ROOT}/index.html")).is_ok());
    }
}
