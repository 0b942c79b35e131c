apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "kvraft.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "kvraft.labels" . | nindent 4 }}
spec:
  serviceName: {{ include "kvraft.servicePrefix" . }}members
  # Before you change this number by hand, change the members with "kvraft member sync".
  replicas: {{ .Values.replicas }}
  # The first pod cannot become ready alone, so all pods start together. Updates still restart one pod at a time.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  # This is the default. It is written here, so that applying this file undoes a change to OnDelete. Without the
  # partition, a pod that is deleted during a stalled update would return with the old template.
  updateStrategy: {type: RollingUpdate, rollingUpdate: {partition: 0}}
  selector:
    matchLabels:
      {{ include "kvraft.label" . }}
  template:
    metadata:
      labels: {{- include "kvraft.overlay" (list .Values.podLabels (include "kvraft.podLabels" . | fromYaml)) | nindent 8 }}
      annotations:
        # A change of this annotation restarts the pods, which then read the new configuration. It leaves out the list
        # of servers, because a running member gets the members from its cluster.
        checksum/config: {{ omit (include "kvraft.config" . | fromYaml) "servers" | toYaml | sha256sum | quote }}
        {{- with .Values.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      # The variables of a service whose name starts with kvraft would look like settings.
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext: {{- include "kvraft.podSecurityContext" . | nindent 8 }}
      {{- range $key, $value := pick .Values "nodeSelector" "tolerations" "topologySpreadConstraints" "priorityClassName" "serviceAccountName" }}
      {{- if $value }}{{ dict $key $value | toYaml | nindent 6 }}{{ end }}
      {{- end }}
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ quote . }}
        {{- end }}
      {{- end }}
      {{- with include "kvraft.affinity" . | fromYaml }}
      affinity: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.restore.from }}
      {{- $to := $.Values.restore.to }}
      {{- /* Helm reads a revision as a floating-point number, which it would print with an exponent. */}}
      {{- if kindIs "float64" $to }}{{ $to = int64 $to }}{{ end }}
      {{- $flags := list }}
      {{- /* Without a destination, as in a drill, the configuration has no section "backup" that could give these. */}}
      {{- if not $.Values.backup.to }}
        {{- if $.Values.backup.keySecret }}{{ $flags = append $flags "--backup-key=/etc/kvraft-backup/backup.key" }}{{ end }}
        {{- with $.Values.backup.endpoint }}{{ $flags = append $flags (print "--s3-endpoint=" .) }}{{ end }}
        {{- with $.Values.backup.region }}{{ $flags = append $flags (print "--s3-region=" .) }}{{ end }}
      {{- end }}
      initContainers:
        - name: restore
          args: [snapshot, restore, {{ quote . }}, /etc/kvraft/kvraft.yml{{ range $flags }}, {{ quote . }}{{ end }}{{ with $to }}, --to, {{ quote . }}{{ end }}]
          {{- include "kvraft.container" $ | nindent 10 }}
      {{- end }}
      containers:
        - name: kvraft
          args: [server, /etc/kvraft/kvraft.yml{{ range .Values.extraArgs }}, {{ quote . }}{{ end }}]
          {{- include "kvraft.container" . | nindent 10 }}
          ports:
            - {name: native, containerPort: 5001}
            - {name: http, containerPort: 8001}
            {{- if .Values.tls.secret }}
            - {name: peer, containerPort: 6001}
            {{- end }}
            {{- if .Values.etcd.enabled }}
            - {name: etcd, containerPort: 2379}
            {{- end }}
            {{- if include "kvraft.hasMetricsPort" . }}
            - {name: metrics, containerPort: 2381}
            {{- end }}
          startupProbe:
            httpGet: {path: /livez, {{ include "kvraft.probePort" . }}}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 300
          livenessProbe:
            httpGet: {path: /livez, {{ include "kvraft.probePort" . }}}
            timeoutSeconds: 5
            failureThreshold: 6
          # Without the check "role", so that the pods of a fenced cluster can be restarted one by one.
          readinessProbe:
            {{- if eq .Values.auth.clientCertificates "required" }}
            httpGet: {path: "/readyz?exclude=role", {{ include "kvraft.probePort" . }}}
            {{- else }}
            httpGet: {path: /readyz, {{ include "kvraft.probePort" . }}, httpHeaders: [{name: Prefer, value: exclude=role}]}
            {{- end }}
            periodSeconds: 2
            timeoutSeconds: 5
      volumes:
        # A backup over HTTP is written to a temporary file first.
        - name: temporary
          emptyDir: {}
        - name: config
          configMap: {name: {{ include "kvraft.name" . }}}
        {{- range $name, $secret := include "kvraft.secrets" . | fromYaml }}
        - name: {{ $name }}
          # 288 is the mode 0440.
          secret: {secretName: {{ quote $secret }}, defaultMode: 288}
        {{- end }}
        {{- with .Values.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
  {{- /* This template can never change, so it has no label with a version. */}}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.persistence.size }}}
