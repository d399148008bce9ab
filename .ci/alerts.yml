# Tests of docs/dunlin-rules.yml. Run: promtool test rules .ci/alerts.yml
rule_files: [../docs/dunlin-rules.yml]
tests:
  - name: a healthy cluster fires nothing
    interval: 1m
    input_series:
      - {series: 'up{job="dunlin",instance="n1"}', values: 1x30}
      - {series: 'dunlin_cluster_ready{instance="n1"}', values: 1x30}
      - {series: 'dunlin_cluster_members{instance="n1"}', values: 3x30}
      - {series: 'dunlin_cluster_members_alive{instance="n1"}', values: 3x30}
      - {series: 'dunlin_clock_seconds{instance="n1"}', values: 0.3+60x30}
      # A restart takes some minutes, and the lag is unknown for a moment after it.
      - {series: 'dunlin_cluster_underreplicated_partitions{instance="n1"}', values: 0x19 1024x9 0}
      - {series: 'dunlin_region_lag_seconds{instance="n1",region="us"}', values: 25x20 Inf 25x9}
      - {series: 'dunlin_http_requests_total{instance="n1",route="/batch",code="200"}', values: 0+60x30}
      - {series: 'dunlin_http_batch_operations_total{instance="n1",op="put",code="204"}', values: 0+6000x30}
      - {series: 'dunlin_http_batch_operations_total{instance="n1",op="get",code="404"}', values: 0+6000x30}
      - {series: 'dunlin_http_batch_operations_total{instance="n1",op="put",code="503"}', values: 0+6x30}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 30m, exp_samples: []}

  - name: one node of three is down, which is a ticket
    interval: 1m
    input_series:
      - {series: 'up{job="dunlin",instance="n1"}', values: 1x30}
      - {series: 'up{job="dunlin",instance="n2"}', values: 1x10 0x20}
      - {series: 'dunlin_cluster_ready{instance="n1"}', values: 1x30}
      - {series: 'dunlin_cluster_ready{instance="n2"}', values: 1x10 stale}
      - {series: 'dunlin_cluster_members{instance="n1"}', values: 3x30}
      - {series: 'dunlin_cluster_members_alive{instance="n1"}', values: 3x10 2x20}
    promql_expr_test:
      - expr: &firing count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="DunlinNodeDown",severity="ticket"}', value: 1}]

  - name: two nodes of three are down
    interval: 1m
    input_series:
      - {series: 'dunlin_cluster_ready{instance="n1"}', values: 1x30}
      - {series: 'dunlin_cluster_members{instance="n1"}', values: 3x30}
      - {series: 'dunlin_cluster_members_alive{instance="n1"}', values: 3x10 1x20}
    promql_expr_test:
      - expr: *firing
        eval_time: 12m
        exp_samples: [{labels: '{alertname="DunlinQuorumAtRisk",severity="page"}', value: 1}]

  - name: all nodes are down, so none of their series is left
    interval: 1m
    input_series:
      - {series: 'up{job="dunlin",instance="n1"}', values: 1x10 0x20}
      - {series: 'up{job="dunlin",instance="n2"}', values: 1x10 0x20}
      - {series: 'dunlin_cluster_ready{instance="n1"}', values: 1x10 stale}
      - {series: 'dunlin_cluster_ready{instance="n2"}', values: 1x10 stale}
    promql_expr_test:
      - expr: *firing
        eval_time: 13m
        exp_samples:
          - {labels: '{alertname="DunlinClusterDown",severity="page"}', value: 1}
          - {labels: '{alertname="DunlinNodeDown",severity="ticket"}', value: 2}

  - name: all nodes run, and none is ready
    interval: 1m
    input_series:
      - {series: 'dunlin_cluster_ready{instance="n1"}', values: 0x30}
      - {series: 'dunlin_cluster_ready{instance="n2"}', values: 0x30}
    promql_expr_test:
      - expr: *firing
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="DunlinClusterDown",severity="page"}', value: 1}
          - {labels: '{alertname="DunlinNotReady",severity="ticket"}', value: 2}

  - name: single requests fail
    interval: 1m
    input_series:
      - {series: 'dunlin_cluster_ready{instance="n1"}', values: 1x30}
      - {series: 'dunlin_http_requests_total{instance="n1",route="/kv/{bucket}/{key}",code="204"}', values: 0+950x30}
      - {series: 'dunlin_http_requests_total{instance="n1",route="/kv/{bucket}/{key}",code="503"}', values: 0+50x30}
    promql_expr_test:
      - expr: *firing
        eval_time: 10m
        exp_samples: [{labels: '{alertname="DunlinRequestsFail",severity="page"}', value: 1}]

  - name: lines of batches fail, and each batch is answered with 200
    interval: 1m
    input_series:
      - {series: 'dunlin_cluster_ready{instance="n1"}', values: 1x30}
      - {series: 'dunlin_http_requests_total{instance="n1",route="/batch",code="200"}', values: 0+60x30}
      - {series: 'dunlin_http_batch_operations_total{instance="n1",op="put",code="204"}', values: 0+950x30}
      - {series: 'dunlin_http_batch_operations_total{instance="n1",op="put",code="503"}', values: 0+50x30}
    promql_expr_test:
      - expr: *firing
        eval_time: 10m
        exp_samples: [{labels: '{alertname="DunlinBatchLinesFail",severity="page"}', value: 1}]

  - name: partitions stay under-replicated, and one node of eu does not get its writes to us
    interval: 1m
    input_series:
      - {series: 'dunlin_cluster_ready{instance="n1"}', values: 1x30}
      - {series: 'dunlin_cluster_underreplicated_partitions{instance="n1"}', values: 12x30}
      - {series: 'dunlin_cluster_underreplicated_partitions{instance="n2"}', values: 12x30}
      - {series: 'dunlin_region_lag_seconds{instance="n1",region="us"}', values: 20x30}
      - {series: 'dunlin_region_lag_seconds{instance="n2",region="us"}', values: 20+60x30}
      - {series: 'dunlin_region_lag_seconds{instance="n3",region="eu"}', values: 20x30}
    promql_expr_test:
      - {expr: *firing, eval_time: 6m, exp_samples: []}
      - expr: ALERTS{alertstate="firing"}
        eval_time: 15m
        exp_samples:
          - {labels: 'ALERTS{alertname="DunlinRegionLags",alertstate="firing",region="us",severity="ticket"}', value: 1}
          - {labels: 'ALERTS{alertname="DunlinUnderReplicated",alertstate="firing",severity="ticket"}', value: 1}

  - name: clocks are off; n3 has one slow scrape, and n4 an older program without the metric
    interval: 1m
    input_series:
      - {series: 'dunlin_cluster_ready{instance="n4"}', values: 1x30}
      - {series: 'dunlin_clock_seconds{instance="n1"}', values: 31536000+60x30}
      - {series: 'dunlin_clock_seconds{instance="n2"}', values: -5+60x30}
      - {series: 'dunlin_clock_seconds{instance="n3"}', values: 0+60x14 908 960+60x14}
    alert_rule_test:
      - alertname: DunlinClockOff
        eval_time: 15m
        exp_alerts:
          - exp_labels: {instance: n1, severity: ticket}
            exp_annotations:
              summary: The clock of n1 differs from that of Prometheus by 365d 0h 0m 0s
              action: &action Synchronize the clock, such as by NTP. If this fires for all nodes, check the clock of Prometheus.
          - exp_labels: {instance: n2, severity: ticket}
            exp_annotations:
              summary: The clock of n2 differs from that of Prometheus by 5s
              action: *action

  - name: the disk of n1 stalls for good, and that of n2 for a moment
    interval: 15s
    input_series:
      - {series: 'dunlin_node_sick{instance="n1",sickness="disk_stalled"}', values: 0x20 1x20}
      - {series: 'dunlin_node_sick{instance="n1",sickness="disk_failing"}', values: 0x40}
      - {series: 'dunlin_node_sick{instance="n2",sickness="disk_stalled"}', values: 0x28 1 1 0x10}
    alert_rule_test:
      - alertname: DunlinNodeSick
        eval_time: 9m
        exp_alerts:
          - exp_labels: {instance: n1, sickness: disk_stalled, severity: ticket}
            exp_annotations:
              summary: n1 reports disk_stalled
              action: Read the details in dunlin status. Check the disk, or correct the clock. While a disk is sick, stop no other node.

  - name: the backup job stops; n2 is new and has not heard of a backup yet
    interval: 1m
    input_series:
      - {series: 'dunlin_cluster_last_backup_timestamp_seconds{instance="n1"}', values: 3600x2400}
      - {series: 'dunlin_cluster_last_backup_timestamp_seconds{instance="n2"}', values: 0x2400}
    alert_rule_test:
      - {alertname: DunlinBackupOld, eval_time: 36h, exp_alerts: []}
      - alertname: DunlinBackupOld
        eval_time: 38h
        exp_alerts:
          - exp_labels: {severity: ticket}
            exp_annotations:
              summary: The last complete backup began 1d 13h 0m 0s ago
              action: Run the job that calls dunlin backup, and read its output. If you do not back up daily, change the limit in this rule.

  - name: the cluster never had a backup
    interval: 1m
    input_series:
      - {series: 'dunlin_cluster_last_backup_timestamp_seconds{instance="n1"}', values: 0x2400}
    alert_rule_test:
      - {alertname: DunlinBackupOld, eval_time: 38h, exp_alerts: []}

  - name: the cluster heals after ten minutes; n2 has not heard of it
    interval: 1m
    input_series:
      - {series: 'dunlin_cluster_last_healing_timestamp_seconds{instance="n1"}', values: 0x9 600x80}
      - {series: 'dunlin_cluster_last_healing_timestamp_seconds{instance="n2"}', values: 0x90}
    alert_rule_test:
      - {alertname: DunlinHealed, eval_time: 5m, exp_alerts: []}
      - {alertname: DunlinHealed, eval_time: 71m, exp_alerts: []}
      - alertname: DunlinHealed
        eval_time: 69m
        exp_alerts:
          - exp_labels: {severity: ticket}
            exp_annotations:
              summary: The cluster has given up a dead member
              action: Read in dunlin status which member it was. If no spare took its place, add a node.

  - name: a guard holds briefly, and then for long
    interval: 1m
    input_series:
      - {series: 'dunlin_cluster_healing_held{instance="n1"}', values: 1x10 0x10 1x30}
      - {series: 'dunlin_cluster_healing_held{instance="n2"}', values: 0x50}
    alert_rule_test:
      - {alertname: DunlinHealingHeld, eval_time: 10m, exp_alerts: []}
      - {alertname: DunlinHealingHeld, eval_time: 30m, exp_alerts: []}
      - alertname: DunlinHealingHeld
        eval_time: 40m
        exp_alerts:
          - exp_labels: {severity: ticket}
            exp_annotations:
              summary: A member is down, and the cluster does not restore its copies
              action: Read the reason in dunlin status. Start the member, remove the obstacle, or run dunlin replace.

  - name: a pause is forgotten, while n2 restarts
    interval: 1m
    input_series:
      - {series: 'dunlin_cluster_healing_paused{instance="n1"}', values: 1x1560 0x60}
      - {series: 'dunlin_cluster_healing_paused{instance="n2"}', values: 1x600 _x30 1x900 0x90}
    alert_rule_test:
      - {alertname: DunlinHealingPaused, eval_time: 23h, exp_alerts: []}
      - {alertname: DunlinHealingPaused, eval_time: 27h, exp_alerts: []}
      - alertname: DunlinHealingPaused
        eval_time: 25h
        exp_alerts:
          - exp_labels: {severity: ticket}
            exp_annotations:
              summary: Healing has been paused for a day
              action: If the maintenance is over, run dunlin healing resume.
