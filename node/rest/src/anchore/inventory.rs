//! What runs in Kubernetes and ECS.

use crate::frame::answer::{Serialized, large};
use crate::frame::dispatch::Handlers;
use crate::frame::errors::Failure;
use crate::frame::extract::{check_length, parse_json, receive_body, take_caller};
use crate::limits::{INVENTORY_BODY_BYTES_MAX, INVENTORY_PAGE_DEFAULT};
use axum::extract::Request;
use kedge_api::anchore::inventory::{
    DeleteInventory, DeleteInventoryQuery, DeleteKubernetesNamespaces, DeleteNamespacesQuery,
    EcsContainer, EcsContainers, EcsInventory, EcsInventoryContainer, EcsInventoryService,
    EcsInventoryTask, EcsService, EcsServices, EcsTask, EcsTasks, GetEcsContainers, GetEcsServices,
    GetEcsTasks, GetImageInventory, GetKubernetesContainers, GetKubernetesNamespace,
    GetKubernetesNamespaces, GetKubernetesNode, GetKubernetesNodes, GetKubernetesPod,
    GetKubernetesPods, InventoriesQuery, InventoryItem, InventoryItems, InventoryPageQuery,
    KubernetesContainer, KubernetesContainers, KubernetesInventory, KubernetesInventoryContainer,
    KubernetesInventoryNamespace, KubernetesInventoryNode, KubernetesInventoryPod,
    KubernetesNamespace, KubernetesNamespaces, KubernetesNode, KubernetesNodes, KubernetesPod,
    KubernetesPods, Operations, PostEcsInventory, PostKubernetesInventory,
};
use kedge_app::App;
use kedge_app::error::AppError;
use kedge_app::identity::Identity;
use kedge_app::inventory::{
    Container, Context, Document, Namespace, Node, Pod, Runtime, Service, Task,
};
use kedge_model::permission::Permission;
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add_http(post_kubernetes_inventory)
        .add_http(post_ecs_inventory)
        .add(get_image_inventory)
        .add(delete_inventory)
        .add(get_kubernetes_namespaces)
        .add(delete_kubernetes_namespaces)
        .add(get_kubernetes_namespace)
        .add(get_kubernetes_nodes)
        .add(get_kubernetes_node)
        .add(get_kubernetes_pods)
        .add(get_kubernetes_pod)
        .add(get_kubernetes_containers)
        .add(get_ecs_containers)
        .add(get_ecs_services)
        .add(get_ecs_tasks)
}

/// A report, read one at a time when it is large: a cluster of 100,000 pods has some 60 MB.
async fn report<T: DeserializeOwned + Send + 'static>(
    app: &App,
    request: Request,
) -> Result<T, Failure> {
    let name = "inventory reports";
    check_length(request.headers(), INVENTORY_BODY_BYTES_MAX, name)?;
    let mut upload = app.receive_inventory();
    receive_body(request, &mut upload).await?;
    upload.parse(parse_json).await?
}

fn container(id: String, name: String, of: String, tag: String, digest: String) -> Container {
    Container { id, name, of, image_tag: tag, image_digest: digest }
}

async fn post_kubernetes_inventory(
    app: &App,
    mut request: Request,
    _: PostKubernetesInventory,
) -> Result<(), Failure> {
    let caller = &take_caller(&mut request)?;
    let KubernetesInventory { cluster_name, timestamp: _, namespaces, nodes, pods, containers } =
        report(app, request).await?;
    let namespaces = namespaces.into_iter().map(|it| {
        let KubernetesInventoryNamespace { uid, name, labels, annotations } = it;
        Namespace { uid, name, labels, annotations }
    });
    let nodes = nodes.into_iter().map(|it| {
        let KubernetesInventoryNode {
            uid,
            name,
            labels,
            annotations,
            kernel_version: _,
            arch: _,
            container_runtime_version: _,
            kube_proxy_version: _,
            kubelet_version: _,
            operating_system: _,
        } = it;
        Node { uid, name, labels, annotations, seen_hour: 0 }
    });
    let pods = pods.into_iter().map(|it| {
        let KubernetesInventoryPod { uid, name, namespace_uid, node_uid, labels, annotations } = it;
        Pod { uid, name, namespace_uid, node_uid, labels, annotations }
    });
    let containers = containers.into_iter().map(|it| {
        let KubernetesInventoryContainer { id, name, image_tag, image_digest, pod_uid } = it;
        container(id, name, pod_uid, image_tag, image_digest)
    });
    let document = Document {
        nodes: nodes.collect(),
        pods: pods.collect(),
        containers: containers.collect(),
        ..Document::default()
    };
    app.report_kubernetes(caller, &cluster_name, document, namespaces.collect()).await?;
    Ok(())
}

