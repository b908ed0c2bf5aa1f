{{- with .Values.workers }}
{{- $url := .url | default (include "kedge.serviceUrl" $) }}
{{- $memory := .memory | default "2Gi" }}
{{- if and (hasPrefix "http:" $url) (not .allowHttp) }}
{{- fail "workers would receive registry credentials over plain HTTP; set tlsSecret, an HTTPS workers.url, or workers.allowHttp" }}
{{- end }}
# The labels differ from the nodes', which keeps workers out of the Services and the peer port.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $.Release.Name }}-worker
  namespace: {{ $.Release.Namespace }}
  labels: {app.kubernetes.io/name: kedge-worker, app.kubernetes.io/instance: {{ $.Release.Name }}}
spec:
  {{- if hasKey . "replicas" }}
  replicas: {{ .replicas }}
  {{- end }}
  selector:
    matchLabels: {app.kubernetes.io/name: kedge-worker, app.kubernetes.io/instance: {{ $.Release.Name }}}
  template:
    metadata:
      labels: {app.kubernetes.io/name: kedge-worker, app.kubernetes.io/instance: {{ $.Release.Name }}}
      annotations:
        checksum/config: {{ toJson .config | sha256sum | quote }}
    spec:
      {{- with $.Values.imagePullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with pick . "nodeSelector" "tolerations" }}
      {{- toYaml . | nindent 6 }}
      {{- end }}
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        {{- if not $.Values.openshift }}
        runAsUser: {{ include "kedge.userId" $ }}
        runAsGroup: {{ include "kedge.userId" $ }}
        {{- end }}
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: worker
          image: {{ include "kedge.image" $ | quote }}
          args:
            - worker
            - {{ print "--url=" $url | quote }}
            - --config=/etc/kedge/config/kedge.toml
            - "--health-listen=[::]:8228"
            {{- if .allowHttp }}
            - --allow-http
            {{- end }}
          ports:
            - {name: health, containerPort: 8228}
          env:
            - name: KEDGE_WORKER_KEY
              valueFrom:
                secretKeyRef:
                  name: {{ required "workers.secret must name a Secret with the key worker-key" .secret | quote }}
                  key: worker-key
            {{- if $.Values.caConfigMap }}
            - name: KEDGE_CA_BUNDLE
              value: /etc/kedge/ca/ca.crt
            {{- end }}
            {{- with .extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          livenessProbe:
            httpGet: {path: /livez, port: health}
            timeoutSeconds: 3
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: health}
            timeoutSeconds: 3
          resources: {{ include "kedge.resources" (list (.cpu | default 1) $memory $memory .resources) }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: cache, mountPath: /var/lib/kedge}
            - {name: scratch, mountPath: /tmp}
            - {name: config, mountPath: /etc/kedge/config, readOnly: true}
            {{- if $.Values.caConfigMap }}
            - {name: ca, mountPath: /etc/kedge/ca, readOnly: true}
            {{- end }}
      volumes:
        - {name: cache, emptyDir: {}}
        - {name: scratch, emptyDir: {}}
        - name: config
          configMap: {name: {{ $.Release.Name }}-worker-config}
        {{- if $.Values.caConfigMap }}
        - name: ca
          configMap:
            name: {{ quote $.Values.caConfigMap }}
            items: [{key: {{ $.Values.caKey | default "ca.crt" | quote }}, path: ca.crt}]
        {{- end }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $.Release.Name }}-worker-config
  namespace: {{ $.Release.Namespace }}
data:
  kedge.toml: {{ include "kedge.toml" (list "" (.config | default dict)) | trim | quote }}
{{- end }}
