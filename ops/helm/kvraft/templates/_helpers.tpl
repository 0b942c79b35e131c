{{/* The StatefulSet's name. It is also the pods' only label in selectors, which can never change. */}}
{{- define "kvraft.name" -}}
{{- contains "kvraft" .Release.Name | ternary .Release.Name (printf "%s-kvraft" .Release.Name) -}}
{{- end }}

{{/* The release "kvraft" has the names of the plain manifests, so that it can take over what they have deployed. */}}
{{- define "kvraft.servicePrefix" -}}
{{- if ne .Release.Name "kvraft" }}{{ include "kvraft.name" . }}-{{ end -}}
{{- end }}

{{/* The domain below which each pod has its name. */}}
{{- define "kvraft.domain" -}}
{{ include "kvraft.servicePrefix" . }}members.{{ .Release.Namespace }}.svc
{{- end }}

{{- define "kvraft.endpoints" -}}
{{- range until (int .Values.replicas) -}}
{{ if . }},{{ end }}{{ include "kvraft.name" $ }}-{{ . }}.{{ include "kvraft.domain" $ }}:5001
{{- end -}}
{{- end }}

{{- define "kvraft.label" -}}
app.kubernetes.io/name: {{ include "kvraft.name" . }}
{{- end }}

{{/* Not empty if the servers open the listener that needs neither a certificate nor a login. */}}
{{- define "kvraft.hasMetricsPort" -}}
{{- if or .Values.serviceMonitor.enabled (eq .Values.auth.clientCertificates "required") }}true{{ end -}}
{{- end }}

{{/* The servers' configuration. It has no setting that 0.9.0 refuses, so the image can be rolled back. */}}
{{- define "kvraft.config" -}}
{{- $http := printf "%shttp" (include "kvraft.servicePrefix" .) }}
{{- $servers := list }}
{{- range until (int .Values.replicas) }}
  {{- $pod := printf "%s-%d" (include "kvraft.name" $) . }}
  {{- $server := dict "name" $pod "ip" (printf "%s.%s" $pod (include "kvraft.domain" $)) "port" 5001 }}
  {{- if $.Values.tls.secret }}{{ $_ := set $server "peerPort" 6001 }}{{ end }}
  {{- $servers = append $servers $server }}
{{- end }}
{{- $hosts := list $http }}
{{- range list "" ".svc" ".svc.cluster.local" }}{{ $hosts = append $hosts (printf "%s.%s%s" $http $.Release.Namespace .) }}{{ end }}
{{- /* The data directory lies below the mount point, because the root of a volume may contain lost+found. */}}
{{- $config := dict "me" "hostname" "servers" $servers "listen" "0.0.0.0:5001" "dataDir" "/var/lib/kvraft/data" }}
{{- $_ := set $config "http" (dict "listen" "0.0.0.0:8001" "hosts" $hosts) }}
{{- if .Values.tls.secret }}
  {{- $files := dict "cert" "/etc/kvraft-tls/tls.crt" "key" "/etc/kvraft-tls/tls.key" }}
  {{- $_ := set $config "peerListen" "0.0.0.0:6001" }}
  {{- $_ := set $config "peerTls" (merge (dict "ca" "/etc/kvraft-tls/ca.crt") $files) }}
  {{- $_ := set $config "tls" $files }}
  {{- if ne .Values.auth.clientCertificates "none" }}
    {{- $_ := merge $files (dict "clientCa" "/etc/kvraft-tls/ca.crt" "clientAuth" .Values.auth.clientCertificates) }}
  {{- end }}
{{- else }}
  {{- $_ := set $config "clusterKey" (list "/etc/kvraft-secret/cluster.key") }}
{{- end }}
{{- if include "kvraft.hasMetricsPort" . }}{{ $_ := set $config "metrics" (dict "listen" "0.0.0.0:2381") }}{{ end }}
{{- if .Values.etcd.enabled }}{{ $_ := set $config "etcd" (dict "listen" "0.0.0.0:2379") }}{{ end }}
{{- if .Values.backup.to }}
  {{- $backup := dict }}
  {{- range $key, $value := omit .Values.backup "credentialsSecret" "keySecret" }}
    {{- if $value }}{{ $_ := set $backup $key $value }}{{ end }}
  {{- end }}
  {{- if .Values.backup.keySecret }}{{ $_ := set $backup "keyFile" "/etc/kvraft-backup/backup.key" }}{{ end }}
  {{- $_ := set $config "backup" $backup }}
{{- end }}
{{- mergeOverwrite $config .Values.config | toYaml }}
{{- end }}

{{/* The port of the probes. A kubelet has no client certificate. */}}
{{- define "kvraft.probePort" -}}
{{- if eq .Values.auth.clientCertificates "required" }}port: metrics
{{- else }}port: http{{ if .Values.tls.secret }}, scheme: HTTPS{{ end }}
{{- end }}
{{- end }}

{{/* The Secrets that the pods mount below /etc/kvraft-VOLUME, by the volume's name. */}}
{{- define "kvraft.secrets" -}}
{{- with .Values.tls.secret }}
tls: {{ quote . }}
{{- else }}
secret: {{ .Values.clusterKeySecret | default (include "kvraft.name" .) | quote }}
{{- end }}
{{- with .Values.auth.rootPasswordSecret }}
root: {{ quote . }}
{{- end }}
{{- with .Values.backup.keySecret }}
backup: {{ quote . }}
{{- end }}
{{- end }}

{{/* The variables: a setting that 0.5.0 would refuse in the shared file, and what commands need under kubectl exec. */}}
{{- define "kvraft.variables" -}}
{{- if .Values.rejoin }}
KVRAFT_REJOIN: "true"
{{- end }}
{{- if .Values.tls.secret }}
KVRAFT_ENDPOINTS: {{ include "kvraft.endpoints" . }}
KVRAFT_CACERT: /etc/kvraft-tls/ca.crt
{{- end }}
{{- if eq .Values.auth.clientCertificates "required" }}
KVRAFT_CERT: /etc/kvraft-tls/tls.crt
KVRAFT_KEY_FILE: /etc/kvraft-tls/tls.key
{{- end }}
{{- if .Values.auth.rootPasswordSecret }}
KVRAFT_USER: root
KVRAFT_PASSWORD_FILE: /etc/kvraft-root/password
{{- end }}
{{- end }}

{{/* What the server's container and that of a restore share. */}}
{{- define "kvraft.container" -}}
image: {{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
{{- with include "kvraft.variables" . | fromYaml }}
env:
  {{- range $name, $value := . }}
  - {name: {{ $name }}, value: {{ quote $value }}}
  {{- end }}
{{- end }}
{{- with .Values.backup.credentialsSecret }}
envFrom:
  - secretRef: {name: {{ quote . }}}
{{- end }}
resources: {{- toYaml .Values.resources | nindent 2 }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
volumeMounts:
  - {name: data, mountPath: /var/lib/kvraft}
  - {name: config, mountPath: /etc/kvraft, readOnly: true}
  {{- range $name, $_ := include "kvraft.secrets" . | fromYaml }}
  - {name: {{ $name }}, mountPath: /etc/kvraft-{{ $name }}, readOnly: true}
  {{- end }}
  - {name: temporary, mountPath: /tmp}
{{- end }}
