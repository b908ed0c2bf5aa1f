//! Writes the ZIP archive: the cluster-wide files, and one directory per node.

use super::{Files, NodeResponse};
use crate::error::AppError;
use std::io::{Cursor, Write as _};
use zip::ZipWriter;
use zip::write::SimpleFileOptions;

/// The top-level directory of the archive.
const ROOT: &str = "kedge-support";

pub(super) fn write(
    page: &str,
    shared: &Files,
    nodes: &[NodeResponse<Files>],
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
                    let path = format!("{}/{}", node.node, sanitize_name(name));
                    written = written.and_then(|()| add(&path, text));
                }
            }
            Err(error) => {
                let path = format!("{}/no-answer.txt", node.node);
                written = written.and_then(|()| add(&path, error));
            }
        }
    }
    let done = written.and_then(|()| out.finish()).map(Cursor::into_inner);
    done.map_err(|error| AppError::internal(format!("support bundle: {error}")))
}

/// Sanitizes a name that comes from another node and becomes a path when the archive is extracted.
fn sanitize_name(name: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_');
    let plain = name.chars().map(|c| if is_plain(c) { c } else { '_' }).collect::<String>();
    plain.trim_start_matches('.').to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use kedge_cluster::NodeId;

    #[test]
    fn file_names_cannot_escape_their_directory() {
        assert_eq!(sanitize_name("log.txt"), "log.txt");
        assert_eq!(sanitize_name("../../etc/passwd"), "_.._etc_passwd");
        let response =
            |node, result| NodeResponse { node: NodeId(node), name: String::new(), result };
        let files = vec![("log.txt".to_owned(), "started".to_owned())];
        let nodes = [response(1, Ok(files)), response(9, Err("not there".to_owned()))];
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
