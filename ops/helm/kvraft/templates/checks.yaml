{{- /* The mistakes that the schema cannot explain. This file makes no object. */}}
{{- $name := include "kvraft.name" . }}
{{- if not .Values.image.repository }}
  {{- fail "Cannot deploy kvraft: image.repository is empty; set it to the repository to which you have pushed the image" }}
{{- end }}
{{- if not (regexMatch "^[a-z][a-z0-9-]{0,51}$" $name) }}
  {{- fail (printf "Cannot deploy kvraft as %s: the name must begin with a letter, and have no dot and at most 52 characters; choose another release name, or set fullnameOverride" $name) }}
{{- end }}
{{- if and (ne .Values.auth.clientCertificates "none") (not .Values.tls.secret) }}
  {{- fail "Cannot deploy kvraft: auth.clientCertificates needs TLS; set tls.secret" }}
{{- end }}
{{- if not (kindIs "bool" .Values.secure) }}
  {{- /* Unlike the StatefulSet, the ConfigMap also exists while the volumes grow. */}}
  {{- with lookup "v1" "ConfigMap" .Release.Namespace $name }}
    {{- if not (dig "data" "kvraft.yml" "" . | fromYaml).secure }}
      {{- fail "Cannot upgrade kvraft: the value secure is missing, and its default would lock out the present clients; add --set secure=false to continue as before. \"Secure an existing release\" in the chart's README has the steps for secure=true" }}
    {{- end }}
  {{- end }}
{{- end }}
{{- if and .Values.clusterKeySecret (not (include "kvraft.hasKey" .)) }}
  {{- fail "Cannot deploy kvraft: with tls.secret and secure=false, the members use no cluster key; remove clusterKeySecret" }}
{{- end }}
{{- if and .Values.auth.rootPasswordSecret (include "kvraft.isSecure" .) }}
  {{- fail "Cannot deploy kvraft: in a secure cluster, commands log in with the cluster key; remove auth.rootPasswordSecret, or set secure=false" }}
{{- end }}
{{- if and (without (.Values.protocols | default list) "native") (not (include "kvraft.isSecure" .)) }}
  {{- fail "Cannot deploy kvraft: with secure=false, the main port speaks only the native protocol; remove protocols" }}
{{- end }}
{{- if and (or .Values.backup.keySecret .Values.backup.endpoint .Values.backup.region) (not .Values.backup.to) (not .Values.restore.from) }}
  {{- fail "Cannot deploy kvraft: the backups have settings but no destination; set backup.to, or after a drill remove backup.keySecret, backup.endpoint and backup.region" }}
{{- end }}
{{- if and .Values.prometheusRule.enabled (not .Values.serviceMonitor.enabled) }}
  {{- fail "Cannot deploy kvraft: the alerts need metrics; set serviceMonitor.enabled" }}
{{- end }}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
  {{- if gt (int .spec.replicas) (int $.Values.replicas) }}
    {{- $action := printf "Cannot reduce kvraft from %d to %d pods" (int .spec.replicas) (int $.Values.replicas) }}
    {{- if not (include "kvraft.hasHook" $) }}
      {{- fail (print $action ": the cluster could lose its quorum; first run kvraft member remove for the last pods, and then kubectl scale") }}
    {{- else if not (.status).readyReplicas }}
      {{- fail (print $action ": no pod is Ready, so the last pods may be voters that cannot be removed; repair the cluster first. If it has no data, uninstall the release, and install it again") }}
    {{- end }}
  {{- end }}
{{- else }}
  {{- if .Release.IsUpgrade }}
    {{- range (lookup "apps/v1" "StatefulSet" .Release.Namespace "").items }}
      {{- /* The chart's name is its alias in a parent chart. The StatefulSet of 0.10.0 has no such label. */}}
      {{- $chart := dig "labels" "helm.sh/chart" "" .metadata }}
      {{- $isOfChart := or (regexMatch (printf "^%s-[0-9]" $.Chart.Name) $chart) (and (not $chart) (eq .metadata.name (include "kvraft.defaultName" $))) }}
      {{- if and $isOfChart (eq (dig "annotations" "meta.helm.sh/release-name" "" .metadata) $.Release.Name) }}
        {{- fail (printf "Cannot rename kvraft from %s to %s: the new pods would have empty volumes; set fullnameOverride to %s" .metadata.name $name .metadata.name) }}
      {{- end }}
    {{- end }}
  {{- end }}
{{- end }}
