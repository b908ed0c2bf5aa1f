//! What runs in Kubernetes and ECS.

use crate::Context;
use crate::error::AppError;
use crate::handler::{Handlers, Request, Serialized, check_length, large, parse_json};
use crate::identity::Identity;
use crate::limits::{INVENTORY_PAGE_DEFAULT, INVENTORY_UPLOAD_BYTES_MAX};
use crate::runtime::inventory;
use crate::runtime::inventory::{
    Container, ContextReport, Document, Namespace, Node, Pod, Runtime, Service, Task,
};
use crate::upload::document;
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
    cx: &Context,
    mut request: Request,
) -> Result<T, AppError> {
    let name = "inventory reports";
    check_length(&request.headers, INVENTORY_UPLOAD_BYTES_MAX as usize, name)?;
    let mut upload = document::receive_inventory(cx);
    request.receive_body(&mut upload).await?;
    upload.parse(parse_json).await?
}

fn container(id: String, name: String, of: String, tag: String, digest: String) -> Container {
    Container { id, name, of, image_tag: tag, image_digest: digest }
}

async fn post_kubernetes_inventory(
    cx: &Context,
    mut request: Request,
    _: PostKubernetesInventory,
) -> Result<(), AppError> {
    let caller = &request.take_caller()?;
    let KubernetesInventory { cluster_name, timestamp: _, namespaces, nodes, pods, containers } =
        report(cx, request).await?;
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
    inventory::report_kubernetes(cx, caller, &cluster_name, document, namespaces.collect()).await?;
    Ok(())
}

async fn post_ecs_inventory(
    cx: &Context,
    mut request: Request,
    _: PostEcsInventory,
) -> Result<(), AppError> {
    let caller = &request.take_caller()?;
    let EcsInventory { cluster_arn, timestamp: _, tasks, containers, services } =
        report(cx, request).await?;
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
    inventory::report_ecs(cx, caller, &cluster_arn, document).await?;
    Ok(())
}

fn runtime(word: &str) -> Result<Runtime, AppError> {
    let found = Runtime::ALL.into_iter().find(|runtime| runtime.as_str() == word);
    let text = "query parameter inventory_type must be ecs or kubernetes";
    found.ok_or_else(|| AppError::Malformed(text.to_owned()))
}

async fn get_image_inventory(
    cx: &Context,
    caller: &Identity,
    GetImageInventory { query }: GetImageInventory,
) -> Result<Serialized<InventoryItems>, AppError> {
    let InventoriesQuery { inventory_type, image_digest, context } = query;
    let wanted = inventory_type.as_deref().map(runtime).transpose()?;
    let permission = Permission::ListRuntimeInventories;
    let is_wanted =
        |it: &kedge_model::inventory::Inventory| wanted.is_none_or(|runtime| it.runtime == runtime);
    let contexts = inventory::contexts(cx, caller, permission, is_wanted).await?;
    let items = move || items(&contexts, context.as_deref(), image_digest.as_deref());
    large(move || Ok(InventoryItems { items: items() })).await
}

fn items(
    contexts: &[ContextReport],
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
    cx: &Context,
    caller: &Identity,
    DeleteInventory { query }: DeleteInventory,
) -> Result<(), AppError> {
    let DeleteInventoryQuery { inventory_type, context, image_digest } = query;
    let runtime = runtime(&inventory_type)?;
    let image = image_digest.as_deref();
    inventory::delete_context(cx, caller, runtime, &context, image).await?;
    Ok(())
}

async fn delete_kubernetes_namespaces(
    cx: &Context,
    caller: &Identity,
    DeleteKubernetesNamespaces { query }: DeleteKubernetesNamespaces,
) -> Result<(), AppError> {
    let DeleteNamespacesQuery { cluster_name } = query;
    inventory::delete_namespaces(cx, caller, cluster_name.as_deref()).await?;
    Ok(())
}

async fn of_runtime(
    cx: &Context,
    caller: &Identity,
    permission: Permission,
    runtime: Runtime,
) -> Result<Vec<ContextReport>, AppError> {
    let is_wanted = move |it: &kedge_model::inventory::Inventory| it.runtime == runtime;
    inventory::contexts(cx, caller, permission, is_wanted).await
}

/// One page of everything that `list` finds in the contexts.
fn page<T>(
    contexts: &[ContextReport],
    query: &InventoryPageQuery,
    list: impl Fn(&ContextReport) -> Vec<T>,
) -> Vec<T> {
    let InventoryPageQuery { page, page_size } = *query;
    let size = page_size.unwrap_or(INVENTORY_PAGE_DEFAULT).min(INVENTORY_PAGE_DEFAULT);
    let skip = (page as usize - 1).saturating_mul(size as usize);
    contexts.iter().flat_map(list).skip(skip).take(size as usize).collect()
}

