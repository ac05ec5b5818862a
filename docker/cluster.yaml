# Three Kafka brokers with three controllers, and three nodes at http://127.0.0.1:8082, 8083 and 8084. Run this from the repository root:
#
#   export COMPOSE_FILE=docker/cluster.yaml
#   docker compose up --build --detach
#   docker compose exec node1 bitacora access add me admin
#
# The last command prints your token. Nobody can read or write without one: see docs/ACCESS.md. docs/CLUSTER.md says how to run the cluster.
name: bitacora

x-kafka-environment: &kafka-environment
  CLUSTER_ID: Ea5JznBROTQYVx1DRXPHSw
  KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS: controller1:19093,controller2:19093,controller3:19093
  KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
  KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT
  KAFKA_LOG_DIRS: /var/lib/kafka/data
  # Three brokers keep each record, and a write succeeds when two have it. So any one broker may fail.
  KAFKA_DEFAULT_REPLICATION_FACTOR: "3"
  KAFKA_MIN_INSYNC_REPLICAS: "2"
  # A broker that lacks records never becomes leader, even if no other one is left.
  KAFKA_UNCLEAN_LEADER_ELECTION_ENABLE: "false"
  # Otherwise, a client that asks for a deleted topic creates it again, without compaction.
  KAFKA_AUTO_CREATE_TOPICS_ENABLE: "false"

x-kafka: &kafka
  image: apache/kafka:4.4.0
  # Kafka's tools are here.
  working_dir: /opt/kafka/bin
  restart: unless-stopped
  # A broker that ends in order first hands its partitions to others.
  stop_grace_period: 1m

x-broker: &broker
  <<: *kafka
  # A broker that starts during the controllers' first election may fail to register. It then restarts after a minute.
  depends_on:
    controller1: { condition: service_healthy }
    controller2: { condition: service_healthy }
    controller3: { condition: service_healthy }
  healthcheck: &healthcheck
    test: ["CMD", "bash", "-c", "</dev/tcp/localhost/19092"]
    interval: 5s
    timeout: 5s
    retries: 12
    start_period: 30s

x-broker-environment: &broker-environment
  <<: *kafka-environment
  KAFKA_PROCESS_ROLES: broker

# Separate controllers, as Kafka recommends: brokers can come and go without a change of the quorum.
x-controller: &controller
  <<: *kafka
  # The image prepares disks only for a quorum that can't change. So its setup only writes the settings here, and then fails.
  command:
    - bash
    - -ec
    - |
      ./kafka-run-class.sh kafka.docker.KafkaDockerWrapper setup --default-configs-dir /etc/kafka/docker \
        --mounted-configs-dir /mnt/shared/config --final-configs-dir /opt/kafka/config >/dev/null 2>&1 || true
      ./kafka-storage.sh format --ignore-formatted --cluster-id "$$CLUSTER_ID" --config /opt/kafka/config/server.properties $$FORMAT_FLAGS
      exec ./kafka-server-start.sh /opt/kafka/config/server.properties
  healthcheck:
    <<: *healthcheck
    test: ["CMD", "bash", "-c", "</dev/tcp/localhost/19093"]

x-controller-environment: &controller-environment
  <<: *kafka-environment
  KAFKA_PROCESS_ROLES: controller
  KAFKA_LISTENERS: CONTROLLER://:19093
  KAFKA_HEAP_OPTS: -Xmx512m
  # Id, address and disk of the first controllers.
  FORMAT_FLAGS: "--initial-controllers=\
    101@controller1:19093:wtfCc79b0AMYa4uXcfi4cw,\
    102@controller2:19093:AVknXfdjOxiVFJTUqmrHlA,\
    103@controller3:19093:0UVQotUKIPIqsdYifsDN6w"

x-bitacora: &bitacora
  image: bitacora:local
  build:
    context: ..
    dockerfile: docker/Dockerfile
  volumes: ["secrets:/secrets"]