async fn post_ecs_inventory(
    app: &App,
    mut request: Request,
    _: PostEcsInventory,
) -> Result<(), Failure> {
    let caller = &take_caller(&mut request)?;
    let EcsInventory { cluster_arn, timestamp: _, tasks, containers, services } =
        report(app, request).await?;
    let services = services.unwrap_or_default().into_iter().map(|it| {
        let EcsInventoryService { arn, tags } = it;
        Service { arn, tags: tags.unwrap_or_default() }
    });
    let tasks = tasks.unwrap_or_default().into_iter().map(|it| {
        let EcsInventoryTask { arn, service_arn, task_definition_arn, tags } = it;
        Task { arn, service_arn, task_definition_arn, tags: tags.unwrap_or_default() }
    });
    let containers = containers.into_iter().map(|it| {
        let EcsInventoryContainer { arn, task_arn, image_tag, image_digest } = it;
        container(arn, String::new(), task_arn, image_tag, image_digest)
    });
    let document = Document {
        services: services.collect(),
        tasks: tasks.collect(),
        containers: containers.collect(),
        ..Document::default()
    };
    app.report_ecs(caller, &cluster_arn, document).await?;
    Ok(())
}

fn runtime(word: &str) -> Result<Runtime, Failure> {
    let found = Runtime::ALL.into_iter().find(|runtime| runtime.as_str() == word);
    let text = "query parameter inventory_type must be ecs or kubernetes";
    found.ok_or_else(|| Failure::Malformed(text.to_owned()))
}

async fn get_image_inventory(
    app: &App,
    caller: &Identity,
    GetImageInventory { query }: GetImageInventory,
) -> Result<Serialized<InventoryItems>, Failure> {
    let InventoriesQuery { inventory_type, image_digest, context } = query;
    let wanted = inventory_type.as_deref().map(runtime).transpose()?;
    let permission = Permission::ListRuntimeInventories;
    let is_wanted =
        |it: &kedge_model::inventory::Inventory| wanted.is_none_or(|runtime| it.runtime == runtime);
    let contexts = app.contexts(caller, permission, is_wanted).await?;
    let items = move || items(&contexts, context.as_deref(), image_digest.as_deref());
    large(move || Ok(InventoryItems { items: items() })).await
}

fn items(
    contexts: &[Context],
    context_name: Option<&str>,
    image_digest: Option<&str>,
) -> Vec<InventoryItem> {
    let mut items = Vec::new();
    for context in contexts {
        let name = context.name();
        if context_name.is_some_and(|wanted| wanted != name) {
            continue;
        }
        let images: BTreeMap<(&str, &str), ()> = context
            .document
            .containers
            .iter()
            .map(|it| ((it.image_tag.as_str(), it.image_digest.as_str()), ()))
            .collect();
        let last_seen = context.inventory.last_seen;
        for (tag, digest) in images.into_keys() {
            if image_digest.is_none_or(|wanted| wanted == digest) {
                items.push(InventoryItem {
                    inventory_type: context.inventory.runtime.as_str().to_owned(),
                    context: name.clone(),
                    image_tag: tag.to_owned(),
                    image_digest: digest.to_owned(),
                    created_at: context.inventory.first_seen,
                    last_updated: last_seen,
                    last_seen,
                });
            }
        }
    }
    items
}

async fn delete_inventory(
    app: &App,
    caller: &Identity,
    DeleteInventory { query }: DeleteInventory,
) -> Result<(), Failure> {
    let DeleteInventoryQuery { inventory_type, context, image_digest } = query;
    let runtime = runtime(&inventory_type)?;
    let image = image_digest.as_deref();
    app.delete_context(caller, runtime, &context, image).await?;
    Ok(())
}

async fn delete_kubernetes_namespaces(
    app: &App,
    caller: &Identity,
    DeleteKubernetesNamespaces { query }: DeleteKubernetesNamespaces,
) -> Result<(), Failure> {
    let DeleteNamespacesQuery { cluster_name } = query;
    app.delete_namespaces(caller, cluster_name.as_deref()).await?;
    Ok(())
}

