apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "kvraft.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "kvraft.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{ include "kvraft.label" . }}
