//! Tests a bucket against a local mock. `.ci/backups.sh` tests a real implementation.

use super::names;
use kedge_offsite::limits::PART_BYTES;
use kedge_offsite::{Options, Store};
use std::path::Path;
use tokio::sync::mpsc;
use wiremock::matchers::{body_string_contains, header, header_exists, method, path, query_param};
use wiremock::{Mock, MockServer, ResponseTemplate};

fn store(server: &MockServer, dir: &Path) -> Store {
    let credentials_file = dir.join("credentials");
    std::fs::write(&credentials_file, "aws_access_key_id=AK\naws_secret_access_key=SK\n").unwrap();
    let options = Options { endpoint: server.uri(), credentials_file, ..Options::default() };
    Store::open("s3://backups/kedge", &options, None).unwrap()
}

fn ok(body: &str) -> ResponseTemplate {
    ResponseTemplate::new(200).set_body_string(body)
}

#[tokio::test]
async fn a_long_file_goes_in_parts() {
    let (server, dir) = (MockServer::start().await, tempfile::tempdir().unwrap());
    let file = "/backups/kedge/k-1-b.kedge";
    // Abandoned uploads are deleted first; recent and unrelated uploads are kept.
    let upload = |key: &str, id: &str, begun: &str| {
        format!(
            "<Upload><Key>{key}</Key><UploadId>{id}</UploadId><Initiated>{begun}</Initiated></Upload>"
        )
    };
    let old = "2020-01-01T00:00:00.000Z";
    let page = [
        upload("kedge/k-1-a.kedge", "died", old),
        upload("kedge/k-1-a.kedge", "young", "2999-01-01T00:00:00.000Z"),
        upload("kedge/k-2-a.kedge", "other", old),
        upload("k-1-a.kedge", "elsewhere", old),
    ];
    let list = Mock::given(method("GET")).and(path("/backups")).and(query_param("uploads", ""));
    let list = list.and(query_param("prefix", "kedge/k-1-"));
    list.respond_with(ok(&page.concat())).expect(1).mount(&server).await;
    let delete = Mock::given(method("DELETE")).respond_with(ResponseTemplate::new(204));
    delete.expect(1).mount(&server).await;
    let begun = ok(
        "<InitiateMultipartUploadResult><UploadId>u/1</UploadId></InitiateMultipartUploadResult>",
    );
    let begin = Mock::given(method("POST")).and(path(file)).and(query_param("uploads", ""));
    begin.and(header_exists("authorization")).respond_with(begun).expect(1).mount(&server).await;
    for part in ["1", "2"] {
        let put = Mock::given(method("PUT")).and(path(file)).and(query_param("partNumber", part));
        let put = put.and(header_exists("content-md5"));
        let tag = ok("").insert_header("etag", format!("\"e{part}\"").as_str());
        put.and(query_param("uploadId", "u/1")).respond_with(tag).expect(1).mount(&server).await;
    }
    let end = Mock::given(method("POST")).and(path(file)).and(query_param("uploadId", "u/1"));
    let end =
        end.and(body_string_contains("<PartNumber>2</PartNumber><ETag>&quot;e2&quot;</ETag>"));
    end.respond_with(ok("<CompleteMultipartUploadResult/>")).expect(1).mount(&server).await;

    let (sender, pieces) = mpsc::channel(4);
    for piece in [Some(vec![7; PART_BYTES]), Some(vec![8; 10]), None] {
        sender.send(Ok(piece)).await.unwrap();
    }
    let written = store(&server, dir.path()).write("k-1-b.kedge", pieces).await.unwrap();
    assert_eq!(written, PART_BYTES as u64 + 10);
    let requests = server.received_requests().await.unwrap();
    let deleted = requests.iter().find(|request| request.method.as_str() == "DELETE").unwrap();
    assert_eq!(deleted.url.path(), "/backups/kedge/k-1-a.kedge");
    assert_eq!(deleted.url.query(), Some("uploadId=died"));
}

#[tokio::test]
async fn errors_include_the_s3_error_code() {
    let (server, dir) = (MockServer::start().await, tempfile::tempdir().unwrap());
    let no = "<Error><Code>AccessDenied</Code><Message>AK may not</Message></Error>";
    let denied = ResponseTemplate::new(403).set_body_string(no);
    Mock::given(method("PUT")).respond_with(denied).mount(&server).await;
    let page = "<ListBucketResult><Contents><Key>kedge/a</Key><Size>1</Size></Contents></ListBucketResult>";
    Mock::given(method("GET")).respond_with(ok(page)).mount(&server).await;
    let store = store(&server, dir.path());
    assert_eq!(names(&store.list().await.unwrap()), ["a"]);
    let error = store.write_small("a", b"x".to_vec()).await.unwrap_err().to_string();
    assert!(error.contains("403 AccessDenied for an upload") && !error.contains("AK"), "{error}");
}

#[tokio::test]
async fn an_upload_has_the_checksum_that_object_lock_requires() {
    let (server, dir) = (MockServer::start().await, tempfile::tempdir().unwrap());
    // The digest of "abc" in RFC 1321.
    let put = Mock::given(method("PUT")).and(header("content-md5", "kAFQmDzST7DWlj99KOF/cg=="));
    put.respond_with(ok("")).expect(1).mount(&server).await;
    store(&server, dir.path()).write_small("a", b"abc".to_vec()).await.unwrap();
}
