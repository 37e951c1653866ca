{{- if .Values.apply }}
apiVersion: v1
kind: ConfigMap
metadata: {{- include "tansu.metadata" . | nindent 2 }}
data:
  apply.json: {{ toPrettyJson .Values.apply | quote }}
{{- end }}
