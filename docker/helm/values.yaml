# Helm reads values as YAML 1.1: without quotes, on, off, yes, no, y and n are booleans, 0123 is 83, and long numbers are rounded. Put
# such texts in quotes. The chart refuses long numbers, and doubtful values in `views` and `issuers`. The notes of "helm install" list the rest.

# The image of the nodes. In a clone, build it with docker/Dockerfile, and push it to a registry that your cluster can read.
image: bitacora:0.7.0
# Secret with the login to this registry.
imagePullSecret: ""

# Every node has all data, so more nodes serve more reads and survive more failures.
replicas: 3
# For topics that are too large for one node: how many nodes keep each key. With 0, every node keeps all keys.
# A change from or to 0 can make some keys unavailable until the last pod is replaced. docs/CLUSTER.md has a way that avoids this.
copies: 0
# With copies: among how many pods the keys are divided. 0 means `replicas`. To grow, raise `replicas`. To shrink, first set `parts` to the
# new number, wait for the restarts, and then lower `replicas`. The chart checks that order, but it cannot check "kubectl scale", or
# "helm template", which Argo CD uses.
parts: 0

# Kafka brokers to connect to first, as host:port,host:port. Required unless strimzi.enabled is true.
brokers: ""

# Have Strimzi's operator run a Kafka for this release: three brokers on three machines, and a write needs two of them.
strimzi:
  enabled: false
  # Disk of each broker.
  storage: 100Gi

# Secret with what nobody else may know, by default the one with the name of the release. Nodes start when it exists:
#   access.txt       tokens and their rights, as "bitacora access add" writes them
#   cluster-secret   at least 16 random characters, with which nodes sign what they tell each other
#   metrics-token    only for serviceMonitor: a token of access.txt, which needs no rights
# Nodes find everything in it under /secrets, so it can also have files that `options` names.
secret: ""

# Secret of type kubernetes.io/tls. Nodes then speak TLS only. The certificate must be valid for RELEASE.NAMESPACE.svc and
# *.RELEASE-nodes.NAMESPACE.svc. If its authority is your own, the Secret also needs ca.crt.
tlsSecret: ""

# Options of "bitacora start" by the names of their variables (docs/CONFIGURATION.md), for example:
#   KAFKA_TOPIC: profiles,prices
#   KAFKA_SASL_PASSWORD_FILE: /secrets/kafka-password
options: {}

# Secrets and ConfigMaps whose entries become variables of the nodes, as in a container. The chart cannot check them. Its own variables
# and `options` win over those of the same name, but a name with the prefix BITACORA_ wins over the plain one. For example:
#   - secretRef: { name: kafka-login }
envFrom: []

# More volumes for the pods, and where the nodes see them, as in a Pod. For example, for options.BITACORA_SCHEMA_PATH:
#   extraVolumes: [{ name: schemas, configMap: { name: schemas } }]
#   extraVolumeMounts: [{ name: schemas, mountPath: /schemas, readOnly: true }]
extraVolumes: []
extraVolumeMounts: []

# Tables with settings of their own, in place of options.KAFKA_TOPIC (docs/CONFIGURATION.md). They need options.DEFAULT_TABLE. Nodes
# get them from a ConfigMap, and follow a change within two minutes, without a restart. Pods restart only if you add the first
# or remove the last of `tables`, `views` and `issuers`. For example:
#   products: { topic: products-2026-12-25, valueFormat: json }
#   customers: {}
tables: {}

# Views (docs/VIEWS.md) and the issuers of JWTs (docs/ACCESS.md). Nodes get them from the same ConfigMap. For example:
#   my_orders: { table: orders, where: { company_id: { $claim: company } }, fields: [id, total] }
views: {}
#   acme: { url: "https://login.example.com/realms/acme", audience: bitacora }
issuers: {}

# Each of `tables`, `views` and `issuers` can also be a text, which reaches the nodes as you typed it. A view needs this form if its
# filter has true, false or a number of 16 digits or more. Prefer it for every filter.
#   views: |
#     norway: { table: orders, where: { country: NO, paid: true }, fields: [id, total] }

