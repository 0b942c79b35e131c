{{- if include "kvraft.hasHook" . }}
{{- $name := include "kvraft.name" . }}
{{- $domain := include "kvraft.domain" . }}
{{- /* With a name of its own, no Service, disruption budget or anti-affinity selects the hook's pod. */}}
{{- $own := dict "app.kubernetes.io/name" (print $name "-sync") }}
{{- /* The hook does not know the present size, and a surplus pod may be the only one that answers. */}}
{{- $endpoints := list }}
{{- range until 15 }}{{ $endpoints = append $endpoints (printf "%s-%d.%s:5001" $name . $domain) }}{{ end }}
{{- $isSecure := include "kvraft.isSecure" . }}
{{- $all := include "kvraft.secrets" . | fromYaml }}
{{- $secrets := empty $isSecure | ternary (pick $all "tls" "root") (pick $all "secret") }}
{{- /* The hook has the keys of the new values. Each round of a rotation accepts the first key of the rounds beside it. */}}
{{- $keys := $isSecure | empty | ternary list (include "kvraft.config" . | fromYaml).clusterKey }}
{{- if kindIs "string" $keys }}{{ $keys = list $keys }}{{ end }}
{{- $keyMounts := list }}
{{- $keyVolumes := list }}
{{- range $mount := .Values.extraVolumeMounts }}
  {{- range $keys }}
    {{- if hasPrefix (print (clean $mount.mountPath) "/") (print . "/") }}
      {{- $keyMounts = append $keyMounts $mount }}
      {{- range $.Values.extraVolumes }}{{ if eq .name $mount.name }}{{ $keyVolumes = append $keyVolumes . }}{{ end }}{{ end }}
    {{- end }}
  {{- end }}
{{- end -}}
# Removes and reserves members before the StatefulSet gets its new size.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-sync
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "kvraft.overlay" (list (include "kvraft.labels" . | fromYaml) $own) | nindent 4 }}
  annotations:
    helm.sh/hook: pre-upgrade,pre-rollback
    # The Job stays after a success too, because its log may have a warning.
    helm.sh/hook-delete-policy: before-hook-creation
spec:
  backoffLimit: 0
  # Helm gives up after five minutes. The Job must not change the members after that.
  activeDeadlineSeconds: 240
  ttlSecondsAfterFinished: 86400
  template:
    metadata:
      {{- /* A sidecar would keep the Job from ending. */}}
      labels: {{- include "kvraft.overlay" (list .Values.podLabels (include "kvraft.podLabels" . | fromYaml) $own (dict "sidecar.istio.io/inject" "false" "kuma.io/sidecar-injection" "disabled")) | nindent 8 }}
      annotations:
        linkerd.io/inject: disabled
        consul.hashicorp.com/connect-inject: "false"
    spec:
      restartPolicy: Never
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext: {{- include "kvraft.podSecurityContext" . | nindent 8 }}
      {{- range $key, $value := pick .Values "nodeSelector" "tolerations" "priorityClassName" }}
      {{- if $value }}{{ dict $key $value | toYaml | nindent 6 }}{{ end }}
      {{- end }}
      {{- with (.Values.affinity).nodeAffinity }}
      affinity:
        nodeAffinity: {{- toYaml . | nindent 10 }}
      {{- end }}
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ quote . }}
        {{- end }}
      {{- end }}
      containers:
        - name: sync
          image: {{ include "kvraft.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - member
            - sync
            {{- range include "kvraft.endpoints" . | splitList "," }}
            - {{ . }}
            {{- end }}
            - --within={{ $name }}-{[0-9],1[0-4]}.{{ $domain }}:5001
            {{- /* Argo CD cannot run the check of checks.yaml. So until secure is chosen, an open cluster fails the hook. */}}
            {{- if kindIs "bool" .Values.secure }}
            - --optional-credentials
            {{- end }}
            - --timeout=30s
            - --yes
          env:
            - {name: KVRAFT_ENDPOINTS, value: {{ join "," $endpoints | quote }}}
            {{- if $isSecure }}
            {{- /* A command reads the key from the settings of a secure server that lists its endpoints. */}}
            - {name: KVRAFT_SERVERS, value: {{ join "," $endpoints | quote }}}
            - {name: KVRAFT_SECURE, value: "true"}
            - {name: KVRAFT_CLUSTERKEY, value: {{ toJson $keys | quote }}}
            {{- else if .Values.tls.secret }}
            - {name: KVRAFT_CACERT, value: /etc/kvraft-tls/ca.crt}
            {{- /* The running servers may require a certificate although the new values do not. */}}
            - {name: KVRAFT_CERT, value: /etc/kvraft-tls/tls.crt}
            - {name: KVRAFT_KEY_FILE, value: /etc/kvraft-tls/tls.key}
            {{- end }}
            {{- if .Values.auth.rootPasswordSecret }}
            - {name: KVRAFT_USER, value: root}
            - {name: KVRAFT_PASSWORD_FILE, value: /etc/kvraft-root/password}
            {{- end }}
          resources:
            requests: {cpu: 50m, memory: 64Mi}
            {{- /* A namespace with a quota of CPU limits admits no pod without one. */}}
            limits: {memory: 256Mi{{ with ((.Values.resources).limits).cpu }}, cpu: {{ quote . }}{{ end }}}
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext: {{- include "kvraft.securityContext" . | nindent 12 }}
          {{- with $secrets }}
          volumeMounts:
            {{- range $volume, $_ := . }}
            - {name: {{ $volume }}, mountPath: /etc/kvraft-{{ $volume }}, readOnly: true}
            {{- end }}
            {{- with $keyMounts }}{{ uniq . | toYaml | nindent 12 }}{{ end }}
      # Argo CD runs the hook before the first installation too, when the Secrets may not exist yet.
      volumes:
        {{- range $volume, $secret := . }}
        - name: {{ $volume }}
          secret: {secretName: {{ quote $secret }}, defaultMode: 288, optional: true}
        {{- end }}
        {{- with $keyVolumes }}{{ uniq . | toYaml | nindent 8 }}{{ end }}
          {{- end }}
{{- end }}
