{{/* Rejects values that would have no effect, or that would break the Services and probes. */}}
{{- if and .Values.serviceAccountAnnotations (or (not .Values.serviceAccount) .Values.serviceAccountExists) }}
{{- fail "serviceAccountAnnotations needs a service account that the chart creates; set serviceAccount, and do not set serviceAccountExists" }}
{{- end }}
{{- if not .Values.allowHttp }}
{{- if and (has .Values.serviceType (list "NodePort" "LoadBalancer")) (not .Values.tlsSecret) }}
{{- fail "serviceType would publish the login over plain HTTP; set tlsSecret, or allowHttp=true if a proxy adds TLS" }}
{{- end }}
{{- if and .Values.ingressHost (not .Values.ingressTlsSecret) }}
{{- fail "ingressHost would publish the login over plain HTTP; set ingressTlsSecret, or allowHttp=true if a proxy adds TLS" }}
{{- end }}
{{- end }}
{{- $config := .Values.config | default dict }}
{{- if $config.tls }}
{{- fail "config.tls is set by the chart; use tlsSecret" }}
{{- end }}
{{- range $key, $_ := pick $config "listen" "data_dir" }}
{{- fail (printf "config.%s is set by the image; remove it" $key) }}
{{- end }}
{{- range $key, $_ := pick ($config.cluster | default dict) "listen" "advertise" "name" "seeds" "secret_file" }}
{{- fail (printf "config.cluster.%s is set by the chart; remove it" $key) }}
{{- end }}
{{- range $key, $_ := pick (.Values.podLabels | default dict) "app.kubernetes.io/name" "app.kubernetes.io/instance" }}
{{- fail (printf "podLabels: %s is set by the chart; remove it" $key) }}
{{- end }}
{{- range .Values.extraEnv }}
{{- if eq .name "KEDGE_BASE_URL" }}
{{- fail "extraEnv: KEDGE_BASE_URL is set by the chart; use baseUrl" }}
{{- end }}
{{- end }}
{{- if and (hasKey .Values "enabled") (not .Values.enabled) }}
{{- fail "enabled=false has an effect only in a parent chart; add `condition: kedge.enabled` to its dependency on kedge" }}
{{- end }}

{{/* The pods of an earlier chart stop without leaving the cluster. `helm template` finds no pods. */}}
{{- if and (gt (int .Values.replicas) 0) (not .Values.manualScaling) }}
{{- range $ordinal := untilStep (int .Values.replicas) 5 1 }}
{{- $pod := lookup "v1" "Pod" $.Release.Namespace (printf "%s-%d" $.Release.Name $ordinal) }}
{{- if and $pod (not $pod.metadata.deletionTimestamp) (not (contains "KEDGE_STATEFUL_SET" (toJson $pod.spec))) }}
{{- fail (printf "pod %s cannot leave the cluster by itself; upgrade with the current number of replicas, wait for the rollout, and then scale down" $pod.metadata.name) }}
{{- end }}
{{- end }}
{{- end }}
