{{- if and .Values.auth.enabled (not .Values.auth.existingSecret) }}
{{- $name := include "tansu.adminSecret" . }}
{{- /* The store keeps the initial password, so the Secret must survive upgrades and uninstallation. */}}
{{- $kept := lookup "v1" "Secret" .Release.Namespace $name | dig "data" "password" "" }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "tansu.labels" . | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
data:
  password: {{ $kept | default (randAlphaNum 32 | b64enc) | quote }}
{{- end }}