fn namespaces(context: &ContextReport) -> Vec<KubernetesNamespace> {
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

fn nodes(context: &ContextReport) -> Vec<KubernetesNode> {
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

fn pods(context: &ContextReport) -> Vec<KubernetesPod> {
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
    contexts: &[ContextReport],
    list: impl Fn(&ContextReport) -> Vec<T>,
    is_it: impl Fn(&T) -> bool,
) -> Result<T, AppError> {
    let missing = || {
        let text = "no inventory item with this ID was found";
        AppError::not_found("inventory_not_found", text)
    };
    contexts.iter().flat_map(list).find(|it| is_it(it)).ok_or_else(missing)
}

async fn get_kubernetes_namespaces(
    cx: &Context,
    caller: &Identity,
    GetKubernetesNamespaces { query }: GetKubernetesNamespaces,
) -> Result<Serialized<KubernetesNamespaces>, AppError> {
    let permission = Permission::GetKubernetesNamespaces;
    let contexts = of_runtime(cx, caller, permission, Runtime::Kubernetes).await?;
    large(move || Ok(KubernetesNamespaces { namespaces: page(&contexts, &query, namespaces) }))
        .await
}

async fn get_kubernetes_namespace(
    cx: &Context,
    caller: &Identity,
    GetKubernetesNamespace { namespace_id: id }: GetKubernetesNamespace,
) -> Result<KubernetesNamespace, AppError> {
    let permission = Permission::GetKubernetesNamespaces;
    let contexts = of_runtime(cx, caller, permission, Runtime::Kubernetes).await?;
    one(&contexts, namespaces, |it| it.uid == id)
}

async fn get_kubernetes_nodes(
    cx: &Context,
    caller: &Identity,
    GetKubernetesNodes { query }: GetKubernetesNodes,
) -> Result<Serialized<KubernetesNodes>, AppError> {
    let permission = Permission::GetKubernetesNodes;
    let contexts = of_runtime(cx, caller, permission, Runtime::Kubernetes).await?;
    large(move || {
        let nodes = page(&contexts, &query, nodes);
        Ok(KubernetesNodes { namespaces: nodes.clone(), nodes })
    })
    .await
}

async fn get_kubernetes_node(
    cx: &Context,
    caller: &Identity,
    GetKubernetesNode { node_id: id }: GetKubernetesNode,
) -> Result<KubernetesNode, AppError> {
    let permission = Permission::GetKubernetesNodes;
    let contexts = of_runtime(cx, caller, permission, Runtime::Kubernetes).await?;
    one(&contexts, nodes, |it| it.uid == id)
}

async fn get_kubernetes_pods(
    cx: &Context,
    caller: &Identity,
    GetKubernetesPods { query }: GetKubernetesPods,
) -> Result<Serialized<KubernetesPods>, AppError> {
    let permission = Permission::GetKubernetesPods;
    let contexts = of_runtime(cx, caller, permission, Runtime::Kubernetes).await?;
    large(move || {
        let pods = page(&contexts, &query, pods);
        Ok(KubernetesPods { namespaces: pods.clone(), pods })
    })
    .await
}

async fn get_kubernetes_pod(
    cx: &Context,
    caller: &Identity,
    GetKubernetesPod { pod_id: id }: GetKubernetesPod,
) -> Result<KubernetesPod, AppError> {
    let permission = Permission::GetKubernetesPods;
    let contexts = of_runtime(cx, caller, permission, Runtime::Kubernetes).await?;
    one(&contexts, pods, |it| it.id == id)
}

async fn get_kubernetes_containers(
    cx: &Context,
    caller: &Identity,
    GetKubernetesContainers { query }: GetKubernetesContainers,
) -> Result<Serialized<KubernetesContainers>, AppError> {
    let permission = Permission::GetKubernetesContainers;
    let contexts = of_runtime(cx, caller, permission, Runtime::Kubernetes).await?;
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
    cx: &Context,
    caller: &Identity,
    GetEcsContainers { query }: GetEcsContainers,
) -> Result<Serialized<EcsContainers>, AppError> {
    let permission = Permission::GetEcsContainers;
    let contexts = of_runtime(cx, caller, permission, Runtime::Ecs).await?;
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
    cx: &Context,
    caller: &Identity,
    GetEcsServices { query }: GetEcsServices,
) -> Result<Serialized<EcsServices>, AppError> {
    let permission = Permission::GetEcsServices;
    let contexts = of_runtime(cx, caller, permission, Runtime::Ecs).await?;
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
    cx: &Context,
    caller: &Identity,
    GetEcsTasks { query }: GetEcsTasks,
) -> Result<Serialized<EcsTasks>, AppError> {
    let contexts = of_runtime(cx, caller, Permission::GetEcsTasks, Runtime::Ecs).await?;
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
