{{- if not (or .Values.brokers .Values.strimzi.enabled) }}
{{- fail "set brokers to the address of your Kafka (host:port), or strimzi.enabled to true" }}
{{- end }}
{{- if and .Values.brokers .Values.strimzi.enabled }}
{{- fail "set either brokers or strimzi.enabled, not both" }}
{{- end }}
{{- if and .Values.rackFromZone (hasKey .Values.options "KAFKA_RACK") }}
{{- fail "set either rackFromZone or options.KAFKA_RACK, not both" }}
{{- end }}
{{- if hasKey .Values.options "MEMORY_MAX" }}
{{- fail "remove options.MEMORY_MAX, and set memory: the node derives MEMORY_MAX from that. To add memory for SQL, set sqlMemory. For another share, put MEMORY_MAX into a ConfigMap, and name that in envFrom (docs/PRODUCTION.md#kubernetes)" }}
{{- end }}
{{- with .Values.sqlMemory }}
{{- if hasKey $.Values.options "BITACORA_SQL_MEMORY_MAX" }}
{{- fail "set either sqlMemory or options.BITACORA_SQL_MEMORY_MAX, not both" }}
{{- end }}
{{- if lt (include "mebibytes" . | atoi) 768 }}
{{- fail "set sqlMemory to 768Mi or more: no SQL process starts with less" }}
{{- end }}
{{- if lt (include "mebibytes" $.Values.memory | atoi) 768 }}
{{- fail "with sqlMemory, set memory to 768Mi or more: a quarter of it has to hold the node's own 192 MiB" }}
{{- end }}
{{- end }}
{{- range $name, $_ := include "selector" . | fromYaml }}
{{- if hasKey $.Values.podLabels $name }}
{{- fail (printf "remove %s from podLabels: the chart finds its pods by that label" $name) }}
{{- end }}
{{- end }}
{{- if gt (int .Values.parts) (int .Values.replicas) }}
{{- fail "parts is more than replicas, so some keys would lack their nodes: set parts to 0, or raise replicas" }}
{{- end }}
{{- if and .Values.parts (not .Values.copies) }}
{{- fail "parts needs copies" }}
{{- end }}
{{- if and .Values.copies (eq (toString .Values.placement) "modulo") }}
{{- fail "only the placement stable is supported, and is the default. Remove placement, or set it to stable. Running nodes then keep other partitions: see the upgrade steps in CHANGELOG.md" }}
{{- end }}
{{- if gt (int .Values.copies) (int (.Values.parts | default .Values.replicas)) }}
{{- fail "copies is more than replicas: a key cannot be kept by more nodes than there are" }}
{{- end }}
{{- if and .Values.sqlPort (eq (int .Values.sqlPort) (int .Values.redisPort)) }}
{{- fail "give sqlPort and redisPort different numbers" }}
{{- end }}
{{- range .Values.extraVolumes }}
{{- if has .name (list "data" "secrets" "config" "kafka" "tls" "temporary-files") }}
{{- fail (printf "give the volume %s in extraVolumes another name: the chart uses that name for a volume of its own" .name) }}
{{- end }}
{{- end }}
{{- $_ := include "checkShards" . }}
{{- $security := fromYaml "{ runAsNonRoot: true, fsGroupChangePolicy: OnRootMismatch, seccompProfile: { type: RuntimeDefault } }" }}
{{- $imageUser := dict "runAsUser" 1000 "runAsGroup" 1000 "fsGroup" 1000 }}
{{- range $name, $value := ternary .Values.podSecurityContext $imageUser (hasKey .Values "podSecurityContext") }}
{{- $_ := set $security $name $value }}
{{- end }}
{{- $ownMounts := .Values.extraVolumeMounts | default list }}
{{- $needsTmp := true }}
{{- range $ownMounts }}
{{- if eq (clean .mountPath) "/tmp" }}{{ $needsTmp = false }}{{ end }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ .Release.Name }}-nodes
  # Nodes do not wait for each other to start. Updates still replace one at a time.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "selector" . | nindent 6 }}
  template:
    metadata:
      # Without versions: a new chart alone is no reason to restart nodes.
      labels:
        {{- include "selector" . | nindent 8 }}
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with .Values.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- with include "serviceAccount" . }}
      serviceAccountName: {{ . | quote }}
      {{- end }}
      # Nodes do not use the API of Kubernetes. The clouds mount tokens of their own for their roles.
      automountServiceAccountToken: false
      # A Service named redis or api in the namespace would otherwise set REDIS_PORT or API_PORT.
      enableServiceLinks: false
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.imagePullSecret }}
      imagePullSecrets:
        - name: {{ . | quote }}
      {{- end }}
      securityContext: {{- toYaml $security | nindent 8 }}
      {{- with .Values.affinity }}
      affinity: {{- toYaml . | nindent 8 }}
      {{- end }}
      topologySpreadConstraints:
        {{- range .Values.topologySpreadConstraints }}
        {{- $selector := .labelSelector | default (dict "matchLabels" (include "selector" $ | fromYaml)) }}
        - {{- toYaml (set (deepCopy .) "labelSelector" $selector) | nindent 10 }}
        {{- else }}
        {{- range list "topology.kubernetes.io/zone" "kubernetes.io/hostname" }}
        - topologyKey: {{ . }}
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "selector" $ | nindent 14 }}
        {{- end }}
        {{- end }}
      terminationGracePeriodSeconds: {{ add (.Values.stopSeconds | default 60) (include "drainSeconds" .) }}
      containers:
        - name: node
          image: {{ .Values.image | quote }}
          {{- with .Values.envFrom }}
          envFrom: {{- toYaml . | nindent 12 }}
          {{- end }}
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: NODENAME
              value: $(POD_NAME).{{ .Release.Name }}-nodes.{{ .Release.Namespace }}.svc
            - name: ACCESS_FILE
              value: /secrets/access.txt
            - name: CLUSTER_SECRET_FILE
              value: /secrets/cluster-secret
            {{- if or .Values.tables .Values.views .Values.issuers }}
            - name: CONFIG_FILE
              value: /config/bitacora.yaml
            {{- end }}
            {{- with .Values.redisPort }}
            - name: REDIS_PORT
              value: {{ . | quote }}
            {{- end }}
            {{- with .Values.sqlPort }}
            - name: BITACORA_SQL_PORT
              value: {{ . | quote }}
            {{- end }}
            {{- with .Values.sqlMemory }}
            - name: BITACORA_SQL_MEMORY_MAX
              value: {{ include "mebibytes" . }}MiB
            {{- if not (hasKey $.Values.options "BITACORA_SQL_PROCESSES_MAX") }}
            - name: BITACORA_SQL_PROCESSES_MAX
              value: {{ include "sqlProcesses" $ | quote }}
            {{- end }}
            {{- end }}
            {{- if .Values.rackFromZone }}
            - name: KAFKA_RACK
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['topology.kubernetes.io/zone']
            {{- end }}
            {{- if .Values.copies }}
            - name: SHARD
              value: $(POD_NAME)/{{ .Values.parts | default .Values.replicas }}
            - name: REPLICAS
              value: {{ .Values.copies | quote }}
            {{- end }}
            {{- if .Values.strimzi.enabled }}
            - name: BROKER_LIST
              value: {{ .Release.Name }}-kafka-bootstrap:9093
            - name: KAFKA_SSL
              value: "true"
            - name: KAFKA_SSL_CA_FILE
              value: /kafka/ca.crt
            - name: KAFKA_SSL_CERT_FILE
              value: /kafka/user.crt
            - name: KAFKA_SSL_KEY_FILE
              value: /kafka/user.key
            {{- else }}
            - name: BROKER_LIST
              value: {{ .Values.brokers | quote }}
            {{- end }}
            {{- if .Values.tlsSecret }}
            - name: API_TLS_CERT_FILE
              value: /tls/tls.crt
            - name: API_TLS_KEY_FILE
              value: /tls/tls.key
            - name: NODE_EXTRA_CA_CERTS
              value: /tls/ca.crt
            {{- end }}
            {{- range $name, $value := .Values.options }}
            - name: {{ $name }}
              value: {{ ternary $value (toJson $value) (kindIs "string" $value) | quote }}
            {{- end }}
          ports:
            - name: http
              containerPort: 8082
            - name: avro
              containerPort: 8182
            {{- with .Values.redisPort }}
            - name: redis
              containerPort: {{ . }}
            {{- end }}
            {{- with .Values.sqlPort }}
            - name: sql
              containerPort: {{ . }}
            {{- end }}
          readinessProbe:
            httpGet:
              path: /health/ready
              port: http
              scheme: {{ ternary "HTTPS" "HTTP" (ne .Values.tlsSecret "") }}
            periodSeconds: 5
            timeoutSeconds: 3
          # Does not depend on Kafka. A node that reads a large topic is alive, too.
          livenessProbe:
            httpGet:
              path: /health/live
              port: http
              scheme: {{ ternary "HTTPS" "HTTP" (ne .Values.tlsSecret "") }}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          lifecycle:
            # Clients connect until every machine knows that this node is going to stop.
            preStop:
              sleep:
                seconds: 5
          resources:
            requests:
              cpu: {{ .Values.cpu }}
              memory: {{ include "containerMemory" . }}
            # The node derives MEMORY_MAX from this limit.
            limits:
              memory: {{ include "containerMemory" . }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: data
              mountPath: /data
            - name: secrets
              mountPath: /secrets
              readOnly: true
            {{- if or .Values.tables .Values.views .Values.issuers }}
            # The whole folder, because Kubernetes never updates a file that is mounted by subPath.
            - name: config
              mountPath: /config
              readOnly: true
            {{- end }}
            {{- if .Values.strimzi.enabled }}
            - name: kafka
              mountPath: /kafka
              readOnly: true
            {{- end }}
            {{- if .Values.tlsSecret }}
            - name: tls
              mountPath: /tls
              readOnly: true
            {{- end }}
            {{- if $needsTmp }}
            # READ_THREADS needs a temporary folder, and the root file system is read-only.
            - name: temporary-files
              mountPath: /tmp
            {{- end }}
            {{- with $ownMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - name: secrets
          secret:
            secretName: {{ include "secret" . | quote }}
            defaultMode: 0440
        {{- if or .Values.tables .Values.views .Values.issuers }}
        - name: config
          configMap:
            name: {{ .Release.Name }}-config
        {{- end }}
        {{- if .Values.strimzi.enabled }}
        - name: kafka
          projected:
            defaultMode: 0440
            sources:
              - secret:
                  name: {{ .Release.Name }}-cluster-ca-cert
                  items:
                    - key: ca.crt
                      path: ca.crt
              - secret:
                  name: {{ .Release.Name }}-nodes
                  items:
                    - key: user.crt
                      path: user.crt
                    - key: user.key
                      path: user.key
        {{- end }}
        {{- with .Values.tlsSecret }}
        - name: tls
          secret:
            secretName: {{ . | quote }}
            defaultMode: 0440
        {{- end }}
        {{- if $needsTmp }}
        - name: temporary-files
          emptyDir: {}
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storageClass }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.storage }}
