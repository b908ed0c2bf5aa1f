//! Groups pods and ECS tasks into workloads. If the agent does not report the owner of a pod, it is
//! derived from the pod's labels or name.

use super::document::{Container, Document, Labels, Pod, Task};
use super::running::{ContainerCounts, load_node_platforms};
use super::{ContextReport, list_inventories, load_current_contexts};
use crate::Context;
use crate::error::AppError;
use kedge_actors::usage::repository_of;
use kedge_actors::watches::Machines;
use kedge_artifact::digest::Digest;
use kedge_artifact::image::Platform;
use kedge_artifact::time::Timestamp;
use kedge_cluster::Handle;
use kedge_model::exposure::{Assessment, Exposure, Place, Rule, Settings};
use kedge_model::inventory::Runtime;
use kedge_model::tokens::AccountName;
use kedge_state::inventory as state;
use kedge_state::row::StateError;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;

/// The characters of the names that Kubernetes generates.
const GENERATED: &str = "bcdfghjklmnpqrstvwxz2456789";
/// Length of the random part of a pod's name.
const SUFFIX_CHARS: usize = 5;
/// A `CronJob` names its jobs after the minutes since 1970.
const SCHEDULE_DIGITS_MIN: usize = 8;

/// The clusters and running workloads of an account.
#[derive(Debug, Default)]
pub(crate) struct Fleet {
    /// The runtime and the time of the last report, by name.
    pub(crate) clusters: BTreeMap<String, (Runtime, Timestamp)>,
    pub(crate) workloads: Vec<Workload>,
    /// The rules that the exposure of the workloads reflects.
    rules: Vec<Rule>,
}

#[derive(Debug)]
pub(crate) struct Workload {
    pub(crate) cluster: String,
    pub(crate) namespace: String,
    pub(crate) kind: &'static str,
    pub(crate) name: String,
    pub(crate) pod_count: u64,
    pub(crate) exposure: Assessment,
    /// The images that the account has, each with its reported references.
    pub(crate) images: BTreeMap<Digest, BTreeSet<String>>,
    /// The references of the other images.
    pub(crate) unknown_images: BTreeSet<String>,
}

/// The kind and the name of a workload.
pub(super) type Owner<'a> = (&'static str, &'a str);

/// Returns the cached workloads. They are as recent as `counts`, which comes from `placement`. Does
/// not check permissions.
pub(crate) async fn fleet(
    cx: &Context,
    account: &AccountName,
    counts: &Arc<ContainerCounts>,
) -> Result<Arc<Fleet>, AppError> {
    let (cache, key) = (&cx.runtime.inventories.workloads, cx.account_key(account)?);
    let settings = cx.handle().read(|view| kedge_state::exposure::settings(view, account))?;
    if let Some((known, fleet)) = cache.get(&key)
        && Arc::ptr_eq(&known, counts)
        && fleet.rules == settings.rules
    {
        return Ok(fleet);
    }
    let mut clusters: BTreeMap<String, (Runtime, Timestamp)> = BTreeMap::new();
    for it in list_inventories(cx, account).await? {
        let (_, last_seen) = clusters.entry(it.cluster).or_insert((it.runtime, it.last_seen));
        *last_seen = it.last_seen.max(*last_seen);
    }
    let contexts = load_current_contexts(cx, account).await?.reports;
    let machines = load_node_platforms(cx, account, &contexts).await?;
    let rules = settings.rules.clone();
    let (account, running) = (account.clone(), Arc::clone(counts));
    let read = move |handle: &Handle| {
        let mut resolver =
            Resolver { handle, account: &account, running: &running, known: HashMap::new() };
        let mut workloads = Vec::new();
        for context in &contexts {
            let is_kubernetes = context.inventory.runtime == Runtime::Kubernetes;
            let machines = machines.get(&context.inventory.cluster).filter(|_| is_kubernetes);
            workloads.extend(group(context, machines, &settings, &mut resolver)?);
        }
        Ok::<_, StateError>(workloads)
    };
    let fleet = Arc::new(Fleet { clusters, rules, workloads: cx.read_blocking(read).await? });
    cache.insert(key, (Arc::clone(counts), Arc::clone(&fleet)));
    Ok(fleet)
}

/// Finds the account's image for each distinct reported image once.
struct Resolver<'a> {
    handle: &'a Handle,
    account: &'a AccountName,
    running: &'a ContainerCounts,
    known: HashMap<(&'a str, &'a str, Option<&'a Platform>), Option<Digest>>,
}

