apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "kvraft.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "kvraft.labels" . | nindent 4 }}
data:
  # All pods use this file. Each pod finds its own entry by its host name.
  kvraft.yml: | {{- include "kvraft.config" . | nindent 4 }}
  {{- if and .Values.tls.secret (not (include "kvraft.isSecure" .)) }}
  # For commands in the pods. The certificate may lack the default address, 127.0.0.1.
  client.yml: |
    servers: {{ include "kvraft.endpoints" . | splitList "," | toJson }}
  {{- end }}
