# `kedgectl install kubernetes --set NAME=VALUE` accepts the same names, except for lists and maps.

# Number of nodes: 1, 3 or 5. With 0, all nodes stop and keep their membership.
replicas: 3
# Give the nodes no access to the Kubernetes API. You must then remove nodes before you scale down.
manualScaling: false
# Pods that start wait without opening their data, so that you can restore or recover it.
maintenance: false
# The image that you pushed. Without a tag or digest, the tag is the chart's version. The default is the
# name in the image archive, and works only where that archive is loaded.
image: localhost/kedge
# For example, [{name: registry-login}].
imagePullSecrets: []
# Existing Secret with the keys cluster-secret and admin-password.
secret: kedge

# Node settings, with the structure of kedge.toml. For example, {log: {format: json}}.
config: {}
# URL in links. Empty: the URL of the Ingress, or else of the Service.
baseUrl: ""
# Mirror of the vulnerability feeds. Empty: download each feed from its upstream.
feedsMirror: ""
# Existing ConfigMap with CA certificates for outbound connections, and the key that holds them.
caConfigMap: ""
caKey: ca.crt
# Additions to the pod's env, envFrom, volumes and volumeMounts.
extraEnv: []
extraEnvFrom: []
extraVolumes: []
extraVolumeMounts: []

# Service account to create. Empty: use the namespace's default service account.
serviceAccount: ""
# Use the service account without creating it.
serviceAccountExists: false
serviceAccountAnnotations: {}
# User and group ID. Do not change userId or openshift after installation.
userId: 10001
# Omit the user and group IDs, so that OpenShift assigns them.
openshift: false

# Secret of type kubernetes.io/tls for the REST API. Empty: plain HTTP.
tlsSecret: ""
# ClusterIP, NodePort or LoadBalancer. Empty: ClusterIP.
serviceType: ""
serviceAnnotations: {}
# Accept a NodePort, LoadBalancer or Ingress without a TLS secret, such as behind a proxy that adds TLS.
allowHttp: false
# Host name of the Ingress. Empty: no Ingress.
ingressHost: ""
ingressClass: ""
ingressTlsSecret: ""
ingressAnnotations: {}
# Create a ServiceMonitor. Requires the Prometheus Operator.
monitor: false

# Volume of each node. Empty class: the cluster's default.
storage: 20Gi
storageClass: ""
# Resource requests of each node. The memory request is also the limit.
cpu: 500m
memory: 2Gi
# Further requests and limits, such as {limits: {cpu: 2}}. They take precedence over cpu and memory.
resources: {}

# Pod metadata and scheduling.
annotations: {}
podLabels: {}
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""
# Empty: spread the pods across hosts if possible.
topologySpreadConstraints: []

# Remote workers. For example, {secret: kedge-worker, replicas: 4}. See docs/reference/helm.md.
workers: {}
# The inventory and admission agent. For example, {cluster: prod, secret: kedge-agent}. See docs/reference/helm.md.
agent: {}
