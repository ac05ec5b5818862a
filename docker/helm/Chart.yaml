apiVersion: v2
name: bitacora
description: "bitacora is a database over Kafka topics: it keeps them in memory as tables, for look-ups, queries, SQL and live results."
type: application
version: 0.7.0
appVersion: 0.7.0
# From here on, a container can wait before it stops without a shell (lifecycle.preStop.sleep).
kubeVersion: ">=1.30.0-0"
