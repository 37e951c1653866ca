{{/* Variables derived from chart values. Kubernetes expands $(NAME) only if NAME is defined earlier. */}}
{{- define "tansu.ownEnv" -}}
- name: POD_IP
  valueFrom: { fieldRef: { fieldPath: status.podIP } }
- name: MEMORY_LIMIT
  valueFrom: { resourceFieldRef: { resource: limits.memory, divisor: "1" } }
- name: STORAGE_ENGINE
  value: {{ .Values.store.url | quote }}
{{- with .Values.store.dataUrl }}
- name: DATA_STORE
  value: {{ quote . }}
{{- end }}
{{- with .Values.store.standbyUrl }}
- name: STANDBY_STORE
  value: {{ quote . }}
{{- end }}
{{- if .Values.apply }}
- name: APPLY
  value: /apply/apply.json
{{- end }}
- name: LISTENER_URL
  value: "{{ include "tansu.protocol" . }}://[::]:9092{{ with .Values.service.proxyFrom }}?proxy-from={{ join "+" . }}{{ end }}"
{{- /* An IPv6 address needs the brackets, and the broker also accepts an IPv4 address in them. */}}
- name: ADVERTISED_LISTENER_URL
  {{- if eq .Values.advertise "pod" }}
  value: "{{ include "tansu.protocol" . }}://[$(POD_IP)]:9092"
  {{- else }}
  value: {{ include "tansu.bootstrap" . | quote }}
  {{- end }}
- name: LINK_URL
  value: "tcp://[$(POD_IP)]:9096"
- name: METRICS_LISTENER_URL
  value: "{{ include "tansu.transport" . }}://[::]:9100"
{{- if .Values.schemaRegistry.enabled }}
- name: SCHEMA_REGISTRY_LISTENER_URL
  value: "{{ include "tansu.transport" . }}://[::]:8081"
{{- /* Without TLS the admin's password stays in the pod. With TLS the name must be that of the certificate. */}}
- name: SCHEMA_REGISTRY_URL
  value: {{ ternary "http://localhost:8081" (include "tansu.registry" .) (empty .Values.tls.existingSecret) | quote }}
{{- end }}
{{- if (.Values.httpListener).enabled }}
- name: HTTP_LISTENER_URL
  value: "{{ include "tansu.transport" . }}://[::]:8082"
{{- if not .Values.auth.enabled }}
- name: HTTP_ALLOW_ANONYMOUS
  value: "true"
{{- end }}
{{- end }}
{{- /* The variables with these prefixes are for the command line in `kubectl exec`. */}}
{{- $clients := compact (list "BOOTSTRAP" (ternary "SCHEMA_REGISTRY" "" .Values.schemaRegistry.enabled)) }}
- name: BOOTSTRAP_SERVER
  value: {{ include "tansu.bootstrap" . | quote }}
{{- if .Values.auth.enabled }}
{{- range prepend $clients "ADMIN" }}
- name: {{ . }}_USER
  value: {{ $.Values.auth.adminUser | quote }}
- name: {{ . }}_PASSWORD
  valueFrom: { secretKeyRef: { name: {{ include "tansu.adminSecret" $ | quote }}, key: password } }
{{- end }}
- name: METRICS_AUTH
  value: metrics
{{- end }}
{{- if .Values.tls.existingSecret }}
- name: TLS_CERTIFICATE
  value: /tls/tls.crt
- name: TLS_KEY
  value: /tls/tls.key
{{- if .Values.tls.caKey }}
{{- range $clients }}
- name: {{ . }}_CA
  value: {{ print "/tls/" $.Values.tls.caKey | quote }}
{{- end }}
{{- end }}
{{- end }}
{{- end -}}

{{/* All variables: the chart's own, the defaults that `env` may replace, and those of `env`. */}}
{{- define "tansu.env" -}}
{{- $own := include "tansu.ownEnv" . -}}
{{- $env := .Values.env | default dict -}}
{{ $own }}
{{- if not (hasKey $env "BROKER_RACK") }}
{{- /* Kubernetes copies the node's label to the pod. Without the label the variable is empty, which means no rack. */}}
- name: BROKER_RACK
  valueFrom: { fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" } }
{{- end }}
{{- if and .Values.autoscaling.enabled (ne .Values.advertise "pod") (not (hasKey $env "BALANCE_CONNECTIONS")) }}
{{- /* A Service balances only new connections, so added pods would stay idle. */}}
- name: BALANCE_CONNECTIONS
  value: "true"
{{- end }}
{{- if and .Values.auth.enabled (not .Values.tls.existingSecret) (not (hasKey $env "SASL_ENABLED_MECHANISMS")) }}
{{- /* PLAIN would send passwords unencrypted. */}}
- name: SASL_ENABLED_MECHANISMS
  value: SCRAM-SHA-256,SCRAM-SHA-512
{{- end }}
{{- range $name, $value := $env }}
{{- if contains (print "- name: " $name "\n") $own }}
  {{- fail (print "The chart sets " $name " from other values, so leave env." $name " out.") }}
{{- end }}
- name: {{ quote $name }}
  {{- /* Without toJson, Helm writes a large number with an exponent. */}}
  value: {{ ternary $value (toJson $value) (kindIs "string" $value) | quote }}
{{- end }}
{{- end -}}
