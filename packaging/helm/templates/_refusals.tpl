{{/* Rejects values that are invalid or would expose a secret. A JSON Schema error could not suggest a remedy. */}}
{{- define "tansu.refusals" -}}
{{- $url := .Values.store.url | default "" -}}
{{- $stores := "s3://bucket/prefix, azure://account/container/prefix or postgres://user@host/database" -}}
{{- if not $url -}}
  {{- fail (print "Set store.url to " $stores ".") -}}
{{- end -}}
{{- range $name, $value := pick .Values.store "url" "standbyUrl" -}}
  {{- if not (regexMatch "^$|^(s3|azure|postgres|postgresql)://." $value) -}}
    {{- fail (print "store." $name " must be a store that all pods share, because they have no volume. Use " $stores ".") -}}
  {{- end -}}
{{- end -}}
{{- if not (regexMatch "^$|^(s3|azure)://." (.Values.store.dataUrl | default "")) -}}
  {{- fail "store.dataUrl must be a store that all pods share, because they have no volume. Use s3://… or azure://…." -}}
{{- end -}}
{{- range $name, $value := pick .Values.store "url" "dataUrl" "standbyUrl" -}}
  {{- if include "tansu.secretIn" $value -}}
    {{- $secret := ternary "standbyExistingSecret" "existingSecret" (eq $name "standbyUrl") -}}
    {{- fail (print "store." $name " contains a secret that would be visible in the Deployment. Put it into store." $secret ", such as PGPASSWORD.") -}}
  {{- end -}}
{{- end -}}
{{- if and .Values.store.standbyExistingSecret (not (include "tansu.standbyPrefix" .)) -}}
  {{- fail "Add ?env=STANDBY to store.standbyUrl, so that the standby reads the keys of store.standbyExistingSecret." -}}
{{- end -}}
{{- range $name, $value := .Values.env -}}
  {{- $isNamedSo := regexMatch "(PASSWORD|SECRET|TOKEN|_KEY|CONNECTION_STRING)$" (trimSuffix "TLS_KEY" $name) -}}
  {{- if or $isNamedSo (include "tansu.secretIn" $value) -}}
    {{- fail (print "env." $name " contains a secret that would be visible in the Deployment. Put it into store.existingSecret.") -}}
  {{- end -}}
{{- end -}}
{{- if and (eq .Values.advertise "pod") (or .Values.tls.existingSecret .Values.service.host) -}}
  {{- fail "advertise=pod advertises pod IP addresses, so it cannot be combined with TLS or service.host. Use advertise=service." -}}
{{- end -}}
{{- if and (ne .Values.service.type "ClusterIP") (not .Values.service.host) -}}
  {{- fail "Set service.host to the host name that clients use to reach the load balancer or the nodes." -}}
{{- end -}}
{{- if and (ne .Values.service.type "ClusterIP") (not .Values.tls.existingSecret) (not .Values.service.allowUnencrypted) -}}
  {{- fail (print "A " .Values.service.type " would carry records out of the cluster unencrypted. Set tls.existingSecret, or service.allowUnencrypted=true if the network is private or a load balancer terminates TLS.") -}}
{{- end -}}
{{- if eq .Values.service.type "NodePort" -}}
  {{- if not .Values.service.nodePort -}}
    {{- fail "Set service.nodePort, such as 30092. Brokers advertise this port to clients." -}}
  {{- end -}}
  {{- if and .Values.schemaRegistry.enabled (not .Values.service.registryNodePort) -}}
    {{- fail "Set service.registryNodePort, such as 30081." -}}
  {{- end -}}
  {{- if and (.Values.httpListener).enabled (not .Values.service.httpNodePort) -}}
    {{- fail "Set service.httpNodePort, such as 30082." -}}
  {{- end -}}
{{- end -}}
{{- if and .Values.serviceMonitor.enabled .Values.auth.enabled (not .Values.serviceMonitor.existingSecret) -}}
  {{- fail "Metrics require authentication. Set serviceMonitor.existingSecret to a Secret with username and password." -}}
{{- end -}}
{{- if and .Values.autoscaling.enabled (gt (int .Values.autoscaling.minReplicas) (int .Values.autoscaling.maxReplicas)) -}}
  {{- fail "autoscaling.minReplicas must not exceed autoscaling.maxReplicas." -}}
{{- end -}}
{{- end -}}

{{/* Non-empty if a URL, properties or headers contain a secret. ${NAME} is safe, because the broker expands it. */}}
{{- define "tansu.secretIn" -}}
{{- $key := `(?i)(password|token|credential|\bsig|authorization|customer-key|encryption-key)\s*[=:]` -}}
{{- $rest := regexReplaceAll (print $key `[^,&;]*\$\{\w+\}|:\$\{\w+\}@`) (toString .) "" -}}
{{- regexFind (print $key `|://[^/@]*:.*@`) $rest -}}
{{- end -}}
