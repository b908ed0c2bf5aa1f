# A pod reads these values when it starts, so a change restarts no pod.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}-startup
  namespace: {{ .Release.Namespace }}
  labels: {app.kubernetes.io/name: kedge, app.kubernetes.io/instance: {{ .Release.Name }}}
data:
  seeds: "{{ include "kedge.seeds" . }}"
  maintenance: "{{ if .Values.maintenance }}true{{ else }}false{{ end }}"
{{- if not .Values.manualScaling }}
---
# The leader writes its log index here while a node stalls, so that an isolated node stops admitting images.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}-progress
  namespace: {{ .Release.Namespace }}
  labels: {app.kubernetes.io/name: kedge, app.kubernetes.io/instance: {{ .Release.Name }}}
---
# A stopping node reads the number of replicas, to learn whether it must leave the cluster.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ .Release.Name }}-scale
  namespace: {{ .Release.Namespace }}
rules:
  - apiGroups: [apps]
    resources: [statefulsets/scale]
    resourceNames: [{{ .Release.Name }}]
    verbs: [get]
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [{{ .Release.Name }}-progress]
    verbs: [get, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ .Release.Name }}-scale
  namespace: {{ .Release.Namespace }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ .Release.Name }}-scale}
subjects:
  - kind: ServiceAccount
    name: "{{ if .Values.serviceAccount }}{{ .Values.serviceAccount }}{{ else }}default{{ end }}"
    namespace: {{ .Release.Namespace }}
{{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  namespace: {{ .Release.Namespace }}
  labels: {app.kubernetes.io/name: kedge, app.kubernetes.io/instance: {{ .Release.Name }}}
  {{- if (include "kedge.needsTraefikTransport" .) }}
  annotations:
    traefik.ingress.kubernetes.io/service.serversscheme: https
    traefik.ingress.kubernetes.io/service.serverstransport: {{ .Release.Namespace }}-{{ .Release.Name }}@kubernetescrd
    {{- with .Values.serviceAnnotations }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  {{- else }}
  {{- with .Values.serviceAnnotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- end }}
spec:
  {{- if .Values.serviceType }}
  type: "{{ .Values.serviceType }}"
  {{- end }}
  selector: {app.kubernetes.io/name: kedge, app.kubernetes.io/instance: {{ .Release.Name }}}
  ports:
    - {name: api, port: 8228, targetPort: api{{ if .Values.tlsSecret }}, appProtocol: https{{ end }}}
---
# DNS names for peer discovery, which happens before the nodes are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-peers
  namespace: {{ .Release.Namespace }}
  labels: {app.kubernetes.io/name: kedge, app.kubernetes.io/instance: {{ .Release.Name }}-peers}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: kedge, app.kubernetes.io/instance: {{ .Release.Name }}}
  ports:
    - {name: peers, port: 8229, targetPort: peers}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  namespace: {{ .Release.Namespace }}
  labels: {app.kubernetes.io/name: kedge, app.kubernetes.io/instance: {{ .Release.Name }}}
spec:
  serviceName: {{ .Release.Name }}-peers
  replicas: {{ .Values.replicas }}
  # All start together, since they wait for each other. Upgrades still go one by one.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app.kubernetes.io/name: kedge, app.kubernetes.io/instance: {{ .Release.Name }}}
  template:
    metadata:
      labels:
        app.kubernetes.io/name: kedge
        app.kubernetes.io/instance: {{ .Release.Name }}
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- if .Values.config }}
      annotations:
        # Nodes read their settings only at startup, so a change must replace the pods.
        checksum/config: {{ toJson .Values.config | sha256sum | quote }}
        {{- with .Values.annotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- else }}
      {{- with .Values.annotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- end }}
    spec:
      {{- if .Values.serviceAccount }}
      serviceAccountName: "{{ .Values.serviceAccount }}"
      # The API server copies the name to this deprecated field, where it would survive a rollback.
      serviceAccount: "{{ .Values.serviceAccount }}"
      {{- end }}
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      automountServiceAccountToken: false
      # Service links would add KEDGE_* variables that are not settings.
      enableServiceLinks: false
      # A restart takes seconds. A node that leaves the cluster first hands over its blobs.
      terminationGracePeriodSeconds: 600
      securityContext:
        runAsNonRoot: true
        {{- if not .Values.openshift }}
        runAsUser: {{ include "kedge.userId" . }}
        runAsGroup: {{ include "kedge.userId" . }}
        fsGroup: {{ include "kedge.userId" . }}
        {{- end }}
        # With Always, each restart would change the permissions of every file.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        {{- with .Values.topologySpreadConstraints }}
        {{- toYaml . | nindent 8 }}
        {{- else }}
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/name: kedge, app.kubernetes.io/instance: {{ .Release.Name }}}
        {{- end }}
      {{- if .Values.priorityClassName }}
      priorityClassName: "{{ .Values.priorityClassName }}"
      {{- end }}
      {{- with .Values.affinity }}
      affinity:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: kedge
          image: {{ include "kedge.image" . | quote }}
          args: [up]
          ports:
            - {name: api, containerPort: 8228}
            - {name: peers, containerPort: 8229}
          env:
            - name: KEDGE_NODE_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: KEDGE_LISTEN
              value: "[::]:8228"
            - name: KEDGE_PEER_LISTEN
              value: "[::]:8229"
            - name: KEDGE_PEER_ADVERTISE
              value: "$(KEDGE_NODE_NAME).{{ .Release.Name }}-peers:8229"
            - name: KEDGE_PEER_SEEDS
              valueFrom: {configMapKeyRef: {name: {{ .Release.Name }}-startup, key: seeds}}
            - name: KEDGE_MAINTENANCE
              valueFrom: {configMapKeyRef: {name: {{ .Release.Name }}-startup, key: maintenance}}
            {{- if not .Values.manualScaling }}
            - name: KEDGE_STATEFUL_SET
              value: {{ .Release.Namespace }}/{{ .Release.Name }}
            {{- end }}
            - name: KEDGE_CLUSTER_SECRET_FILE
              value: /etc/kedge/secret/cluster-secret
            - name: KEDGE_ADMIN_PASSWORD
              valueFrom: {secretKeyRef: {name: {{ .Values.secret }}, key: admin-password}}
            - name: KEDGE_BASE_URL
              value: {{ include "kedge.baseUrl" . | quote }}
            {{- if .Values.config }}
            - name: KEDGE_CONFIG
              value: /etc/kedge/config/kedge.toml
            {{- end }}
            {{- if .Values.caConfigMap }}
            - name: KEDGE_CA_BUNDLE
              value: /etc/kedge/ca/ca.crt
            {{- end }}
            {{- if .Values.feedsMirror }}
            - name: KEDGE_FEEDS_MIRROR
              value: "{{ .Values.feedsMirror }}"
            {{- end }}
            {{- if .Values.tlsSecret }}
            - name: KEDGE_TLS_CERTIFICATE
              value: /etc/kedge/tls/tls.crt
            - name: KEDGE_TLS_KEY
              value: /etc/kedge/tls/tls.key
            {{- end }}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          {{- with .Values.extraEnvFrom }}
          envFrom:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          # A restart helps only a process that does not answer at all.
          livenessProbe:
            httpGet: {path: /livez, port: api, scheme: {{ if .Values.tlsSecret }}HTTPS{{ else }}HTTP{{ end }}}
            initialDelaySeconds: 10
            periodSeconds: 10
            failureThreshold: 6
            terminationGracePeriodSeconds: 60
          # Admission needs no quorum, so a node that loses it stays in the Service for an hour, unless it is isolated.
          readinessProbe:
            httpGet: {path: "/readyz{{ if not .Values.manualScaling }}?stale=ok{{ end }}", port: api, scheme: {{ if .Values.tlsSecret }}HTTPS{{ else }}HTTP{{ end }}}
            periodSeconds: 5
            timeoutSeconds: 3
          resources:
            {{- with .Values.resources }}
            {{- include "kedge.resources" (list $.Values.cpu $.Values.memory $.Values.memory .) | nindent 12 }}
            {{- else }}
            requests: {cpu: {{ .Values.cpu }}, memory: {{ .Values.memory }}}
            limits: {memory: {{ .Values.memory }}}
            {{- end }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/kedge}
            - {name: scratch, mountPath: /tmp}
            - {name: secret, mountPath: /etc/kedge/secret, readOnly: true}
            {{- if not .Values.manualScaling }}
            - {name: kube-api, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true}
            {{- end }}
            {{- if .Values.tlsSecret }}
            - {name: tls, mountPath: /etc/kedge/tls, readOnly: true}
            {{- end }}
            {{- if .Values.config }}
            - {name: config, mountPath: /etc/kedge/config, readOnly: true}
            {{- end }}
            {{- if .Values.caConfigMap }}
            - {name: ca, mountPath: /etc/kedge/ca, readOnly: true}
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - name: scratch
          emptyDir: {}
        - name: secret
          secret:
            secretName: {{ .Values.secret }}
            defaultMode: 0440
            items: [{key: cluster-secret, path: cluster-secret}]
        {{- if not .Values.manualScaling }}
        - name: kube-api
          projected:
            sources:
              - serviceAccountToken: {path: token}
              - configMap: {name: kube-root-ca.crt, items: [{key: ca.crt, path: ca.crt}]}
        {{- end }}
        {{- if .Values.tlsSecret }}
        - name: tls
          secret: {secretName: {{ .Values.tlsSecret }}, defaultMode: 0440}
        {{- end }}
        {{- if .Values.config }}
        - name: config
          configMap: {name: {{ .Release.Name }}-config}
        {{- end }}
        {{- if .Values.caConfigMap }}
        - name: ca
          configMap:
            name: "{{ .Values.caConfigMap }}"
            items: [{key: "{{ if .Values.caKey }}{{ .Values.caKey }}{{ else }}ca.crt{{ end }}", path: ca.crt}]
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- if .Values.storageClass }}
        storageClassName: {{ .Values.storageClass }}
        {{- end }}
        resources: {requests: {storage: {{ .Values.storage }}}}