async fn of_runtime(
    app: &App,
    caller: &Identity,
    permission: Permission,
    runtime: Runtime,
) -> Result<Vec<Context>, Failure> {
    let is_wanted = move |it: &kedge_model::inventory::Inventory| it.runtime == runtime;
    Ok(app.contexts(caller, permission, is_wanted).await?)
}

/// One page of everything that `list` finds in the contexts.
fn page<T>(
    contexts: &[Context],
    query: &InventoryPageQuery,
    list: impl Fn(&Context) -> Vec<T>,
) -> Vec<T> {
    let InventoryPageQuery { page, page_size } = *query;
    let size = page_size.unwrap_or(INVENTORY_PAGE_DEFAULT).min(INVENTORY_PAGE_DEFAULT);
    let skip = (page as usize - 1).saturating_mul(size as usize);
    contexts.iter().flat_map(list).skip(skip).take(size as usize).collect()
}

fn namespaces(context: &Context) -> Vec<KubernetesNamespace> {
    let last_seen = context.inventory.last_seen.to_string();
    let found = context.document.namespace.iter().map(|it| KubernetesNamespace {
        uid: it.uid.clone(),
        name: it.name.clone(),
        labels: it.labels.clone(),
        annotations: it.annotations.clone(),
        last_seen: last_seen.clone(),
    });
    found.collect()
}

fn nodes(context: &Context) -> Vec<KubernetesNode> {
    let last_seen = context.inventory.last_seen.to_string();
    let found = context.document.nodes.iter().map(|it| KubernetesNode {
        uid: it.uid.clone(),
        name: it.name.clone(),
        labels: it.labels.clone(),
        annotations: it.annotations.clone(),
        last_seen: last_seen.clone(),
    });
    found.collect()
}

fn pods(context: &Context) -> Vec<KubernetesPod> {
    let last_seen = context.inventory.last_seen.to_string();
    let found = context.document.pods.iter().map(|it| KubernetesPod {
        id: it.uid.clone(),
        name: it.name.clone(),
        account_name: context.inventory.account.0.clone(),
        labels: it.labels.clone(),
        annotations: it.annotations.clone(),
        node_id: it.node_uid.clone(),
        namespace_id: it.namespace_uid.clone(),
        last_seen: last_seen.clone(),
    });
    found.collect()
}

/// The one of these ids, or 404.
fn one<T>(
    contexts: &[Context],
    list: impl Fn(&Context) -> Vec<T>,
    is_it: impl Fn(&T) -> bool,
) -> Result<T, Failure> {
    let missing = || {
        let text = "no inventory item with this ID was found";
        Failure::App(AppError::not_found("inventory_not_found", text))
    };
    contexts.iter().flat_map(list).find(|it| is_it(it)).ok_or_else(missing)
}

async fn get_kubernetes_namespaces(
    app: &App,
    caller: &Identity,
    GetKubernetesNamespaces { query }: GetKubernetesNamespaces,
) -> Result<Serialized<KubernetesNamespaces>, Failure> {
    let permission = Permission::GetKubernetesNamespaces;
    let contexts = of_runtime(app, caller, permission, Runtime::Kubernetes).await?;
    large(move || Ok(KubernetesNamespaces { namespaces: page(&contexts, &query, namespaces) }))
        .await
}

async fn get_kubernetes_namespace(
    app: &App,
    caller: &Identity,
    GetKubernetesNamespace { namespace_id: id }: GetKubernetesNamespace,
) -> Result<KubernetesNamespace, Failure> {
    let permission = Permission::GetKubernetesNamespaces;
    let contexts = of_runtime(app, caller, permission, Runtime::Kubernetes).await?;
    one(&contexts, namespaces, |it| it.uid == id)
}

async fn get_kubernetes_nodes(
    app: &App,
    caller: &Identity,
    GetKubernetesNodes { query }: GetKubernetesNodes,
) -> Result<Serialized<KubernetesNodes>, Failure> {
    let permission = Permission::GetKubernetesNodes;
    let contexts = of_runtime(app, caller, permission, Runtime::Kubernetes).await?;
    large(move || {
        let nodes = page(&contexts, &query, nodes);
        Ok(KubernetesNodes { namespaces: nodes.clone(), nodes })
    })
    .await
}

