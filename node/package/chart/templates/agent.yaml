{{/* `kedgectl install agent` renders the same template, kedge.agent. */}}
{{- with .Values.agent }}
{{- $arguments := list "agent" "kubernetes" "--cluster" (required "agent.cluster must name this Kubernetes cluster" .cluster) }}
{{- if .tlsSecret }}
{{- $arguments = concat $arguments (list "--admission" "[::]:8443" "--certificate" "/certificate/tls.crt" "--key" "/certificate/tls.key") }}
{{- end }}

{{- $authority := "" }}
{{- if $.Values.caConfigMap }}
{{- $items := list (dict "key" ($.Values.caKey | default "ca.crt") "path" "ca.crt") }}
{{- $authority = print "configMap: " (dict "name" $.Values.caConfigMap "items" $items | toJson) }}
{{- end }}

{{- include "kedge.agent" (dict
  "name" (print $.Release.Name "-agent")
  "namespace" $.Release.Namespace
  "secret" .secret
  "certificate" .tlsSecret
  "replicas" (empty .tlsSecret | ternary 1 2)
  "image" (include "kedge.image" $ | quote)
  "pull_secrets" (empty $.Values.imagePullSecrets | ternary "" (toJson $.Values.imagePullSecrets))
  "openshift" $.Values.openshift
  "user_id" (include "kedge.userId" $)
  "arguments" (concat $arguments (.extraArgs | default list) | toJson)
  "url" (.url | default (include "kedge.serviceUrl" $) | quote)
  "authority_volume" $authority
  "resources" (include "kedge.resources" (list "50m" "64Mi" "256Mi" .resources))
) }}
{{- end }}
