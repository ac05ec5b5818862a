{{/*
Helm reads values as YAML 1.1, and a template never sees what was typed: NO arrives as false, 0123 as 83, and a long id rounded.
This template fails for a long number, and for a doubtful value in `views` or `issuers`. Earlier charts accepted doubtful values in
`options` and `tables`, where they may be what the user typed. So it only prints a line for each of those, and NOTES.txt shows the lines.
*/}}
{{- define "checkYaml" }}
{{- $switches := "^(BITACORA_)?(KAFKA_SSL|CREATE_TOPIC|ALLOW_RETENTION|READ_ONLY|REDIS_SPLIT_TRANSACTIONS|REDIS_ATOMIC_MSET|REDIS_PREFIXES|REDIS_ALLOW_FLUSH|STRICT_COLUMNS|STRICT_READINESS|STRICT_CLUSTER_NAME|FIT_MEMORY|NEWEST_SCHEMA|RECORD_AUTHOR|ORDERED_INDEX|READY_FROM_SNAPSHOT|PACK)$" }}
{{- range $name, $value := .Values.options }}
  {{- $path := print "options." $name }}
  {{- if kindIs "bool" $value }}
    {{- if not (regexMatch $switches $name) }}{{ printf "\n  %s: %v" $path $value }}{{ end }}
  {{- else if kindIs "float64" $value }}
    {{- include "checkDigits" (list $path $value) }}
    {{- if not (regexMatch "_(MS|MAX|PARTITIONS|THREADS)$" $name) }}{{ printf "\n  %s: %s" $path (toJson $value) }}{{ end }}
  {{- end }}
{{- end }}
{{- range $section := list "tables" "views" "issuers" }}
  {{- include "checkValue" (dict "section" $section "path" $section "value" (index $.Values $section) "isInFilter" false) }}
{{- end }}
{{- range $name := list "podLabels" "podAnnotations" "nodeSelector" }}
  {{- range $key, $_ := index $.Values $name }}
    {{- if has $key (list "true" "false") }}{{ printf "\n  the name %s.%s" $name $key }}{{ end }}
  {{- end }}
{{- end }}
{{- end }}

{{/* Fails for a number that is too long for a float to hold exactly. The arguments are its path and the number. */}}
{{- define "checkDigits" }}
{{- if ge (maxf (last .) (mulf (last .) -1)) 9007199254740992.0 }}
  {{- fail (printf "Helm rounds the long number in %s. Put it in quotes. If a filter needs it as a number, give the whole section as a text, as values.yaml shows" (first .)) }}
{{- end }}
{{- end }}

{{/* Checks one value of `tables`, `views` or `issuers`, with all that it holds. It also gives each relation its `on` back. */}}
{{- define "checkValue" }}
{{- $asText := printf "give all of %s as a text (\"%s: |\"), as values.yaml shows" .section .section }}
{{- if kindIs "map" .value }}
  {{- $isRelation := and (eq .section "tables") (not .isInFilter) (regexMatch "\\.(relations|include)\\.[^.]+$" .path) (hasKey .value "table") }}
  {{- if and $isRelation (hasKey .value "true") (not (hasKey .value "on")) }}
    {{- $_ := set .value "on" (get .value "true") }}
    {{- $_ := unset .value "true" }}
  {{- end }}
  {{- range $key, $value := .value }}
    {{- $path := print $.path "." $key }}
    {{- $isBoolean := has $key (list "true" "false") }}
    {{- if or (regexMatch "^-?[0-9.]+e\\+[0-9]+$" $key) (and $isBoolean (ne $.section "tables")) }}
      {{- fail (printf "Helm has read a name in %s as %s, as it does with on, off, yes, no, y, n and long numbers. Put the name in quotes. If it really is %s, %s" $.path $key $key $asText) }}
    {{- else if or $isBoolean (regexMatch "^-?[0-9.]+$" $key) }}
      {{- printf "\n  the name %s" $path }}
    {{- end }}
    {{- $isInFilter := or $.isInFilter (and (eq $key "where") (ne $.path $.section)) }}
    {{- include "checkValue" (dict "section" $.section "path" $path "value" $value "isInFilter" $isInFilter) }}
  {{- end }}
{{- else if kindIs "slice" .value }}
  {{- range $index, $value := .value }}
    {{- include "checkValue" (dict "section" $.section "path" (printf "%s[%d]" $.path $index) "value" $value "isInFilter" $.isInFilter) }}
  {{- end }}
{{- else if kindIs "bool" .value }}
  {{- if and .isInFilter (not (hasSuffix ".$exists" .path)) }}
    {{- if eq .section "views" }}
      {{- fail (printf "Helm has read %s as %v, as it also does with on, off, yes, no, y and n, so the view could show the wrong rows. If you mean a text, put it in quotes. If you mean %v, %s" .path .value .value $asText) }}
    {{- end }}
    {{- printf "\n  %s: %v" .path .value }}
  {{- end }}
{{- else if kindIs "float64" .value }}
  {{- include "checkDigits" (list .path .value) }}
  {{- if and (not .isInFilter) (ne .section "tables") }}
    {{- fail (printf "put the value of %s in quotes: Helm has read it as the number %s" .path (toJson .value)) }}
  {{- else if or .isInFilter (not (regexMatch "\\.(limit|kafkaPartitions)$" .path)) }}
    {{- printf "\n  %s: %s" .path (toJson .value) }}
  {{- end }}
{{- end }}
{{- end }}
