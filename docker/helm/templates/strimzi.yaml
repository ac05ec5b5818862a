{{- if .Values.strimzi.enabled }}
# Strimzi gives these labels to the brokers too, so none may change with the chart: that would restart them.
apiVersion: kafka.strimzi.io/v1
kind: Kafka
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "selector" . | nindent 4 }}
spec:
  kafka:
    listeners:
      - name: tls
        port: 9093
        type: internal
        tls: true
        # Kafka's clients need a KafkaUser.
        authentication:
          type: tls
    config:
      auto.create.topics.enable: false
      default.replication.factor: 3
      min.insync.replicas: 2
      offsets.topic.replication.factor: 3
      transaction.state.log.replication.factor: 3
      transaction.state.log.min.isr: 2
  entityOperator:
    userOperator: {}
---
apiVersion: kafka.strimzi.io/v1
kind: KafkaNodePool
metadata:
  name: {{ .Release.Name }}-kafka
  labels:
    {{- include "selector" . | nindent 4 }}
    strimzi.io/cluster: {{ .Release.Name }}
spec:
  replicas: 3
  roles: [controller, broker]
  storage:
    type: persistent-claim
    size: {{ .Values.strimzi.storage }}
    {{- with .Values.storageClass }}
    class: {{ . | quote }}
    {{- end }}
    # The data stays when somebody uninstalls the release.
    deleteClaim: false
  template:
    pod:
      # Two copies on one machine would be lost together.
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels:
              strimzi.io/cluster: {{ .Release.Name }}
              strimzi.io/pool-name: {{ .Release.Name }}-kafka
---
apiVersion: kafka.strimzi.io/v1
kind: KafkaUser
metadata:
  name: {{ .Release.Name }}-nodes
  labels:
    {{- include "selector" . | nindent 4 }}
    strimzi.io/cluster: {{ .Release.Name }}
spec:
  authentication:
    type: tls
{{- end }}
