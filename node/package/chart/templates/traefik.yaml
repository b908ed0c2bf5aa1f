{{- if (include "kedge.needsTraefikTransport" .) }}
# Traefik connects to the pods' IP addresses, which are not in the certificate.
apiVersion: traefik.io/v1alpha1
kind: ServersTransport
metadata:
  name: {{ .Release.Name }}
  namespace: {{ .Release.Namespace }}
  labels: {app.kubernetes.io/name: kedge, app.kubernetes.io/instance: {{ .Release.Name }}}
spec:
  insecureSkipVerify: true
{{- end }}
