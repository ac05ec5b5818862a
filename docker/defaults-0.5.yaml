# Gives the nodes of cluster.yaml the defaults for a new installation (docs/UPGRADING.md).
services:
  node1: &node
    environment:
      BITACORA_DEFAULTS: "0.5"
  node2: *node
  node3: *node
