{{- define "kedge.agent" }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ .name }}
  namespace: {{ .namespace }}
---
# All that it reads, and it writes nothing.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ .name }}
rules:
  - apiGroups: [""]
    resources: [namespaces, nodes, pods]
    verbs: [list, watch]
  # Pod templates keep an image in use while no pod runs it.
  - apiGroups: [""]
    resources: [podtemplates, replicationcontrollers]
    verbs: [list, watch]
  - apiGroups: [apps]
    resources: [daemonsets, deployments, replicasets, statefulsets]
    verbs: [list, watch]
  - apiGroups: [batch]
    resources: [cronjobs, jobs]
    verbs: [list, watch]
  # Routes show which workloads are exposed.
  - apiGroups: [""]
    resources: [services]
    verbs: [list, watch]
  - apiGroups: [networking.k8s.io]
    resources: [ingresses]
    verbs: [list, watch]
  - apiGroups: [gateway.networking.k8s.io]
    resources: [gateways, grpcroutes, httproutes, tcproutes, tlsroutes, udproutes]
    verbs: [list, watch]
  - apiGroups: [route.openshift.io]
    resources: [routes]
    verbs: [list, watch]
  - apiGroups: [eks.amazonaws.com, elbv2.k8s.aws]
    resources: [targetgroupbindings]
    verbs: [list, watch]
  - apiGroups: [aga.k8s.aws]
    resources: [globalaccelerators]
    verbs: [list, watch]
  - apiGroups: [traefik.io]
    resources: [ingressroutes, ingressroutetcps, ingressrouteudps, middlewares, traefikservices]
    verbs: [list, watch]
  - apiGroups: [networking.istio.io]
    resources: [virtualservices]
    verbs: [list, watch]
{{- if .certificate }}
  # The key of an admission webhook is in an annotation of its configuration.
  - apiGroups: [admissionregistration.k8s.io]
    resources: [validatingwebhookconfigurations]
    verbs: [list]
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ .name }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ .name }}}
subjects:
  - {kind: ServiceAccount, name: {{ .name }}, namespace: {{ .namespace }}}
{{- if .key }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ .secret }}
  namespace: {{ .namespace }}
stringData:
  api-key: {{ .key }}
{{- if .authority }}
  ca.crt: {{ .authority }}
{{- end }}
{{- end }}
{{- if .tls_key }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ .certificate }}
  namespace: {{ .namespace }}
type: kubernetes.io/tls
stringData:
  ca.crt: {{ .tls_authority }}
  tls.crt: {{ .tls_certificate }}
  tls.key: {{ .tls_key }}
{{- end }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ .name }}
  namespace: {{ .namespace }}
  labels: {app.kubernetes.io/name: {{ .name }}}
spec:
  replicas: {{ .replicas }}
  selector:
    matchLabels: {app.kubernetes.io/name: {{ .name }}}
  template:
    metadata:
      labels: {app.kubernetes.io/name: {{ .name }}}
    spec:
      serviceAccountName: {{ .name }}
{{- if .pull_secrets }}
      imagePullSecrets: {{ .pull_secrets }}
{{- end }}
      securityContext:
        runAsNonRoot: true
{{- if not .openshift }}
        runAsUser: {{ .user_id }}
        runAsGroup: {{ .user_id }}
        fsGroup: {{ .user_id }}
{{- end }}
        seccompProfile: {type: RuntimeDefault}
{{- if .certificate }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/name: {{ .name }}}
{{- end }}
      containers:
        - name: agent
          image: {{ .image }}
          command: [/usr/bin/kedgectl]
          args: {{ .arguments }}
          env:
            - {name: KEDGE_URL, value: {{ .url }}}
{{- if .secret }}
            - name: KEDGE_API_KEY
              valueFrom: {secretKeyRef: {name: {{ .secret }}, key: api-key}}
{{- else }}
            - {name: KEDGE_ID_TOKEN_FILE, value: /login/token}
{{- end }}
{{- if .authority_volume }}
            - {name: KEDGE_CACERT, value: /kedge/ca.crt}
{{- end }}
          resources: {{ .resources }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
{{- if .certificate }}
          ports:
            - {name: admission, containerPort: 8443}
          readinessProbe:
            httpGet: {path: /health, port: admission, scheme: HTTPS}
{{- end }}
          volumeMounts:
            - {name: kedge, mountPath: /kedge, readOnly: true}
{{- if not .secret }}
            - {name: login, mountPath: /login, readOnly: true}
{{- end }}
{{- if .certificate }}
            - {name: certificate, mountPath: /certificate, readOnly: true}
{{- end }}
      volumes:
        - name: kedge
{{- if .authority_volume }}
          {{ .authority_volume }}
{{- else }}
{{- if .secret }}
          secret: {secretName: {{ .secret }}}
{{- else }}
          emptyDir: {}
{{- end }}
{{- end }}
{{- if not .secret }}
        - name: login
          projected:
            sources:
              - serviceAccountToken: {path: token, audience: {{ .url }}}
{{- end }}
{{- if .certificate }}
        - name: certificate
          secret: {secretName: {{ .certificate }}}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ .name }}
  namespace: {{ .namespace }}
spec:
  selector: {app.kubernetes.io/name: {{ .name }}}
  ports:
    - {name: admission, port: 443, targetPort: admission}
---
# While no agent runs, the webhook fails.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .name }}
  namespace: {{ .namespace }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: {{ .name }}}
{{- end }}
{{- end }}
