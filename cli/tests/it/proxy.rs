//! The proxy variables and `db hosts`. The proxy is a stub that forwards nothing.

use crate::run::Home;
use crate::stub::Stub;

fn home_behind(proxy: &Stub) -> Home {
    let mut home = Home::new();
    home.set("http_proxy", &proxy.url.replace("://", "://bob:canary@"));
    home.set("KEDGE_USERNAME", "ann");
    home.set("KEDGE_PASSWORD", "password");
    home
}

#[test]
fn feeds_use_the_proxy_and_errors_hide_its_password() {
    let proxy = Stub::new(vec![("GET http://", 403, String::new())]);
    let arguments = ["db", "update", "--driver", "kev", "--mirror", "http://feeds.invalid"];
    let run = home_behind(&proxy).run(&arguments);
    assert!(run.code != 0 && run.stderr.contains("403"), "{run:?}");
    assert!(!format!("{run:?}").contains("canary"), "{run:?}");
    let request = &proxy.requests()[0];
    assert!(request.line.starts_with("GET http://feeds.invalid/www.cisa.gov/"), "{request:?}");
    assert!(request.headers.contains("proxy-authorization: "), "{request:?}");
}

#[test]
fn a_node_is_reached_through_the_proxy_unless_it_is_on_loopback() {
    let refusing = || Stub::new(vec![("GET ", 403, "{}".to_owned())]);
    let (proxy, node) = (refusing(), refusing());
    let home = home_behind(&proxy);
    home.run(&["image", "list", "--url", &node.url]);
    assert!(proxy.requests().is_empty() && !node.requests().is_empty());
    home.run(&["image", "list", "--url", "http://node.invalid"]);
    let request = &proxy.requests()[0];
    assert!(request.line.starts_with("GET http://node.invalid/"), "{request:?}");
    assert!(request.headers.contains("proxy-authorization: "), "{request:?}");
}

#[test]
fn an_invalid_proxy_fails_only_the_commands_that_need_it() {
    let mut home = Home::new();
    home.set("HTTPS_PROXY", "socks5://bob:canary@127.0.0.1:1");
    home.ok(&["db", "providers"]);
    let run = home.run(&["image", "list", "--url", "https://node.invalid"]);
    assert!(run.code != 0 && run.stderr.contains("HTTPS_PROXY: "), "{run:?}");
    assert!(!run.stderr.contains("canary"), "{run:?}");
}

#[test]
fn hosts_lists_upstreams_fallbacks_and_redirect_targets() {
    let mut home = Home::new();
    home.set("HTTPS_PROXY", "http://bob:canary@127.0.0.1:1");
    home.set("NO_PROXY", ".gov");
    let mirrored =
        home.ok(&["db", "hosts", "--mirror", "https://u:p@m.invalid:8443/x", "-o", "json"]);
    let items = &mirrored.json()["items"];
    assert_eq!(items.as_array().unwrap().len(), 1);
    assert_eq!((&items[0]["host"], &items[0]["port"]), (&"m.invalid".into(), &8443.into()));

    // `db hosts` opens no connection.
    home.unset("KEDGE_FEEDS_MIRROR");
    let run = home.ok(&["db", "hosts", "--driver", "kev", "--driver", "bitnami", "-o", "csv"]);
    let expected = [
        "codeload.github.com,443,127.0.0.1:1,bitnami",
        "github.com,443,127.0.0.1:1,bitnami",
        "raw.githubusercontent.com,443,127.0.0.1:1,kev",
        "www.cisa.gov,443,none,kev",
    ];
    assert_eq!(run.stdout.lines().skip(1).collect::<Vec<_>>(), expected);
    let has_wordfence = |more: &[&str]| {
        let run = home.ok(&[&["db", "hosts", "-o", "name"], more].concat());
        run.stdout.lines().any(|host| host == "www.wordfence.com")
    };
    assert!(!has_wordfence(&[]) && has_wordfence(&["--all"]));
    assert_ne!(home.run(&["db", "hosts", "--driver", "unknown"]).code, 0);
}

#[test]
fn hosts_lists_the_shared_copy_and_the_sources_that_complete_it() {
    let home = Home::new();
    let hosts = |flags: &[&str]| {
        let command =
            ["db", "hosts", "-o", "name", "--mirror", "https://mirror.invalid", "--feeds-from"];
        home.ok(&[&command, flags].concat()).stdout
    };
    let copy = "https://user:secret@copy.invalid/feeds";

    assert_eq!(hosts(&[copy]), "copy.invalid\n");
    assert_eq!(hosts(&[copy, "--feeds-fallback"]), "copy.invalid\nmirror.invalid\n");
    assert_eq!(hosts(&[copy, "--driver", "wolfi"]), "copy.invalid\nmirror.invalid\n");
    assert_eq!(hosts(&["oci://registry.invalid/team/feeds:latest"]), "registry.invalid\n");
    assert_eq!(hosts(&["directory"]), "");
}