impl<'a> Resolver<'a> {
    fn image(
        &mut self,
        container: &'a Container,
        platform: Option<&'a Platform>,
    ) -> Result<Option<Digest>, StateError> {
        let (digest, tag) = (container.image_digest.as_str(), container.image_tag.as_str());
        if let Some(known) = self.known.get(&(digest, tag, platform)) {
            return Ok(*known);
        }
        let mut image = digest.parse::<Digest>().ok().filter(|it| self.running.contains_key(it));
        if image.is_none() {
            let account = self.account;
            let stored =
                self.handle.read(|it| state::image_on(it, account, (digest, tag), platform));
            image = stored?.map(|image| image.digest);
        }
        self.known.insert((digest, tag, platform), image);
        Ok(image)
    }
}

/// Returns the owner and the node of each pod and task, by the ID that containers refer to.
pub(super) fn owners(document: &Document) -> HashMap<&str, (Owner<'_>, &str)> {
    let pods = document.pods.iter().map(|it| (it.uid.as_str(), (of_pod(it), it.node_uid.as_str())));
    pods.chain(document.tasks.iter().map(|it| (it.arn.as_str(), (of_task(it), "")))).collect()
}

fn group<'a>(
    ContextReport { inventory, document }: &'a ContextReport,
    machines: Option<&'a Machines>,
    settings: &Settings,
    resolver: &mut Resolver<'a>,
) -> Result<Vec<Workload>, StateError> {
    let owners = owners(document);
    let place = Place {
        cluster: &inventory.cluster,
        namespace: &inventory.namespace,
        routing: document.routing.as_ref(),
        is_current: true,
    };

    let mut routes: HashMap<&str, Vec<usize>> = HashMap::new();
    for (index, route) in document.routing.iter().flat_map(|it| &it.routes).enumerate() {
        route.pod_uids.iter().for_each(|pod| routes.entry(pod).or_default().push(index));
    }

    // The replicas of a workload nearly always have the same images and routes.
    let mut assessed = HashSet::new();
    let mut workloads: BTreeMap<Owner<'_>, Workload> = BTreeMap::new();
    let mut counted: HashSet<&str> = HashSet::new();
    for container in &document.containers {
        let kind = if inventory.runtime == Runtime::Ecs { "Task" } else { "Pod" };
        let unreported = ((kind, last_segment(&container.of)), "");
        let (owner, node) = owners.get(container.of.as_str()).copied().unwrap_or(unreported);
        let workload = workloads.entry(owner).or_insert_with(|| Workload {
            cluster: inventory.cluster.clone(),
            namespace: inventory.namespace.clone(),
            kind: owner.0,
            name: owner.1.to_owned(),
            pod_count: 0,
            exposure: Assessment { exposure: Exposure::Internal, reason: String::new() },
            images: BTreeMap::new(),
            unknown_images: BTreeSet::new(),
        });
        workload.pod_count += u64::from(counted.insert(&container.of));

        let reference = &container.image_tag;
        if assessed.insert((owner, reference, routes.get(container.of.as_str()))) {
            let own = settings.assess(&place, &repository_of(reference), |route| {
                route.pod_uids.contains(&container.of)
            });
            workload.exposure = own.max(std::mem::take(&mut workload.exposure));
        }

        if let Some(digest) = resolver.image(container, machines.and_then(|it| it.of(node)))? {
            workload.images.entry(digest).or_default().insert(reference.clone());
        } else {
            workload.unknown_images.insert(reference.clone());
        }
    }
    Ok(workloads.into_values().collect())
}

pub(super) fn last_segment(arn: &str) -> &str {
    arn.rsplit('/').next().unwrap_or(arn)
}

/// A task outside a service belongs to the family of its task definition.
fn of_task(task: &Task) -> Owner<'_> {
    if !task.service_arn.is_empty() {
        return ("Service", last_segment(&task.service_arn));
    }
    let family = last_segment(&task.task_definition_arn).split(':').next().unwrap_or_default();
    ("Task", if family.is_empty() { last_segment(&task.arn) } else { family })
}

fn is_number(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

fn is_generated(text: &str) -> bool {
    text.chars().all(|letter| GENERATED.contains(letter))
}

fn of_job(name: &str) -> Owner<'_> {
    match name.rsplit_once('-') {
        Some((owner, time)) if is_number(time) && time.len() >= SCHEDULE_DIGITS_MIN => {
            ("CronJob", owner)
        }
        Some(_) | None => ("Job", name),
    }
}

