{{- if include "hasNetworkPolicy" . }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector: {}
        {{- with .Values.allowFrom }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      ports:
        - port: http
        - port: avro
        {{- if .Values.redisPort }}
        - port: redis
        {{- end }}
        {{- if .Values.sqlPort }}
        - port: sql
        {{- end }}
{{- else if .Values.allowFrom }}
{{- fail "allowFrom needs networkPolicy.enabled=true: without the policy, everybody can connect" }}
{{- end }}
