{{/* The peer addresses of all nodes: the same list for each of them. It is never empty, because `kubectl scale` can start pods. */}}
{{- define "kedge.seeds" -}}
{{- range $index := until (int .Values.replicas | default 3) }}
{{- if $index }},{{ end }}{{ $.Release.Name }}-{{ $index }}.{{ $.Release.Name }}-peers:8229
{{- end }}
{{- end }}

{{/* `helm upgrade --reuse-values` omits the defaults of values that the installed chart lacks. */}}
{{- define "kedge.userId" -}}
{{ .Values.userId | default 10001 | int }}
{{- end }}

{{/* A colon after the last slash belongs to a tag or digest. An earlier colon starts a port. */}}
{{- define "kedge.image" -}}
{{ .Values.image }}{{ if not (contains ":" (base .Values.image)) }}:{{ .Chart.AppVersion }}{{ end }}
{{- end }}

{{/* The URL in links. `kedgectl install kubernetes` applies the same rules. */}}
{{- define "kedge.baseUrl" -}}
{{- $url := .Values.baseUrl | default ((.Values.config).app).base_url }}
{{- if $url }}{{ $url }}
{{- else if .Values.ingressHost }}http{{ if .Values.ingressTlsSecret }}s{{ end }}://{{ .Values.ingressHost }}
{{- else }}{{ include "kedge.serviceUrl" . }}
{{- end }}
{{- end }}

{{/* Not empty if the user has chosen the protocol between the ingress controller and the nodes. */}}
{{- define "kedge.hasBackendProtocol" -}}
{{- range $name, $_ := .Values.ingressAnnotations }}
{{- if regexMatch "/(backend-protocol|server-ssl)$" $name }}true{{ end }}
{{- end }}
{{- end }}

{{/* Not empty if Traefik may serve the Ingress over HTTPS, and the user has not configured that. */}}
{{- define "kedge.needsTraefikTransport" -}}
{{- $isInstalled := .Capabilities.APIVersions.Has "traefik.io/v1alpha1/ServersTransport" }}
{{- $isSelected := contains "traefik" (.Values.ingressClass | default "traefik") }}
{{- $isConfigured := contains "traefik.ingress.kubernetes.io/service.servers" (toJson .Values.serviceAnnotations) }}
{{- if and .Values.ingressHost .Values.tlsSecret $isInstalled $isSelected (not $isConfigured) }}true{{ end }}
{{- end }}

{{/* Writes (list CPU MEMORY_REQUEST MEMORY_LIMIT RESOURCES). RESOURCES overrides single values. */}}
{{- define "kedge.resources" -}}
{{- $requests := dict "cpu" (index . 0) "memory" (index . 1) }}
{{- $defaults := dict "requests" $requests "limits" (dict "memory" (index . 2)) }}
{{- mergeOverwrite $defaults (last . | default dict) | toJson }}
{{- end }}

{{/* The URL at which pods reach the nodes. */}}
{{- define "kedge.serviceUrl" -}}
http{{ if .Values.tlsSecret }}s{{ end }}://{{ .Release.Name }}.{{ .Release.Namespace }}.svc:8228
{{- end }}

{{/*
Writes (list PREFIX MAP) as TOML with dotted keys. Helm reads numbers as floats, so toToml would write
64 as 64.0, which a node rejects.
*/}}
{{- define "kedge.toml" -}}
{{- range $name, $value := last . }}
{{- $key := print (first $) (include "kedge.tomlKey" $name) }}
{{- if kindIs "map" $value }}
{{- include "kedge.toml" (list (print $key ".") $value) }}
{{- else if not (kindIs "invalid" $value) }}
{{ $key }} = {{ include "kedge.tomlValue" $value }}
{{- end }}
{{- end }}
{{- end }}

{{- define "kedge.tomlKey" -}}
{{ regexMatch "^[A-Za-z0-9_-]+$" . | ternary . (toJson .) }}
{{- end }}

{{/* Writes a map as an inline table. A JSON scalar is valid TOML. */}}
{{- define "kedge.tomlValue" -}}
{{- $items := list }}
{{- if kindIs "map" . }}
{{- range $name, $value := . }}
{{- if not (kindIs "invalid" $value) }}
{{- $items = append $items (printf "%s = %s" (include "kedge.tomlKey" $name) (include "kedge.tomlValue" $value)) }}
{{- end }}
{{- end }}
{{- printf "{%s}" (join ", " $items) }}
{{- else if kindIs "slice" . }}
{{- range . }}
{{- $items = append $items (include "kedge.tomlValue" .) }}
{{- end }}
{{- printf "[%s]" (join "," $items) }}
{{- else }}
{{- toRawJson . }}
{{- end }}
{{- end }}
