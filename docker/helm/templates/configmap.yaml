{{- $_ := include "checkYaml" . }}
{{- if .Values.tables }}
{{- range list "KAFKA_TOPIC" "CONFIG_FILE" }}
{{- if hasKey $.Values.options . }}
{{- fail (printf "set either tables or options.%s, not both" .) }}
{{- end }}
{{- end }}
{{- if and (kindIs "map" .Values.tables) (not (hasKey .Values.tables (toString .Values.options.DEFAULT_TABLE))) }}
{{- fail "set options.DEFAULT_TABLE to one of the tables: Helm sorts them, so a new table could otherwise become the default" }}
{{- end }}
{{- end }}
{{- if or .Values.tables .Values.views .Values.issuers }}
{{- if hasKey .Values.options "CONFIG_FILE" }}
{{- fail "with options.CONFIG_FILE, put views and issuers into that file" }}
{{- end }}
# The pods have no checksum of this: nodes follow its changes without a restart.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}-config
  labels: {{- include "labels" . | nindent 4 }}
data:
  bitacora.yaml: |
    {{- range $name := list "tables" "views" "issuers" }}
    {{- with index $.Values $name }}
    {{ $name }}: {{- ternary . (toYaml .) (kindIs "string" .) | nindent 6 }}
    {{- end }}
    {{- end }}
{{- end }}