/// Returns the workload of a pod for which the agent reports this owner. The agent reports the pod
/// itself if it has no well-known controller.
pub(super) fn of_reported<'a>(kind: &str, name: &'a str) -> Owner<'a> {
    match kind {
        "DaemonSet" => ("DaemonSet", name),
        "Deployment" => ("Deployment", name),
        "StatefulSet" => ("StatefulSet", name),
        "Job" => of_job(name),
        _ => of_pod_name(name, &Labels::new()),
    }
}

fn of_pod(pod: &Pod) -> Owner<'_> {
    if let Some((kind, name)) = &pod.owner {
        return of_reported(kind, name);
    }

    let label = |key: &str| pod.labels.get(key);
    if let Some(job) = label("batch.kubernetes.io/job-name").or(label("job-name")) {
        return of_job(job);
    }
    of_pod_name(&pod.name, &pod.labels)
}

fn of_pod_name<'a>(name: &'a str, labels: &Labels) -> Owner<'a> {
    let label = |key: &str| labels.get(key);
    let Some((prefix, suffix)) = name.rsplit_once('-') else { return ("Pod", name) };
    if let Some(hash) = label("pod-template-hash") {
        // Kubernetes truncates a long prefix, together with the hyphen before the suffix.
        let owner = prefix.strip_suffix(hash.as_str()).and_then(|it| it.strip_suffix('-'));
        return ("Deployment", owner.unwrap_or(prefix));
    }
    if label("statefulset.kubernetes.io/pod-name").is_some() {
        return ("StatefulSet", prefix);
    }
    if label("pod-template-generation").is_some() {
        return ("DaemonSet", prefix);
    }
    if suffix.len() != SUFFIX_CHARS {
        let has_ordinal = is_number(suffix) && suffix.len() < SUFFIX_CHARS;
        return if has_ordinal { ("StatefulSet", prefix) } else { ("Pod", name) };
    }
    match (of_job(prefix), prefix.rsplit_once('-')) {
        (_, Some((owner, hash)))
            if (6..=10).contains(&hash.len()) && is_generated(hash) && !is_number(hash) =>
        {
            ("Deployment", owner)
        }
        (owner @ ("CronJob", _), _) => owner,
        // The pods of a DaemonSet and of a Job have the same kind of name.
        _ if is_generated(suffix) => ("Pod", prefix),
        _ => ("Pod", name),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_owner_of_a_pod_follows_from_its_labels_or_its_name() {
        for (name, label, expected) in [
            ("web-api-7d9f8c6b5-x2k4b", None, ("Deployment", "web-api")),
            ("web-5678945-x2k4b", Some(("pod-template-hash", "5678945")), ("Deployment", "web")),
            ("ledger-12", None, ("StatefulSet", "ledger")),
            ("backup-29384756-x2k4b", None, ("CronJob", "backup")),
            ("backup-29384756-x2k4b", Some(("job-name", "backup-29384756")), ("CronJob", "backup")),
            ("migrate-x2k4b", Some(("job-name", "migrate")), ("Job", "migrate")),
            ("log-agent-x2k4b", Some(("pod-template-generation", "3")), ("DaemonSet", "log-agent")),
            ("log-agent-x2k4b", None, ("Pod", "log-agent")),
            ("debug-shell", None, ("Pod", "debug-shell")),
            ("", None, ("Pod", "")),
        ] {
            let labels = label.map(|(key, value): (&str, &str)| (key.to_owned(), value.to_owned()));
            let pod =
                Pod { name: name.into(), labels: labels.into_iter().collect(), ..Pod::default() };
            assert_eq!(of_pod(&pod), expected, "{name}");
        }
    }

    #[test]
    fn a_task_belongs_to_its_service_or_its_family() {
        let task_definition_arn = "arn:aws:ecs:eu-west-1:1:task-definition/report:7".to_owned();
        let alone = Task { task_definition_arn, ..Task::default() };
        assert_eq!(of_task(&alone), ("Task", "report"));
        let service_arn = "arn:aws:ecs:eu-west-1:1:service/prod/web".to_owned();
        assert_eq!(of_task(&Task { service_arn, ..alone }), ("Service", "web"));
    }
}
