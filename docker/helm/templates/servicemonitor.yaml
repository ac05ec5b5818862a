{{- if .Values.serviceMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ .Release.Name }}
  labels:
    {{- include "labels" . | nindent 4 }}
    {{- with .Values.serviceMonitor.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  selector:
    matchLabels:
      {{- include "selector" . | nindent 6 }}
      app.kubernetes.io/component: nodes
  endpoints:
    - port: http
      authorization:
        credentials:
          name: {{ include "secret" . | quote }}
          key: metrics-token
      {{- with .Values.tlsSecret }}
      scheme: https
      tlsConfig:
        # Prometheus connects to the addresses of pods, for which no certificate is valid.
        serverName: {{ $.Release.Name }}.{{ $.Release.Namespace }}.svc
        ca:
          secret:
            name: {{ . | quote }}
            key: ca.crt
      {{- end }}
{{- end }}