# Set KAFKA_RACK to the zone of each pod, so that nodes read from a replica in their own zone. The brokers' racks must have the
# names of the zones. Pods get the label topology.kubernetes.io/zone from Kubernetes 1.35 on; without it, nodes read from the leaders.
rackFromZone: false

# Port for clients of Redis (docs/REDIS.md), usually 6379. 0: none.
redisPort: 0

# Port for clients of PostgreSQL (docs/SQL.md), usually 5432. 0: none. SQL also needs `sqlMemory`.
sqlPort: 0

# The identity of the nodes, for example for an IAM role. By default, it is the default account of the namespace.
serviceAccount:
  # Create the account. Otherwise `name` is one that exists.
  create: false
  # With `create`, by default the name of the release.
  name: ""
  # Only with `create`, for example eks.amazonaws.com/role-arn.
  annotations: {}

# As in a Pod. They apply to the nodes, not to Strimzi's brokers.
podAnnotations: {}
podLabels: {}
nodeSelector: {}
tolerations: []
affinity: {}
# By default, nodes spread over zones and machines where they can. A list here replaces that. An entry without a labelSelector
# selects the nodes of this release. For example:
#   - { topologyKey: topology.kubernetes.io/zone, maxSkew: 1, whenUnsatisfiable: DoNotSchedule }
topologySpreadConstraints: []

# The user of the nodes, and other fields of a Pod's securityContext. Nodes read their Secrets and write to their disks through fsGroup.
# Where the cluster assigns the ids, as OpenShift does, set all three to null.
podSecurityContext:
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000

# Memory of each node. The node divides it between tables, SQL and itself (docs/PRODUCTION.md#sizing).
memory: 2Gi
# Memory for a SQL process, such as 1Gi, and at least 768Mi. The container gets it on top of `memory`. Clients with different rights
# take turns in one process, unless options.BITACORA_SQL_PROCESSES_MAX asks for more: each then adds this much. Without this value,
# a node with about 2Gi or more reserves a part of `memory` for SQL (docs/PRODUCTION.md#memory-for-sql).
sqlMemory: ""
# Processors that each node is sure to get. It may use more.
cpu: 500m
# Disk of each node for two snapshots, which make a restart quick.
storage: 4Gi
# How long a pod may take to stop. It needs up to 20 s, and the time for its last snapshots (bitacora_snapshot_duration_seconds).
# The chart adds options.BITACORA_DRAIN_MS. If that variable comes from `envFrom`, add it here yourself.
stopSeconds: 60
# Storage class of all disks, by default that of the cluster.
storageClass: ""

# The Service for clients.
service:
  # For example cloud.google.com/backend-config, by which GKE's Ingress gets a longer timeout for live results.
  annotations: {}

# An Ingress for the HTTP API and the console. It cannot carry the ports of Avro, Redis and PostgreSQL.
# Name the namespace of the ingress controller in `allowFrom`.
ingress:
  enabled: false
  # By default, the cluster's default class.
  className: ""
  # Live results need a controller that keeps connections open and does not buffer responses. With `tlsSecret`, the controller must
  # also speak HTTPS to the nodes. Most controllers take both from annotations.
  annotations: {}
  # For example, [{ host: db.example.com }]. An entry may have `paths`, by default [{ path: /, pathType: Prefix }].
  hosts: []
  # As in an Ingress, for example [{ secretName: db-certificate, hosts: [db.example.com] }].
  tls: []

# A NetworkPolicy lets only pods of the same namespace and those of `allowFrom` connect. Turn it off if you have policies of your own.
networkPolicy:
  enabled: true

# Who can connect to the nodes besides pods of the same namespace, as the `from` of a NetworkPolicy. Prometheus usually needs it:
#   - namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: monitoring } }
allowFrom: []

# Have the Prometheus operator collect the metrics of the nodes and raise alerts, and Grafana show a dashboard (docs/PRODUCTION.md).
serviceMonitor:
  enabled: false
  # Labels by which your Prometheus selects its monitors and rules.
  labels: {}