async fn get_kubernetes_node(
    app: &App,
    caller: &Identity,
    GetKubernetesNode { node_id: id }: GetKubernetesNode,
) -> Result<KubernetesNode, Failure> {
    let permission = Permission::GetKubernetesNodes;
    let contexts = of_runtime(app, caller, permission, Runtime::Kubernetes).await?;
    one(&contexts, nodes, |it| it.uid == id)
}

async fn get_kubernetes_pods(
    app: &App,
    caller: &Identity,
    GetKubernetesPods { query }: GetKubernetesPods,
) -> Result<Serialized<KubernetesPods>, Failure> {
    let permission = Permission::GetKubernetesPods;
    let contexts = of_runtime(app, caller, permission, Runtime::Kubernetes).await?;
    large(move || {
        let pods = page(&contexts, &query, pods);
        Ok(KubernetesPods { namespaces: pods.clone(), pods })
    })
    .await
}

async fn get_kubernetes_pod(
    app: &App,
    caller: &Identity,
    GetKubernetesPod { pod_id: id }: GetKubernetesPod,
) -> Result<KubernetesPod, Failure> {
    let permission = Permission::GetKubernetesPods;
    let contexts = of_runtime(app, caller, permission, Runtime::Kubernetes).await?;
    one(&contexts, pods, |it| it.id == id)
}

async fn get_kubernetes_containers(
    app: &App,
    caller: &Identity,
    GetKubernetesContainers { query }: GetKubernetesContainers,
) -> Result<Serialized<KubernetesContainers>, Failure> {
    let permission = Permission::GetKubernetesContainers;
    let contexts = of_runtime(app, caller, permission, Runtime::Kubernetes).await?;
    large(move || {
        let containers = page(&contexts, &query, |context| {
            let found = context.document.containers.iter().map(|it| KubernetesContainer {
                id: it.id.clone(),
                name: it.name.clone(),
                pod_id: it.of.clone(),
                account_name: context.inventory.account.0.clone(),
                context: context.name(),
                image_tag: it.image_tag.clone(),
                image_digest: it.image_digest.clone(),
            });
            found.collect()
        });
        Ok(KubernetesContainers { containers })
    })
    .await
}

async fn get_ecs_containers(
    app: &App,
    caller: &Identity,
    GetEcsContainers { query }: GetEcsContainers,
) -> Result<Serialized<EcsContainers>, Failure> {
    let permission = Permission::GetEcsContainers;
    let contexts = of_runtime(app, caller, permission, Runtime::Ecs).await?;
    large(move || {
        let containers = page(&contexts, &query, |context| {
            let found = context.document.containers.iter().map(|it| EcsContainer {
                arn: it.id.clone(),
                task_arn: it.of.clone(),
                account_name: context.inventory.account.0.clone(),
                context: context.name(),
                image_tag: it.image_tag.clone(),
                image_digest: it.image_digest.clone(),
            });
            found.collect()
        });
        Ok(EcsContainers { containers })
    })
    .await
}

async fn get_ecs_services(
    app: &App,
    caller: &Identity,
    GetEcsServices { query }: GetEcsServices,
) -> Result<Serialized<EcsServices>, Failure> {
    let permission = Permission::GetEcsServices;
    let contexts = of_runtime(app, caller, permission, Runtime::Ecs).await?;
    large(move || {
        let services = page(&contexts, &query, |context| {
            let found = context.document.services.iter().map(|it| EcsService {
                arn: it.arn.clone(),
                cluster_arn: context.inventory.cluster.clone(),
                tags: it.tags.clone(),
                account_name: context.inventory.account.0.clone(),
            });
            found.collect()
        });
        Ok(EcsServices { services })
    })
    .await
}

async fn get_ecs_tasks(
    app: &App,
    caller: &Identity,
    GetEcsTasks { query }: GetEcsTasks,
) -> Result<Serialized<EcsTasks>, Failure> {
    let contexts = of_runtime(app, caller, Permission::GetEcsTasks, Runtime::Ecs).await?;
    large(move || {
        let tasks = page(&contexts, &query, |context| {
            let found = context.document.tasks.iter().map(|it| EcsTask {
                arn: it.arn.clone(),
                cluster_arn: context.inventory.cluster.clone(),
                service_arn: it.service_arn.clone(),
                task_definition_arn: it.task_definition_arn.clone(),
                tags: it.tags.clone(),
                account_name: context.inventory.account.0.clone(),
            });
            found.collect()
        });
        Ok(EcsTasks { tasks })
    })
    .await
}
