{{/* "helm upgrade --reuse-values" omits the defaults that an earlier chart lacked, so each value after 0.15.0 may be absent. */}}

{{/* The StatefulSet's name. It is also the pods' only label in selectors, which can never change. */}}
{{- define "kvraft.name" -}}
{{- .Values.fullnameOverride | default (include "kvraft.defaultName" .) -}}
{{- end }}

{{- define "kvraft.defaultName" -}}
{{- contains "kvraft" .Release.Name | ternary .Release.Name (printf "%s-kvraft" .Release.Name) -}}
{{- end }}

{{/* The release "kvraft" has the names of the plain manifests, so that it can take over what they have deployed. */}}
{{- define "kvraft.servicePrefix" -}}
{{- if ne (include "kvraft.name" .) "kvraft" }}{{ include "kvraft.name" . }}-{{ end -}}
{{- end }}

{{/* The domain of the pods' names. The search path completes it, so that clusterDomain changes no member's address. */}}
{{- define "kvraft.domain" -}}
{{ include "kvraft.servicePrefix" . }}members.{{ .Release.Namespace }}.svc
{{- end }}

{{/* Takes a list of the context and "http" or "members". Returns the names of that Service. */}}
{{- define "kvraft.serviceNames" -}}
{{- $ := first . }}
{{- $service := print (include "kvraft.servicePrefix" $) (last .) }}
- {{ $service }}
{{- range list "" ".svc" (printf ".svc.%s" ($.Values.clusterDomain | default "cluster.local")) }}
- {{ $service }}.{{ $.Release.Namespace }}{{ . }}
{{- end }}
{{- end }}

{{- define "kvraft.endpoints" -}}
{{- range until (int .Values.replicas) -}}
{{ if . }},{{ end }}{{ include "kvraft.name" $ }}-{{ . }}.{{ include "kvraft.domain" $ }}:5001
{{- end -}}
{{- end }}

{{- define "kvraft.hasHook" -}}
{{- if ne (toString .Values.memberSync) "false" }}true{{ end -}}
{{- end }}

{{/* Not empty unless secure is false. checks.yaml keeps this default from closing an open cluster. */}}
{{- define "kvraft.isSecure" -}}
{{- if ne (toString .Values.secure) "false" }}true{{ end -}}
{{- end }}

{{- define "kvraft.hasTls" -}}
{{- if or .Values.tls.secret (include "kvraft.isSecure" .) }}true{{ end -}}
{{- end }}

{{- define "kvraft.hasKey" -}}
{{- if or (not .Values.tls.secret) (include "kvraft.isSecure" .) }}true{{ end -}}
{{- end }}

{{- define "kvraft.label" -}}
app.kubernetes.io/name: {{ include "kvraft.name" . | toYaml }}
{{- end }}

{{/* The pods lack the labels that name Helm and the chart, so that neither a takeover nor a new chart restarts them. */}}
{{- define "kvraft.podLabels" -}}
{{ include "kvraft.label" . }}
app.kubernetes.io/instance: {{ toYaml .Release.Name }}
app.kubernetes.io/version: {{ .Values.image.tag | default .Chart.AppVersion | splitList "@" | first | trunc 63 | trimAll "-_." | quote }}
{{- end }}

