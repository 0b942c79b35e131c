{{- if (.Values.networkPolicy).enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "kvraft.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "kvraft.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{ include "kvraft.label" . }}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels:
              {{ include "kvraft.label" . }}
    {{- /* This does not depend on memberSync, because a hook runs under the policy of the revision before it. */}}
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: {{ include "kvraft.name" . }}-sync
      ports:
        - port: 5001
    {{- /* An empty list would admit every address. */}}
    - from: {{- .Values.networkPolicy.from | default (list (dict "podSelector" dict)) | toYaml | nindent 8 }}
      ports:
        - port: 5001
        - port: 8001
        {{- if .Values.etcd.enabled }}
        - port: 2379
        {{- end }}
        {{- if include "kvraft.hasMetricsPort" . }}
        - port: 2381
        {{- end }}
{{- end }}
