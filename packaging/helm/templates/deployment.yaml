{{- include "tansu.refusals" . -}}
apiVersion: apps/v1
kind: Deployment
metadata: {{- include "tansu.metadata" . | nindent 2 }}
spec:
  {{- if not .Values.autoscaling.enabled }}
  replicas: {{ .Values.replicas }}
  {{- end }}
  selector:
    matchLabels: {{- include "tansu.selector" . | nindent 6 }}
  strategy:
    rollingUpdate: { maxSurge: 1, maxUnavailable: 0 }
  minReadySeconds: {{ include "tansu.minReadySeconds" . }}
  template:
    metadata:
      labels: {{- merge (include "tansu.labels" . | fromYaml) (.Values.podLabels | default dict) | toYaml | nindent 8 }}
      {{- /* Brokers read the file only at startup, so a change has to replace the pods. */}}
      {{- $checksum := ternary dict (dict "checksum/apply" (toJson .Values.apply | sha256sum)) (empty .Values.apply) }}
      {{- with merge $checksum (.Values.podAnnotations | default dict) }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      serviceAccountName: {{ include "tansu.serviceAccount" . | quote }}
      {{- /* A broker never calls the API server. Workload identity mounts its own token. */}}
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext: {{- toYaml .Values.podSecurityContext | nindent 8 }}
      {{- /* The period includes the pause before SIGTERM. A broker then shuts down within 9.5 s. */}}
      terminationGracePeriodSeconds: 20
      topologySpreadConstraints:
        {{- range $key, $rule := dict "topology.kubernetes.io/zone" .Values.zoneSpread "kubernetes.io/hostname" "ScheduleAnyway" }}
        - topologyKey: {{ $key }}
          maxSkew: 1
          whenUnsatisfiable: {{ $rule }}
          labelSelector:
            matchLabels: {{- include "tansu.selector" $ | nindent 14 }}
          matchLabelKeys: [pod-template-hash]
        {{- end }}
      {{- range $field := list "imagePullSecrets" "nodeSelector" "tolerations" "affinity" "priorityClassName" }}
      {{- with get $.Values $field }}
      {{ $field }}: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- end }}
      containers:
        - name: tansu
          image: {{ print .Values.image.repository ":" (.Values.image.tag | default .Chart.AppVersion) | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args: [broker]
          {{- if or .Values.store.existingSecret .Values.store.standbyExistingSecret }}
          envFrom:
            {{- with .Values.store.existingSecret }}
            - secretRef: { name: {{ quote . }} }
            {{- end }}
            {{- with .Values.store.standbyExistingSecret }}
            - secretRef: { name: {{ quote . }} }
              prefix: "{{ include "tansu.standbyPrefix" $ }}_"
            {{- end }}
          {{- end }}
          env: {{- include "tansu.env" . | nindent 12 }}
          ports:
            - { name: kafka, containerPort: 9092 }
            - { name: links, containerPort: 9096 }
            - { name: metrics, containerPort: 9100 }
            {{- if .Values.schemaRegistry.enabled }}
            - { name: registry, containerPort: 8081 }
            {{- end }}
            {{- if (.Values.httpListener).enabled }}
            - { name: posts, containerPort: 8082 }
            {{- end }}
          {{- /* A broker is live while it waits for its store, so it needs no startup probe. */}}
          livenessProbe:
            httpGet: { path: /health/live, port: metrics, scheme: {{ include "tansu.http" . | upper }} }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /health/ready, port: metrics, scheme: {{ include "tansu.http" . | upper }} }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 3
          {{- /* Keep serving until the Service stops routing new connections to this pod. */}}
          lifecycle:
            preStop:
              sleep: { seconds: 5 }
          terminationMessagePolicy: FallbackToLogsOnError
          resources: {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          {{- if or .Values.tls.existingSecret .Values.apply .Values.extraVolumeMounts }}
          volumeMounts:
            {{- if .Values.apply }}
            - { name: apply, mountPath: /apply, readOnly: true }
            {{- end }}
            {{- if .Values.tls.existingSecret }}
            - { name: tls, mountPath: /tls, readOnly: true }
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          {{- end }}
      {{- if or .Values.tls.existingSecret .Values.apply .Values.extraVolumes }}
      volumes:
        {{- if .Values.apply }}
        - name: apply
          configMap: { name: {{ include "tansu.name" . }} }
        {{- end }}
        {{- with .Values.tls.existingSecret }}
        - name: tls
          secret: { secretName: {{ quote . }} }
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- end }}
