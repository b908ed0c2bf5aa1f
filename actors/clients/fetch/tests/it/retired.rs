//! Releases that an upstream no longer lists keep their data.

use crate::support::{TestDir, distro, opened, reason, run, state};
use crate::upstreams::{SUSE, leap, options};
use kedge_artifact::advisory::AdvisorySource;
use kedge_fetch::DriverState;
use serde_json::json;

#[tokio::test]
async fn a_release_that_leaves_the_index_keeps_its_data() {
    let place = TestDir::new();
    let path = |release: &str| format!("{SUSE}/opensuse.leap.{release}.xml.bz2");
    for release in ["15.6", "17.0", "17.1"] {
        place.put(&path(release), &leap(release));
    }
    let first = options(&place, &["opensuse"], 0);
    let mut outcome = run(&first, None).await;
    place.remove(&path("15.6"));
    place.remove(&path("17.0"));
    for day in 1..=2 {
        outcome = run(&options(&place, &["opensuse"], day), Some(&outcome)).await;
        assert_eq!(state(&outcome, "opensuse"), &DriverState::Unchanged);
        for release in ["15.6", "17.0"] {
            let coverage = opened(&outcome).coverage(&distro("opensuse-leap", release));
            assert_eq!(coverage, Some(first.now), "{release} on day {day}");
        }
    }
}

#[tokio::test]
async fn ended_fedora_releases_are_retired_and_do_not_count_as_shrinking() {
    let place = TestDir::new();
    let publish = |counts: &[(u32, u32)]| {
        let update = |release: u32, number: u32| {
            json!({"alias": format!("FEDORA-{release}-{number}"), "date_pushed": "2020-01-01 00:00:00",
                "release": {"version": release.to_string(), "id_prefix": "FEDORA"},
                "builds": [{"nvr": format!("tool-{number}-1.fc{release}"), "type": "rpm"}]})
        };
        let of_release =
            |&(release, count): &(u32, u32)| (0..count).map(move |it| update(release, it));
        let updates: Vec<_> = counts.iter().flat_map(of_release).collect();
        let page = json!({"page": 1, "pages": 1, "updates": updates}).to_string();
        place.put("bodhi.fedoraproject.org/updates/index.json", page.as_bytes());
    };
    publish(&[(30, 100), (44, 30)]);
    let first = run(&options(&place, &["fedora"], 0), None).await;
    publish(&[(44, 30)]);
    let second = run(&options(&place, &["fedora"], 1), Some(&first)).await;
    assert_eq!(state(&second, "fedora"), &DriverState::Updated);
    assert_eq!(opened(&second).candidates(&distro("fedora", "30"), "tool").unwrap().len(), 100);
    assert!(opened(&second).is_retired(&distro("fedora", "30")));
    assert!(!opened(&second).is_retired(&distro("fedora", "44")));
    publish(&[(44, 3)]);
    let third = run(&options(&place, &["fedora"], 2), Some(&second)).await;
    assert!(reason(&third, "fedora").contains("shrank from 30 to 3"));
}

#[tokio::test]
async fn a_busy_feed_that_stops_changing_causes_a_warning_until_it_changes() {
    let place = TestDir::new();
    let mut previous = None;

    for (day, urgency, warns) in
        [(0, "low", false), (29, "low", false), (31, "low", true), (32, "high", false)]
    {
        let state = json!({"status": "open", "urgency": urgency});
        let tracker = json!({"widget": {"CVE-2030-0001": {"releases": {"trixie": state}}}});
        place.put("security-tracker.debian.org/tracker/data/json", tracker.to_string().as_bytes());

        let options = options(&place, &["debian"], day);
        let outcome = run(&options, previous.as_ref()).await;

        let warning = opened(&outcome).manifest().drivers[0].format_warning(options.now);
        assert_eq!(warning.is_some(), warns, "day {day}");
        previous = Some(outcome);
    }
}
