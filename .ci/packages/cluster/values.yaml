# The values that the guide does not use, and the addresses of the mocks.
feedsMirror: /feeds
imagePullSecrets: [{name: registry-login}]
annotations: {example.com/owner: security}
podLabels: {example.com/audited: "true"}
serviceType: NodePort
allowHttp: true
serviceAnnotations: {example.com/internal: "true"}
ingressAnnotations: {example.com/internal: "true"}
priorityClassName: high
enabled: true
resources: {limits: {cpu: 2}}
nodeSelector: {disk: ssd}
tolerations: [{key: dedicated, operator: Exists}]
affinity:
  podAntiAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app.kubernetes.io/name: kedge}}}
topologySpreadConstraints:
  - {maxSkew: 1, topologyKey: topology.kubernetes.io/zone, whenUnsatisfiable: DoNotSchedule, labelSelector: {}}
extraEnv: [{name: KEDGE_FEEDS_INTERVAL_HOURS, value: "0"}]
extraEnvFrom: [{secretRef: {name: extra}}]
extraVolumes: [{name: extra, secret: {secretName: extra}}]
extraVolumeMounts: [{name: extra, mountPath: /etc/kedge/extra, readOnly: true}]
config:
  app:
    harbor:
      registries:
        - {name: harbor.example.com, sent_as: ["core:8080"], pull_from: "http://core:8080"}
  store: {snapshot_every_entries: 20000000}
  work:
    running: {analyze: false}
    analyzers: {content_search: {patterns: {"to.do": "TODO\\s\"<é>\""}}}
    registries:
      identity_hosts: [aws.example.com]
      addresses:
        aws_ecr: https://aws.example.com
        aws_sts: https://aws.example.com
        aws_metadata: https://aws.example.com
        aws_containers: https://aws.example.com
