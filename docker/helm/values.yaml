# Build the image with docker/Dockerfile, and push it to a registry that your cluster can read.
image: bitacora:0.3.0
# Secret with the login to this registry.
imagePullSecret: ""

# Every node has all data, so more nodes serve more reads and survive more failures.
replicas: 3
# For topics that are too large for one node: how many nodes keep each key. 0: all of them.
copies: 0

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

# Tables with settings of their own, in place of options.KAFKA_TOPIC (docs/CONFIGURATION.md). They need options.DEFAULT_TABLE. Nodes
# get them from a ConfigMap, and follow a change within two minutes, without a restart. For example:
#   products: { topic: products-2026-12-25, valueFormat: json }
#   customers: {}
tables: {}

# Views (docs/VIEWS.md) and the issuers of JWTs (docs/ACCESS.md). Nodes get them from the same ConfigMap. For example:
#   my_orders: { table: orders, where: { company_id: { $claim: company } }, fields: [id, total] }
views: {}
#   acme: { url: "https://login.example.com/realms/acme", audience: bitacora }
issuers: {}

# Set KAFKA_RACK to the zone of each pod, so that nodes read from a replica in their own zone. The brokers' racks must have the
# names of the zones. Pods get the label topology.kubernetes.io/zone from Kubernetes 1.35 on; without it, nodes read from the leaders.
rackFromZone: false

# Port for clients of Redis (docs/REDIS.md), usually 6379. 0: none.
redisPort: 0

# Port for clients of PostgreSQL (docs/SQL.md), usually 5432. 0: none. SQL needs a `memory` of at least 4Gi.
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

# Memory of each node. Keys and values may take three quarters of it. SQL needs 4Gi, or a lower options.MEMORY_MAX (docs/SQL.md).
memory: 2Gi
# Processors that each node is sure to get. It may use more.
cpu: 500m
# Disk of each node for two snapshots, which make a restart quick.
storage: 4Gi
# Storage class of all disks, by default that of the cluster.
storageClass: ""

# Who can connect to the nodes besides pods of the same namespace, as the `from` of a NetworkPolicy. Prometheus usually needs it:
#   - namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: monitoring } }
allowFrom: []

# Have the Prometheus operator collect the metrics of the nodes and raise alerts, and Grafana show a dashboard (docs/MONITORING.md).
serviceMonitor:
  enabled: false
  # Labels by which your Prometheus selects its monitors and rules.
  labels: {}
