{{- define "selector" -}}
app.kubernetes.io/name: {{ .Chart.Name }}
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "labels" -}}
{{ include "selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version | replace "+" "_" }}
{{- end }}

{{- define "secret" -}}
{{ .Values.secret | default .Release.Name }}
{{- end }}

{{- define "serviceAccount" -}}
{{ .Values.serviceAccount.name | default (ternary .Release.Name "" .Values.serviceAccount.create) }}
{{- end }}

{{/* Converts a size such as 2Gi to a number of MiB. */}}
{{- define "mebibytes" -}}
{{ mul (regexFind "^[0-9]+" . | atoi) (get (dict "Mi" 1 "Gi" 1024 "Ti" 1048576) (trunc -2 .)) }}
{{- end }}

{{/* The number of SQL processes for which the container gets sqlMemory. */}}
{{- define "sqlProcesses" -}}
{{ dig "BITACORA_SQL_PROCESSES_MAX" 1 .Values.options | int }}
{{- end }}

{{/* BITACORA_DRAIN_MS in seconds, rounded up. A pod gets this time on top of stopSeconds. */}}
{{- define "drainSeconds" -}}
{{ div (add (dig "BITACORA_DRAIN_MS" 0 .Values.options | int) 999) 1000 }}
{{- end }}

{{- define "containerMemory" -}}
{{- if .Values.sqlMemory -}}
{{ add (include "mebibytes" .Values.memory) (mul (include "mebibytes" .Values.sqlMemory) (include "sqlProcesses" .)) }}Mi
{{- else -}}
{{ .Values.memory }}
{{- end }}
{{- end }}

{{/* Not empty if the nodes divide the container's memory themselves. */}}
{{- define "fitsMemory" -}}
{{- $setting := dig "BITACORA_FIT_MEMORY" (not (empty .Values.options.BITACORA_DEFAULTS)) .Values.options -}}
{{ if regexMatch "^(?i)(true|yes|on|1)$" (toString $setting) }}true{{ end }}
{{- end }}

{{/* "helm upgrade --reuse-values" from an earlier chart leaves newer values out, so templates must work without them. */}}
{{- define "hasNetworkPolicy" -}}
{{ if dig "enabled" true (.Values.networkPolicy | default dict) }}true{{ end }}
{{- end }}

{{/*
Fails if the upgrade would change the total of SHARD while nodes run. Nodes with different totals ignore each other, so some keys would
have no node until the last pod is replaced. An upgrade that only turns SHARD on or off goes through, as with earlier charts, and this
template prints a warning for NOTES.txt. `lookup` finds nothing in "helm template".
*/}}
{{- define "checkShards" }}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name }}
{{- if and $running $running.spec.replicas }}
  {{- $before := "whole tables" }}
  {{- range $running.spec.template.spec.containers }}
    {{- range .env }}
      {{- if eq .name "SHARD" }}{{ $before = printf "%s parts" (base .value) }}{{ end }}
    {{- end }}
  {{- end }}
  {{- $after := ternary "whole tables" (printf "%d parts" (int .Values.replicas)) (not .Values.copies) }}
  {{- if eq $before $after }}
  {{- else if has "whole tables" (list $before $after) }}
    {{- printf "The nodes change from %s to %s. Some keys may be unavailable until the last pod is replaced." $before $after }}
  {{- else }}
    {{- fail (printf "replicas would change the running nodes from %s to %s, and keys would be unavailable meanwhile. Install a second release with the new values, and move the clients to it. Or stop all nodes first: kubectl scale statefulset %s --namespace %s --replicas=0" $before $after .Release.Name .Release.Namespace) }}
  {{- end }}
{{- end }}
{{- end }}
