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

{{/* "helm upgrade --reuse-values" from an earlier chart leaves newer values out, so templates must work without them. */}}
{{- define "hasNetworkPolicy" -}}
{{ if dig "enabled" true (.Values.networkPolicy | default dict) }}true{{ end }}
{{- end }}

{{/*
Fails if the upgrade would leave partitions without a node while the pods restart. Pods may be added, and pods may be removed once
the others no longer count on them. A change between whole tables and parts gets a warning, which this template prints for NOTES.txt.
`lookup` finds nothing in "helm template".
*/}}
{{- define "checkShards" }}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name }}
{{- if and $running $running.spec.replicas }}
  {{- $was := 0 }}
  {{- range $running.spec.template.spec.containers }}
    {{- range .env }}
      {{- if eq .name "SHARD" }}{{ $was = int (base .value) }}{{ end }}
    {{- end }}
  {{- end }}
  {{- $total := ternary 0 (int (.Values.parts | default .Values.replicas)) (not .Values.copies) }}
  {{- $version := dig "metadata" "labels" "app.kubernetes.io/version" .Chart.AppVersion $running }}
  {{- $before := ternary "whole tables" (printf "%d parts" $was) (eq $was 0) }}
  {{- $after := ternary "whole tables" (printf "%d parts" $total) (eq $total 0) }}
  {{- $status := $running.status | default dict }}
  {{- $isRestarting := ne (toString $status.currentRevision) (toString $status.updateRevision) }}
  {{- if and $was (ne $version .Chart.AppVersion) (semverCompare "<0.7.0" $version) }}
    {{- /* With Strimzi, a second release would have another, empty Kafka. */}}
    {{- $cure := ternary "Stop" "Install a second release beside this one, and move the clients there (docs/UPGRADING.md). Or stop" .Values.strimzi.enabled }}
    {{- fail (printf "the running nodes of %s keep parts of tables, and do not answer newer nodes. %s all nodes first: kubectl scale statefulset %s --namespace %s --replicas=0" $version $cure .Release.Name .Release.Namespace) }}
  {{- else if or (eq $was 0) (eq $total 0) }}
    {{- if ne $was $total }}
      {{- printf "The nodes change from %s to %s. Some keys may be unavailable until the last pod is replaced." $before $after }}
    {{- end }}
  {{- else if lt (int .Values.replicas) $was }}
    {{- fail (printf "replicas would remove pods whose keys the others do not keep yet. First upgrade with replicas=%d and parts=%d, and wait until all pods have restarted" $was (int .Values.replicas)) }}
  {{- else if and $isRestarting (lt (int .Values.replicas) (int $running.spec.replicas)) }}
    {{- fail (printf "replicas would remove pods while the others still restart. Wait first: kubectl rollout status statefulset %s --namespace %s" .Release.Name .Release.Namespace) }}
  {{- end }}
{{- end }}
{{- end }}
