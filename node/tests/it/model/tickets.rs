//! Tickets follow their findings, and none closes as fixed while an image in use has the finding.

use super::Scenario;
use super::advisories::{Advisory, Finding, Package};
use super::answers::{Comparison, Differences};
use super::world::World;
use serde_json::json;
use std::collections::BTreeSet;

/// A ticket for one advisory in one repository.
pub(super) struct Ticket {
    advisory: usize,
    repository: &'static str,
    /// The selected packages and their replacements.
    packages: BTreeSet<Package>,
    /// At the last observation: whether the finding was fixed, and whether the issue had to be closed.
    last_state: (bool, bool),
    /// The number of times that the issue may have closed as fixed.
    fix_count: usize,
}

impl World {
    fn is_listed_in(&self, image: usize, repository: &str) -> bool {
        self.listed_names(image).iter().any(|name| name.repository == repository)
    }

    /// Includes the images that are now current only in other repositories.
    fn current_images_of(&self, repository: &str) -> Vec<usize> {
        let mut images = self.current_images();
        images.retain(|image| self.images[*image].was_in(repository));
        images
    }

    /// Returns the open findings of an advisory in a repository.
    fn open_in(&self, repository: &str, advisory: usize) -> Vec<Finding> {
        let images = self.current_images().into_iter();
        let listed = images.filter(|image| self.is_listed_in(*image, repository));
        let open = listed.flat_map(|image| self.open(&self.images[image], repository));
        open.filter(|finding| finding.advisory.number == advisory).collect()
    }
}

impl Ticket {
    fn must_be_open(&self, world: &World) -> bool {
        let open = world.open_in(self.repository, self.advisory);
        open.iter().any(|finding| self.packages.contains(&finding.package))
    }

    fn must_be_closed(&self, world: &World) -> bool {
        let images = world.current_images_of(self.repository).into_iter();
        let mut open = images.flat_map(|image| world.listed_findings(image));
        open.all(|finding| finding.advisory.number != self.advisory)
    }

    /// Neither a waiver nor a withdrawn advisory is a fix.
    fn is_fixed(&self, world: &World) -> bool {
        let is_vulnerable =
            |package: &Package| self.packages.contains(package) && !world.is_corrected(*package);

        let mut images = world.current_images_of(self.repository);
        images.retain(|image| world.is_listed_in(*image, self.repository));
        !images.iter().any(|image| world.images[*image].packages.iter().any(is_vulnerable))
    }
}

impl Scenario {
    pub(super) async fn open_any_ticket(&mut self) {
        let (name, image) = self.pick_tag();
        let open = self.world.open(&self.world.images[image], name.repository);
        if let Some(finding) = self.pick(&open) {
            self.open_ticket(name.repository, finding.advisory).await;
        }
    }

    pub(super) async fn open_ticket(&mut self, repository: &'static str, advisory: Advisory) {
        let selected = self.world.open_in(repository, advisory.number);
        if selected.is_empty() {
            return;
        }
        self.note(format!("ticket for {} in {repository}", advisory.displayed_id()));

        // A package that the repository has already, and that is not selected, replaces nothing.
        let images = self.world.current_images_of(repository);
        let is_new = |package: &Package| {
            images.iter().all(|image| !self.world.images[*image].packages.contains(package))
        };
        let mut packages: BTreeSet<Package> = selected.iter().map(|it| it.package).collect();
        packages.extend(advisory.packages.iter().copied().filter(is_new));

        let filter = format!("repository={repository}&vulnerability={}", advisory.id());
        let request =
            json!({"selection": {"filter": filter}, "action": "ticket", "endpoint": "issues"});
        self.post("/kedge/v1/decisions", &request).await;

        self.tickets.push(Ticket {
            advisory: advisory.number,
            repository,
            packages,
            last_state: (false, false),
            fix_count: 0,
        });
        self.wait_for(Comparison::Tickets).await;
    }

    /// Call this after each change of the world, because the node may act on any of its states.
    pub(super) fn observe_tickets(&mut self) {
        for ticket in &mut self.tickets {
            let is_fixed = ticket.is_fixed(&self.world);
            let state = (is_fixed, ticket.must_be_closed(&self.world));

            ticket.fix_count += usize::from(is_fixed && state != ticket.last_state);
            ticket.last_state = state;
        }
    }

    pub(super) fn wrong_tickets(&self) -> Differences {
        let issues = self.ticket_tracker.issues();
        let mut wrong = Differences::default();
        wrong.compare("number of issues", &issues.len(), &self.tickets.len());

        for (index, (ticket, issue)) in self.tickets.iter().zip(&issues).enumerate() {
            let fixes = issue.comments.iter().filter(|comment| comment.contains("are fixed"));
            assert!(
                fixes.count() <= ticket.fix_count,
                "false fix in ticket {index}: {issue:?} after {:#?}",
                self.log
            );

            let is_wrong = if issue.is_closed {
                ticket.must_be_open(&self.world)
            } else {
                ticket.must_be_closed(&self.world)
            };
            wrong.0.extend(is_wrong.then(|| format!("ticket {index} is {issue:?}")));
        }
        wrong
    }
}