x-node: &node
  <<: *bitacora
  depends_on:
    secrets: { condition: service_completed_successfully }
    kafka1: { condition: service_healthy }
    kafka2: { condition: service_healthy }
    kafka3: { condition: service_healthy }
  restart: unless-stopped

x-node-environment: &node-environment
  BROKER_LIST: kafka1:19092,kafka2:19092,kafka3:19092
  API_HOST: 0.0.0.0
  API_PORT: "8082"
  ACCESS_FILE: /secrets/access.txt
  CLUSTER_SECRET_FILE: /secrets/cluster-secret

services:
  controller1:
    <<: *controller
    environment:
      <<: *controller-environment
      KAFKA_NODE_ID: "101"
      KAFKA_ADVERTISED_LISTENERS: CONTROLLER://controller1:19093
    volumes: ["controller1-data:/var/lib/kafka/data"]

  controller2:
    <<: *controller
    environment:
      <<: *controller-environment
      KAFKA_NODE_ID: "102"
      KAFKA_ADVERTISED_LISTENERS: CONTROLLER://controller2:19093
    volumes: ["controller2-data:/var/lib/kafka/data"]

  controller3:
    <<: *controller
    environment:
      <<: *controller-environment
      KAFKA_NODE_ID: "103"
      KAFKA_ADVERTISED_LISTENERS: CONTROLLER://controller3:19093
    volumes: ["controller3-data:/var/lib/kafka/data"]

  kafka1:
    <<: *broker
    environment:
      <<: *broker-environment
      KAFKA_NODE_ID: "1"
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka1:19092
    volumes: ["kafka1-data:/var/lib/kafka/data"]

  kafka2:
    <<: *broker
    environment:
      <<: *broker-environment
      KAFKA_NODE_ID: "2"
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka2:19092
    volumes: ["kafka2-data:/var/lib/kafka/data"]

  kafka3:
    <<: *broker
    environment:
      <<: *broker-environment
      KAFKA_NODE_ID: "3"
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka3:19092
    volumes: ["kafka3-data:/var/lib/kafka/data"]

  # These two start only when you name them: docker/README.md says what for.
  kafka4:
    <<: *broker
    profiles: [spare]
    environment:
      <<: *broker-environment
      KAFKA_NODE_ID: "4"
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka4:19092
    volumes: ["kafka4-data:/var/lib/kafka/data"]

  controller4:
    <<: *controller
    profiles: [spare]
    environment:
      <<: *controller-environment
      KAFKA_NODE_ID: "104"
      KAFKA_ADVERTISED_LISTENERS: CONTROLLER://controller4:19093
      FORMAT_FLAGS: --no-initial-controllers
    volumes: ["controller4-data:/var/lib/kafka/data"]

  # Runs once: makes the secret that nodes share, and an access file that lets nobody in yet.
  secrets:
    <<: *bitacora
    entrypoint: ["sh", "-ec"]
    command:
      - |
        umask 077
        test -s cluster-secret || head -c 32 /dev/urandom | base64 >cluster-secret
        touch access.txt
    working_dir: /secrets

  node1:
    <<: *node
    environment:
      <<: *node-environment
      NODENAME: node1
    ports: ["127.0.0.1:8082:8082", "127.0.0.1:8182:8182"]
    volumes: ["secrets:/secrets", "node1-data:/data"]

  node2:
    <<: *node
    environment:
      <<: *node-environment
      NODENAME: node2
    ports: ["127.0.0.1:8083:8082", "127.0.0.1:8183:8182"]
    volumes: ["secrets:/secrets", "node2-data:/data"]

  node3:
    <<: *node
    environment:
      <<: *node-environment
      NODENAME: node3
    ports: ["127.0.0.1:8084:8082", "127.0.0.1:8184:8182"]
    volumes: ["secrets:/secrets", "node3-data:/data"]

volumes:
  controller1-data:
  controller2-data:
  controller3-data:
  controller4-data:
  kafka1-data:
  kafka2-data:
  kafka3-data:
  kafka4-data:
  node1-data:
  node2-data:
  node3-data:
  secrets:
