{{/* A Service's name has at most 63 characters, of which "-metrics" takes 8. It has no dot, and begins with a letter. */}}
{{- define "tansu.name" -}}
{{- $name := .Release.Name | replace "." "-" -}}
{{- $name = ternary $name (print "tansu-" $name) (regexMatch "^([a-z].*)?tansu" $name) | trunc 55 | trimAll "-" -}}
{{- .Values.fullnameOverride | default $name -}}
{{- end -}}

{{- define "tansu.selector" -}}
app.kubernetes.io/name: tansu
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{- define "tansu.labels" -}}
{{ include "tansu.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end -}}

{{- define "tansu.metadata" -}}
name: {{ include "tansu.name" . }}
namespace: {{ .Release.Namespace | quote }}
labels: {{- include "tansu.labels" . | nindent 2 }}
{{- end -}}

{{- define "tansu.serviceAccount" -}}
{{ .Values.serviceAccount.name | default (ternary (include "tansu.name" .) "default" .Values.serviceAccount.create) }}
{{- end -}}

{{- define "tansu.adminSecret" -}}
{{ .Values.auth.existingSecret | default (print (include "tansu.name" .) "-admin") }}
{{- end -}}

{{- define "tansu.host" -}}
{{ .Values.service.host | default (print (include "tansu.name" .) "." .Release.Namespace ".svc") }}
{{- end -}}

{{- define "tansu.transport" -}}
{{ if .Values.tls.existingSecret }}tls{{ else }}tcp{{ end }}
{{- end -}}

{{- define "tansu.protocol" -}}
{{ if .Values.auth.enabled }}sasl+{{ end }}{{ include "tansu.transport" . }}
{{- end -}}

{{- define "tansu.http" -}}
{{ if .Values.tls.existingSecret }}https{{ else }}http{{ end }}
{{- end -}}

{{- define "tansu.address" -}}
{{ include "tansu.host" . }}:{{ ternary .Values.service.nodePort 9092 (eq .Values.service.type "NodePort") }}
{{- end -}}

{{- define "tansu.registry" -}}
{{- $port := ternary .Values.service.registryNodePort 8081 (eq .Values.service.type "NodePort") -}}
{{ include "tansu.http" . }}://{{ include "tansu.host" . }}:{{ $port }}
{{- end -}}

{{/* The NAME of ?env=NAME in the standby's URL. */}}
{{- define "tansu.standbyPrefix" -}}
{{ regexFind "[?&]env=\\w+" (.Values.store.standbyUrl | default "") | splitList "=" | last }}
{{- end -}}

{{- define "tansu.bootstrap" -}}
{{ include "tansu.protocol" . }}://{{ include "tansu.address" . }}
{{- end -}}

{{/* Spreads an upgrade, so that an old pod serves until the load balancer uses the first new one. */}}
{{- define "tansu.minReadySeconds" -}}
{{- /* An upgrade with --reuse-values has no defaults for values that are newer than its release. */ -}}
{{- $seconds := ternary (dig "registrationSeconds" 180 .Values.service) 0 (eq .Values.service.type "LoadBalancer") -}}
{{- $pods := .Values.replicas -}}
{{- if and $seconds .Values.autoscaling.enabled -}}
  {{- /* Pacing a scaled-up release by its minimum would exceed the timeout of helm upgrade --wait. */ -}}
  {{- $running := lookup "apps/v1" "Deployment" .Release.Namespace (include "tansu.name" .) -}}
  {{- $pods = max .Values.autoscaling.minReplicas (dig "spec" "replicas" 0 $running) -}}
{{- end -}}
{{ max 5 (ceil (divf $seconds (max 1 $pods))) }}
{{- end -}}