---
# Maintenance of machines takes one node at a time, so that the others keep a majority.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .Release.Name }}
  namespace: {{ .Release.Namespace }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: kedge, app.kubernetes.io/instance: {{ .Release.Name }}}
---
# The API port is open to all clients, and the peer port only to the nodes.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ .Release.Name }}
  namespace: {{ .Release.Namespace }}
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: kedge, app.kubernetes.io/instance: {{ .Release.Name }}}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: api}]
    - ports: [{port: peers}]
      from:
        - podSelector:
            matchLabels: {app.kubernetes.io/name: kedge, app.kubernetes.io/instance: {{ .Release.Name }}}
{{- if .Values.config }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}-config
  namespace: {{ .Release.Namespace }}
  labels: {app.kubernetes.io/name: kedge, app.kubernetes.io/instance: {{ .Release.Name }}}
data:
  kedge.toml: |
    {{- include "kedge.toml" (list "" .Values.config) | trim | nindent 4 }}
{{- end }}
{{- if .Values.serviceAccount }}
{{- if not .Values.serviceAccountExists }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: "{{ .Values.serviceAccount }}"
  namespace: {{ .Release.Namespace }}
  labels: {app.kubernetes.io/name: kedge, app.kubernetes.io/instance: {{ .Release.Name }}}
  {{- with .Values.serviceAccountAnnotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end }}
{{- end }}
{{- if .Values.ingressHost }}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: {{ .Release.Name }}
  namespace: {{ .Release.Namespace }}
  labels: {app.kubernetes.io/name: kedge, app.kubernetes.io/instance: {{ .Release.Name }}}
  {{- if .Values.tlsSecret }}
  annotations:
    {{- with .Values.ingressAnnotations }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
    {{- if not (include "kedge.hasBackendProtocol" .) }}
    nginx.ingress.kubernetes.io/backend-protocol: HTTPS
    alb.ingress.kubernetes.io/backend-protocol: HTTPS
    haproxy.org/server-ssl: "true"
    {{- end }}
  {{- else }}
  {{- with .Values.ingressAnnotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- end }}
spec:
  {{- if .Values.ingressClass }}
  ingressClassName: "{{ .Values.ingressClass }}"
  {{- end }}
  {{- if .Values.ingressTlsSecret }}
  tls:
    - {hosts: ["{{ .Values.ingressHost }}"], secretName: "{{ .Values.ingressTlsSecret }}"}
  {{- end }}
  rules:
    - host: "{{ .Values.ingressHost }}"
      http:
        paths:
          - path: /
            pathType: Prefix
            backend:
              service: {name: {{ .Release.Name }}, port: {name: api}}
{{- end }}
{{- if .Values.monitor }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ .Release.Name }}
  namespace: {{ .Release.Namespace }}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: kedge, app.kubernetes.io/instance: {{ .Release.Name }}}
  endpoints:
    - port: api
      path: /metrics
      scheme: {{ if .Values.tlsSecret }}https{{ else }}http{{ end }}
      {{- if .Values.tlsSecret }}
      # Pods are scraped by IP address, which is not in the certificate. No credentials are sent.
      tlsConfig: {insecureSkipVerify: true}
      {{- end }}
{{- end }}
