{{- if .Values.serviceMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "kvraft.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "kvraft.overlay" (list (include "kvraft.labels" . | fromYaml) .Values.serviceMonitor.labels) | nindent 4 }}
spec:
  selector:
    matchLabels:
      {{ include "kvraft.label" . }}
      app.kubernetes.io/component: members
  endpoints:
    - port: metrics
      interval: {{ .Values.serviceMonitor.interval }}
      relabelings:
        # The alerts need one job for each cluster, with "kvraft" in its name.
        {{- $name := include "kvraft.name" . }}
        - {action: replace, targetLabel: job, replacement: "{{ .Release.Namespace }}/{{ $name }}{{ if not (contains "kvraft" $name) }}-kvraft{{ end }}"}
        # A pod keeps its name, but not its address.
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- end }}
{{- if .Values.prometheusRule.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "kvraft.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "kvraft.overlay" (list (include "kvraft.labels" . | fromYaml) .Values.prometheusRule.labels) | nindent 4 }}
spec:
  {{- .Files.Get "files/alerts.yml" | required "Cannot deploy the alerts: this copy of the chart lacks files/alerts.yml; use the chart of a release" | nindent 2 }}
{{- end }}
