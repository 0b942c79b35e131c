# Gives each pod its name in DNS.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "kvraft.servicePrefix" . }}members
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{ include "kvraft.label" . }}
spec:
  clusterIP: None
  # A pod is ready only when there is a leader, and an election needs the names.
  publishNotReadyAddresses: true
  selector:
    {{ include "kvraft.label" . }}
  ports:
    - {name: native, port: 5001}
    {{- if .Values.tls.secret }}
    - {name: peer, port: 6001}
    {{- end }}
    {{- if .Values.etcd.enabled }}
    - {name: etcd, port: 2379}
    {{- end }}
    {{- if include "kvraft.hasMetricsPort" . }}
    - {name: metrics, port: 2381}
    {{- end }}
---
# The JSON API and the web console of any ready pod.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "kvraft.servicePrefix" . }}http
  namespace: {{ .Release.Namespace | quote }}
spec:
  selector:
    {{ include "kvraft.label" . }}
  ports:
    - {name: http, port: 8001}
    {{- if .Values.etcd.enabled }}
    - {name: etcd, port: 2379}
    {{- end }}
