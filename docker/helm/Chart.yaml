apiVersion: v2
name: bitacora
description: A compacted Kafka topic, served as a replicated in-memory key-value database
type: application
version: 0.3.0
appVersion: 0.3.0
# From here on, a container can wait before it stops without a shell (lifecycle.preStop.sleep).
kubeVersion: ">=1.30.0-0"
