apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  namespace: {{ .Release.Namespace }}
  labels: {app.kubernetes.io/name: kedge, app.kubernetes.io/instance: {{ .Release.Name }}}
spec:
  selector: {app.kubernetes.io/name: kedge, app.kubernetes.io/instance: {{ .Release.Name }}}
  ports:
    - {name: api, port: 8228, targetPort: api}
---
# Names for the nodes, also before they are ready: they find each other by them.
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
      labels: {app.kubernetes.io/name: kedge, app.kubernetes.io/instance: {{ .Release.Name }}}
      {{- with .Values.annotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      automountServiceAccountToken: false
      # Variables that Kubernetes would make from services are no settings.
      enableServiceLinks: false
      terminationGracePeriodSeconds: 60
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/name: kedge, app.kubernetes.io/instance: {{ .Release.Name }}}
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
          image: "{{ .Values.image }}:{{ .Chart.AppVersion }}"
          args: [up]
          ports:
            - {name: api, containerPort: 8228}
            - {name: peers, containerPort: 8229}
          env:
            - name: KEDGE_NODE_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: KEDGE_PEER_LISTEN
              value: "0.0.0.0:8229"
            - name: KEDGE_PEER_ADVERTISE
              value: "$(KEDGE_NODE_NAME).{{ .Release.Name }}-peers:8229"
            - name: KEDGE_PEER_SEEDS
              value: "{{ include "kedge.seeds" . }}"
            - name: KEDGE_CLUSTER_SECRET_FILE
              value: /etc/kedge/secret/cluster-secret
            - name: KEDGE_ADMIN_PASSWORD
              valueFrom: {secretKeyRef: {name: {{ .Values.secret }}, key: admin-password}}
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
          # A restart helps only a process that does not answer at all.
          livenessProbe:
            httpGet: {path: /livez, port: api, scheme: {{ if .Values.tlsSecret }}HTTPS{{ else }}HTTP{{ end }}}
            initialDelaySeconds: 10
            periodSeconds: 10
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: api, scheme: {{ if .Values.tlsSecret }}HTTPS{{ else }}HTTP{{ end }}}
            periodSeconds: 5
            timeoutSeconds: 3
          resources:
            requests: {cpu: {{ .Values.cpu }}, memory: {{ .Values.memory }}}
            limits: {memory: {{ .Values.memory }}}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/kedge}
            - {name: scratch, mountPath: /tmp}
            - {name: secret, mountPath: /etc/kedge/secret, readOnly: true}
            {{- if .Values.tlsSecret }}
            - {name: tls, mountPath: /etc/kedge/tls, readOnly: true}
            {{- end }}
      volumes:
        - name: scratch
          emptyDir: {}
        - name: secret
          secret:
            secretName: {{ .Values.secret }}
            defaultMode: 0440
            items: [{key: cluster-secret, path: cluster-secret}]
        {{- if .Values.tlsSecret }}
        - name: tls
          secret: {secretName: {{ .Values.tlsSecret }}, defaultMode: 0440}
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
# Everybody may call the API; only nodes talk to nodes.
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
      # Pods are asked by their addresses, which no certificate names. No login is sent.
      tlsConfig: {insecureSkipVerify: true}
      {{- end }}
{{- end }}
