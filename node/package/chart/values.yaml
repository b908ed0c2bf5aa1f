# `kedgectl install kubernetes --set NAME=VALUE` takes the same names, except the lists and maps below.

# Nodes: 1, 3 or 5. They form one cluster by themselves.
replicas: 3
# Repository to which you pushed the image; the tag is the chart's version. The default is the name in
# the image archive, and works only where that archive is loaded.
image: localhost/kedge
# Secret with the keys cluster-secret and admin-password. You make it, so that no release holds it.
secret: kedge
# Secret of type kubernetes.io/tls for the REST API. Empty: plain HTTP inside of the cluster.
tlsSecret: ""
# Disk of each node. Empty class: the cluster's default.
storage: 20Gi
storageClass: ""
# What each node asks for, and how much memory it may use.
cpu: 500m
memory: 2Gi
# Mirror of the vulnerability feeds. Empty: each from its source.
feedsMirror: ""
# Needs the Prometheus operator.
monitor: false

# For Helm alone.
nodeSelector: {}
tolerations: []
annotations: {}
