# Run it with `promtool test rules`. Each alert is silent at first, and fires once its reason has lasted.
rule_files: [alerts.yaml]
evaluation_interval: 1m

tests:
  - name: no node sends metrics
    interval: 1m
    input_series:
      - { series: 'bitacora_ready{instance="a", table="t"}', values: '1x9 _x20' }
    promql_expr_test:
      - { expr: 'ALERTS{alertname="BitacoraNoNodes", alertstate="firing"}', eval_time: 9m }
      - expr: 'ALERTS{alertname="BitacoraNoNodes", alertstate="firing"}'
        eval_time: 25m
        exp_samples:
          - { labels: 'ALERTS{alertname="BitacoraNoNodes", alertstate="firing", severity="critical"}', value: 1 }

  - name: one of two nodes has not caught up
    interval: 1m
    input_series:
      - { series: 'bitacora_ready{instance="a", table="t"}', values: '0x20' }
      - { series: 'bitacora_ready{instance="b", table="t"}', values: '1x20' }
    promql_expr_test:
      - { expr: 'ALERTS{alertname="BitacoraNodeNotReady", alertstate="firing"}', eval_time: 9m }
      - expr: 'ALERTS{alertname="BitacoraNodeNotReady", alertstate="firing"}'
        eval_time: 11m
        exp_samples:
          - { labels: 'ALERTS{alertname="BitacoraNodeNotReady", alertstate="firing", severity="critical", instance="a", table="t"}', value: 1 }

  - name: Kafka is away
    interval: 1m
    input_series:
      - { series: 'bitacora_log_answers{instance="a", table="t"}', values: '1x4 0x10' }
    promql_expr_test:
      - { expr: 'ALERTS{alertname="BitacoraKafkaSilent", alertstate="firing"}', eval_time: 4m }
      - expr: 'ALERTS{alertname="BitacoraKafkaSilent", alertstate="firing"}'
        eval_time: 8m
        exp_samples:
          - { labels: 'ALERTS{alertname="BitacoraKafkaSilent", alertstate="firing", severity="critical", instance="a"}', value: 1 }

  - name: a tenth of the requests fails, and on the other node a hundredth
    interval: 1m
    input_series:
      - { series: 'bitacora_http_requests_total{instance="a", route="/rpc", status="200"}', values: '0+90x30' }
      - { series: 'bitacora_http_requests_total{instance="a", route="/rpc", status="503"}', values: '0+10x30' }
      - { series: 'bitacora_http_requests_total{instance="b", route="/rpc", status="200"}', values: '0+99x30' }
      - { series: 'bitacora_http_requests_total{instance="b", route="/rpc", status="503"}', values: '0+1x30' }
    promql_expr_test:
      - { expr: 'ALERTS{alertname="BitacoraRequestsFail", alertstate="firing"}', eval_time: 5m }
      - expr: 'ALERTS{alertname="BitacoraRequestsFail", alertstate="firing"}'
        eval_time: 20m
        exp_samples:
          - { labels: 'ALERTS{alertname="BitacoraRequestsFail", alertstate="firing", severity="critical", instance="a"}', value: 1 }

  - name: memory fills up
    interval: 1m
    input_series:
      - { series: 'bitacora_memory_used_bytes{instance="a"}', values: '70+1x40' }
      - { series: 'bitacora_memory_max_bytes{instance="a"}', values: '100x40' }
    promql_expr_test:
      - { expr: 'ALERTS{alertname="BitacoraMemoryFull", alertstate="firing"}', eval_time: 15m }
      - expr: 'ALERTS{alertname="BitacoraMemoryFull", alertstate="firing"}'
        eval_time: 25m
        exp_samples:
          - { labels: 'ALERTS{alertname="BitacoraMemoryFull", alertstate="firing", severity="warning", instance="a"}', value: 1 }

  - name: a node is down
    interval: 1m
    input_series:
      - { series: 'bitacora_cluster_members{instance="a", state="reachable"}', values: '2x4 1x20' }
      - { series: 'bitacora_cluster_members{instance="a", state="unreachable"}', values: '0x4 1x20' }
    promql_expr_test:
      - { expr: 'ALERTS{alertname="BitacoraNodeUnreachable", alertstate="firing"}', eval_time: 4m }
      - expr: 'ALERTS{alertname="BitacoraNodeUnreachable", alertstate="firing"}'
        eval_time: 20m
        exp_samples:
          - { labels: 'ALERTS{alertname="BitacoraNodeUnreachable", alertstate="firing", severity="warning", instance="a"}', value: 1 }

  - name: queries run out of time
    interval: 1m
    input_series:
      - { series: 'bitacora_queries_total{instance="a", table="t", outcome="ok"}', values: '0+100x40' }
      - { series: 'bitacora_queries_total{instance="a", table="t", outcome="too_slow"}', values: '0+1x19 20+50x20' }
    promql_expr_test:
      - { expr: 'ALERTS{alertname="BitacoraQueriesTooSlow", alertstate="firing"}', eval_time: 19m }
      - expr: 'ALERTS{alertname="BitacoraQueriesTooSlow", alertstate="firing"}'
        eval_time: 38m
        exp_samples:
          - { labels: 'ALERTS{alertname="BitacoraQueriesTooSlow", alertstate="firing", severity="critical", instance="a", table="t"}', value: 1 }

  - name: a transaction stays open
    interval: 1m
    input_series:
      - { series: 'bitacora_blocked_offsets{instance="a", table="t", partition="0"}', values: '0x4 7x30' }
    promql_expr_test:
      - { expr: 'ALERTS{alertname="BitacoraTransactionOpen", alertstate="firing"}', eval_time: 10m }
      - expr: 'ALERTS{alertname="BitacoraTransactionOpen", alertstate="firing"}'
        eval_time: 25m
        exp_samples:
          - { labels: 'ALERTS{alertname="BitacoraTransactionOpen", alertstate="firing", severity="warning", table="t"}', value: 1 }

  - name: SQL processes keep ending on two nodes, and on the third a user tries a statement that is too large three times
    interval: 1m
    input_series:
      - { series: 'bitacora_sql_process_ends_total{instance="a", reason="memory"}', values: '0+0.2x60' }
      - { series: 'bitacora_sql_process_ends_total{instance="b", reason="crash"}', values: '0+0.2x60' }
      - { series: 'bitacora_sql_process_ends_total{instance="c", reason="memory"}', values: '0 1 1 2 2 3x55' }
      - { series: 'bitacora_sql_process_ends_total{instance="c", reason="time"}', values: '0+1x60' }
      - { series: 'bitacora_sql_process_ends_total{instance="c", reason="idle"}', values: '0+1x60' }
    promql_expr_test:
      - { expr: 'ALERTS{alertname="BitacoraSqlProcessesFail", alertstate="firing"}', eval_time: 18m }
      - expr: 'ALERTS{alertname="BitacoraSqlProcessesFail", alertstate="firing"}'
        eval_time: 35m
        exp_samples:
          - { labels: 'ALERTS{alertname="BitacoraSqlProcessesFail", alertstate="firing", severity="critical", instance="a"}', value: 1 }
          - { labels: 'ALERTS{alertname="BitacoraSqlProcessesFail", alertstate="firing", severity="critical", instance="b"}', value: 1 }

  - name: every snapshot fails
    interval: 5m
    input_series:
      - { series: 'bitacora_snapshot_failures_total{instance="a", table="t"}', values: '0x12 0+1x12' }
    promql_expr_test:
      - { expr: 'ALERTS{alertname="BitacoraSnapshotsFail", alertstate="firing"}', eval_time: 1h }
      - expr: 'ALERTS{alertname="BitacoraSnapshotsFail", alertstate="firing"}'
        eval_time: 2h
        exp_samples:
          - { labels: 'ALERTS{alertname="BitacoraSnapshotsFail", alertstate="firing", severity="warning", instance="a", table="t"}', value: 1 }

  - name: one node ignores its access file and has lost an index, and another reads its topic for a few minutes
    interval: 1m
    input_series:
      - { series: 'bitacora_troubles{instance="a", code="access_file_ignored"}', values: '1x20' }
      - { series: 'bitacora_troubles{instance="a", code="index_lost", table="t"}', values: '1x20' }
      - { series: 'bitacora_troubles{instance="b", code="catching_up", table="t"}', values: '1x5 stale' }
    promql_expr_test:
      - { expr: 'ALERTS{alertname="BitacoraTrouble", alertstate="firing"}', eval_time: 9m }
      - expr: 'ALERTS{alertname="BitacoraTrouble", alertstate="firing"}'
        eval_time: 11m
        exp_samples:
          - { labels: 'ALERTS{alertname="BitacoraTrouble", alertstate="firing", severity="warning", instance="a", code="access_file_ignored"}', value: 1 }
          - { labels: 'ALERTS{alertname="BitacoraTrouble", alertstate="firing", severity="warning", instance="a", code="index_lost", table="t"}', value: 1 }