{{- define "kvraft.labels" -}}
{{ include "kvraft.podLabels" . }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" | trunc 63 | trimAll "-_." }}
{{- end }}

{{/* Takes a list of mappings. A later key replaces an earlier one, also with false or 0, and null removes it. */}}
{{- define "kvraft.overlay" -}}
{{- $result := dict }}
{{- range . }}
  {{- range $key, $value := . }}
    {{- if kindIs "invalid" $value }}{{ $_ := unset $result $key }}{{ else }}{{ $_ := set $result $key $value }}{{ end }}
  {{- end }}
{{- end }}
{{- toYaml $result }}
{{- end }}

{{- define "kvraft.image" -}}
{{- with .Values.image }}
  {{- if .digest }}{{ .repository }}{{ with .tag }}:{{ . }}{{ end }}@{{ .digest }}
  {{- else }}{{ .repository }}:{{ .tag | default $.Chart.AppVersion }}
  {{- end }}
{{- end }}
{{- end }}

{{- define "kvraft.podSecurityContext" -}}
{{- $restricted := dict "runAsNonRoot" true "fsGroupChangePolicy" "OnRootMismatch" "seccompProfile" (dict "type" "RuntimeDefault") }}
{{- /* Helm drops a default that is set to null. So missing ids are filled in only if all new defaults are missing. */}}
{{- $ids := hasKey .Values "enabled" | ternary dict (dict "runAsUser" 10001 "runAsGroup" 10001 "fsGroup" 10001) }}
{{- include "kvraft.overlay" (list $restricted $ids .Values.podSecurityContext) }}
{{- end }}

{{- define "kvraft.securityContext" -}}
{{- $restricted := dict "allowPrivilegeEscalation" false "readOnlyRootFilesystem" true "capabilities" (dict "drop" (list "ALL")) }}
{{- include "kvraft.overlay" (list $restricted .Values.securityContext) }}
{{- end }}

{{/* Two voters on one node would fail together. So with "required", the pod of a drained node waits for a free node. */}}
{{- define "kvraft.affinity" -}}
{{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" (include "kvraft.label" . | fromYaml)) }}
{{- $rules := dict
  "required" (dict "requiredDuringSchedulingIgnoredDuringExecution" (list $term))
  "preferred" (dict "preferredDuringSchedulingIgnoredDuringExecution" (list (dict "weight" 100 "podAffinityTerm" $term))) }}
{{- include "kvraft.overlay" (list (dict "podAntiAffinity" (index $rules .Values.antiAffinity)) .Values.affinity) }}
{{- end }}

{{/* Not empty if the servers open the listener that needs neither a certificate nor a login. */}}
{{- define "kvraft.hasMetricsPort" -}}
{{- if or .Values.serviceMonitor.enabled (eq .Values.auth.clientCertificates "required") }}true{{ end -}}
{{- end }}

{{/* The servers' configuration. It has secure only if that is true; false is a variable. */}}
{{- define "kvraft.config" -}}
{{- $servers := list }}
{{- range until (int .Values.replicas) }}
  {{- $pod := printf "%s-%d" (include "kvraft.name" $) . }}
  {{- $server := dict "name" $pod "ip" (printf "%s.%s" $pod (include "kvraft.domain" $)) "port" 5001 }}
  {{- if $.Values.tls.secret }}{{ $_ := set $server "peerPort" 6001 }}{{ end }}
  {{- $servers = append $servers $server }}
{{- end }}
{{- $hosts := include "kvraft.serviceNames" (list . "http") | fromYamlArray }}
{{- $given := deepCopy (.Values.config | default dict) }}
{{- /* All listeners have the address family of "listen". */}}
{{- $any := $given.listen | default "0.0.0.0:5001" | trimSuffix ":5001" }}
{{- /* The data directory lies below the mount point, because the root of a volume may contain lost+found. */}}
{{- $config := dict "me" "hostname" "servers" $servers "listen" (print $any ":5001") "dataDir" "/var/lib/kvraft/data" }}
{{- $_ := set $config "http" (dict "listen" (print $any ":8001") "hosts" $hosts) }}
{{- if .Values.tls.secret }}
  {{- $files := dict "cert" "/etc/kvraft-tls/tls.crt" "key" "/etc/kvraft-tls/tls.key" }}
  {{- $_ := set $config "peerListen" (print $any ":6001") }}
  {{- $_ := set $config "peerTls" (merge (dict "ca" "/etc/kvraft-tls/ca.crt") $files) }}
  {{- $_ := set $config "tls" $files }}
  {{- if ne .Values.auth.clientCertificates "none" }}
    {{- $_ := merge $files (dict "clientCa" "/etc/kvraft-tls/ca.crt" "clientAuth" .Values.auth.clientCertificates) }}
  {{- end }}
{{- end }}
{{- if include "kvraft.hasKey" . }}{{ $_ := set $config "clusterKey" (list "/etc/kvraft-secret/cluster.key") }}{{ end }}
{{- if include "kvraft.isSecure" . }}{{ $_ := set $config "secure" true }}{{ end }}
{{- if include "kvraft.hasMetricsPort" . }}{{ $_ := set $config "metrics" (dict "listen" (print $any ":2381")) }}{{ end }}
{{- if .Values.etcd.enabled }}{{ $_ := set $config "etcd" (dict "listen" (print $any ":2379")) }}{{ end }}
{{- if .Values.backup.to }}
  {{- $backup := dict }}
  {{- range $key, $value := omit .Values.backup "credentialsSecret" "keySecret" }}
    {{- if $value }}{{ $_ := set $backup $key $value }}{{ end }}
  {{- end }}
  {{- if .Values.backup.keySecret }}{{ $_ := set $backup "keyFile" "/etc/kvraft-backup/backup.key" }}{{ end }}
  {{- $_ := set $config "backup" $backup }}
{{- end }}
{{- $config = mergeOverwrite $config $given }}
{{- if kindIs "slice" ($config.http).hosts }}{{ $_ := set $config.http "hosts" (concat $hosts $config.http.hosts | uniq) }}{{ end }}
{{- if and $config.secure (not $config.tls) }}
  {{- $members := include "kvraft.serviceNames" (list . "members") | fromYamlArray }}
  {{- $_ := set $config "certificateHosts" (concat $hosts $members ($given.certificateHosts | default list) | uniq) }}
{{- end }}
{{- toYaml $config }}
{{- end }}

{{/* The port of the probes. A kubelet has no client certificate. */}}
{{- define "kvraft.probePort" -}}
{{- if eq .Values.auth.clientCertificates "required" }}port: metrics
{{- else }}port: http{{ if include "kvraft.hasTls" . }}, scheme: HTTPS{{ end }}
{{- end }}
{{- end }}

{{/* The Secrets that the pods mount below /etc/kvraft-VOLUME, by the volume's name. */}}
{{- define "kvraft.secrets" -}}
{{- with .Values.tls.secret }}
tls: {{ quote . }}
{{- end }}
{{- if include "kvraft.hasKey" . }}
secret: {{ .Values.clusterKeySecret | default (include "kvraft.name" .) | quote }}
{{- end }}
{{- with .Values.auth.rootPasswordSecret }}
root: {{ quote . }}
{{- end }}
{{- with .Values.backup.keySecret }}
backup: {{ quote . }}
{{- end }}
{{- end }}

{{/* The variables: settings that older releases would refuse in the shared file, and what commands need under kubectl exec. */}}
{{- define "kvraft.variables" -}}
{{- if .Values.rejoin }}
KVRAFT_REJOIN: "true"
{{- end }}
KVRAFT_MEMBERSHIP_WHENREMOVED: wait
KVRAFT_SECURE: {{ include "kvraft.isSecure" . | default "false" | quote }}
{{- with .Values.protocols }}
KVRAFT_PROTOCOLS: {{ join "," . | quote }}
{{- end }}
{{- if .Values.tls.secret }}
KVRAFT_CACERT: /etc/kvraft-tls/ca.crt
{{- end }}
{{- /* In a secure pod, commands find the servers and the key in /etc/kvraft/kvraft.yml. */}}
{{- if not (include "kvraft.isSecure" .) }}
{{- if .Values.tls.secret }}
{{- /* The endpoints are in /etc/kvraft/client.yml, because a variable that depends on replicas would restart the pods. */}}
XDG_CONFIG_HOME: /etc
{{- end }}
{{- if eq .Values.auth.clientCertificates "required" }}
KVRAFT_CERT: /etc/kvraft-tls/tls.crt
KVRAFT_KEY_FILE: /etc/kvraft-tls/tls.key
{{- end }}
{{- end }}
{{- if .Values.auth.rootPasswordSecret }}
KVRAFT_USER: root
KVRAFT_PASSWORD_FILE: /etc/kvraft-root/password
{{- end }}
{{- end }}

{{/* What the server's container and that of a restore share. */}}
{{- define "kvraft.container" -}}
image: {{ include "kvraft.image" . }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
{{- $variables := include "kvraft.variables" . | fromYaml }}
{{- /* Server-side apply refuses a name that is listed twice. */}}
{{- range .Values.extraEnv }}{{ $_ := unset $variables .name }}{{ end }}
{{- if or $variables .Values.extraEnv }}
env:
  {{- range $name, $value := $variables }}
  - {name: {{ $name }}, value: {{ quote $value }}}
  {{- end }}
  {{- with .Values.extraEnv }}{{ toYaml . | nindent 2 }}{{ end }}
{{- end }}
{{- with .Values.backup.credentialsSecret }}
envFrom:
  - secretRef: {name: {{ quote . }}}
{{- end }}
resources: {{- toYaml .Values.resources | nindent 2 }}
securityContext: {{- include "kvraft.securityContext" . | nindent 2 }}
volumeMounts:
  - {name: data, mountPath: /var/lib/kvraft}
  - {name: config, mountPath: /etc/kvraft, readOnly: true}
  {{- range $name, $_ := include "kvraft.secrets" . | fromYaml }}
  - {name: {{ $name }}, mountPath: /etc/kvraft-{{ $name }}, readOnly: true}
  {{- end }}
  - {name: temporary, mountPath: /tmp}
  {{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 2 }}{{ end }}
{{- end }}
