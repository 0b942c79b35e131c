# Gives each pod its name in DNS.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "kvraft.servicePrefix" . }}members
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "kvraft.labels" . | nindent 4 }}
    app.kubernetes.io/component: members
spec:
  clusterIP: None
  # A pod is ready only when there is a leader, and an election needs the names.
  publishNotReadyAddresses: true
  selector:
    {{ include "kvraft.label" . }}
  # Without appProtocol, a service mesh guesses the protocol, and may take a binary one for HTTP.
  ports:
    - {name: native, port: 5001, appProtocol: tcp}
    {{- if .Values.tls.secret }}
    - {name: peer, port: 6001, appProtocol: tcp}
    {{- end }}
    {{- if .Values.etcd.enabled }}
    - {name: etcd, port: 2379, appProtocol: tcp}
    {{- end }}
    {{- if include "kvraft.hasMetricsPort" . }}
    - {name: metrics, port: 2381, appProtocol: http}
    {{- end }}
---
# The JSON API and the web console of any ready pod.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "kvraft.servicePrefix" . }}http
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "kvraft.labels" . | nindent 4 }}
  {{- with (.Values.service).annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- /* The default is left out, so that an upgrade keeps a type that was set with kubectl. */}}
  {{- with (.Values.service).type }}{{ if ne . "ClusterIP" }}
  type: {{ . }}
  {{- end }}{{ end }}
  selector:
    {{ include "kvraft.label" . }}
  ports:
    - {name: http, port: 8001, appProtocol: {{ if include "kvraft.hasTls" . }}https{{ else }}http{{ end }}}
    {{- if .Values.etcd.enabled }}
    # This port serves both gRPC and HTTP/1.1.
    - {name: etcd, port: 2379, appProtocol: tcp}
    {{- end }}
