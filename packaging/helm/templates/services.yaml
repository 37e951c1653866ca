apiVersion: v1
kind: Service
metadata:
  {{- include "tansu.metadata" . | nindent 2 }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  {{- if ne .Values.service.type "ClusterIP" }}
  {{- /* With Local, only nodes with a pod accept traffic. A load balancer finds them; a NodePort client cannot. */}}
  {{- $policy := ternary "Local" "Cluster" (eq .Values.service.type "LoadBalancer") }}
  externalTrafficPolicy: {{ .Values.service.externalTrafficPolicy | default $policy }}
  {{- end }}
  {{- with .Values.service.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  {{- with .Values.service.trafficDistribution }}
  trafficDistribution: {{ . }}
  {{- end }}
  selector: {{- include "tansu.selector" . | nindent 4 }}
  ports:
    - { name: kafka, port: 9092, targetPort: kafka{{ with .Values.service.nodePort }}, nodePort: {{ . }}{{ end }} }
    {{- if .Values.schemaRegistry.enabled }}
    - { name: registry, port: 8081, targetPort: registry{{ with .Values.service.registryNodePort }}, nodePort: {{ . }}{{ end }} }
    {{- end }}
    {{- if (.Values.httpListener).enabled }}
    - { name: posts, port: 8082, targetPort: posts{{ with .Values.service.httpNodePort }}, nodePort: {{ . }}{{ end }} }
    {{- end }}
---
{{- /* Metrics and the console have a Service of their own, so that a load balancer does not publish them. */}}
apiVersion: v1
kind: Service
metadata:
  name: {{ include "tansu.name" . }}-metrics
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "tansu.labels" . | nindent 4 }}
    app.kubernetes.io/component: metrics
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "tansu.selector" . | nindent 4 }}
  ports:
    - { name: metrics, port: 9100, targetPort: metrics }
    {{- /* Istio's sidecars encrypt a connection to a pod's address only if a headless Service lists its port. */}}
    - { name: links, port: 9096, targetPort: links, appProtocol: tcp }
    {{- if eq .Values.advertise "pod" }}
    - { name: kafka, port: 9092, targetPort: kafka, appProtocol: tcp }
    {{- end }}
