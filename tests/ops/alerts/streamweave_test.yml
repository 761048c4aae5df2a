# promtool test rules tests/ops/alerts/streamweave_test.yml
rule_files: [../../../streamweave_lab/ops/alerts/streamweave.rules.yml]
evaluation_interval: 1m
tests:
  - name: a healthy run of a configured graph with checkpoints fires no alert
    interval: 1m
    input_series:
      - {series: 'up{job="weave", instance="a:1"}', values: '1x40'}
      - {series: 'streamweave_ready{job="weave", instance="a:1", graph_id="flights"}', values: '1x40'}
      - {series: 'streamweave_run_state{job="weave", instance="a:1", graph_id="flights", streamweave_run_state="running"}', values: '1x40'}
      - {series: 'streamweave_run_state{job="weave", instance="a:1", graph_id="flights", streamweave_run_state="failed"}', values: '0x40'}
      - {series: 'streamweave_run_state{job="weave", instance="a:1", graph_id="flights", streamweave_run_state="stopped"}', values: '0x40'}
      - {series: 'streamweave_items_in_total{job="weave", instance="a:1", graph_id="flights", node_id="parse", port="in"}', values: '0+6000x40'}
      - {series: 'streamweave_errors_total{job="weave", instance="a:1", graph_id="flights", node_id="parse"}', values: '0+30x40'}
      - {series: 'streamweave_channel_blocked_seconds_total{job="weave", instance="a:1", graph_id="flights", node_id="parse", port="in"}', values: '0+20x40'}
      - {series: 'streamweave_progress_frontier{job="weave", instance="a:1", graph_id="flights", node_id="parse"}', values: '0+60x40'}
      - {series: 'streamweave_progress_lag_seconds{job="weave", instance="a:1", graph_id="flights", node_id="parse"}', values: '1800x40'}
      - {series: 'streamweave_run_started_timestamp_seconds{job="weave", instance="a:1", graph_id="flights"}', values: '0x40'}
      - {series: 'streamweave_checkpoint_interval_seconds{job="weave", instance="a:1", graph_id="flights"}', values: '60x40'}
      - {series: 'streamweave_checkpoint_last_committed_timestamp_seconds{job="weave", instance="a:1", graph_id="flights"}', values: '0+60x40'}
      - {series: 'streamweave_config_last_reload_successful{job="weave", instance="a:1", graph_id="flights"}', values: '1x40'}
      - {series: 'streamweave_metrics_folded_nodes{job="weave", instance="a:1", graph_id="flights"}', values: '0x40'}
    promql_expr_test:
      - expr: ALERTS
        eval_time: 40m
      - expr: node:streamweave_errors:ratio_rate5m
        eval_time: 40m
        exp_samples:
          - labels: 'node:streamweave_errors:ratio_rate5m{job="weave", instance="a:1", graph_id="flights", node_id="parse"}'
            value: 0.005
      - expr: round(port:streamweave_channel_blocked:ratio_rate5m, 0.01)
        eval_time: 40m
        exp_samples:
          - labels: '{job="weave", instance="a:1", graph_id="flights", node_id="parse", port="in"}'
            value: 0.33

  - name: a process that is gone fires an alert, and a target that never served a run does not
    interval: 1m
    input_series:
      - {series: 'up{job="weave", instance="a:1"}', values: '1x5 0x20'}
      - {series: 'up{job="other", instance="b:1"}', values: '0x30'}
      - {series: 'streamweave_ready{job="weave", instance="a:1", graph_id="flights"}', values: '1x5 stale'}
    alert_rule_test:
      - {alertname: StreamweaveUnreachable, eval_time: 7m}
      - alertname: StreamweaveUnreachable
        eval_time: 8m
        exp_alerts:
          - exp_labels: {severity: critical, job: weave, instance: "a:1"}
            exp_annotations:
              runbook: streamweave-lab runbook StreamweaveUnreachable
              summary: "a:1 does not answer"
              description: >-
                Check whether the process is alive, and why it ended: exit code 0 means that the run was drained or
                suspended, 70 that it failed, 78 that it cannot start, and 3 that items were dropped. Prometheus cannot
                tell a planned stop from a crash. If you planned it, silence this alert or remove the target.

  - name: a target of any job that has served a run is missed for hours, and no longer once it is removed
    interval: 1m
    input_series:
      - {series: 'up{job="weave", instance="down"}', values: '1x5 0x200'}
      - {series: 'streamweave_ready{job="weave", instance="down", graph_id="g"}', values: '1x5 stale'}
      - {series: 'up{job="weave", instance="removed"}', values: '1x5 0x20 stale'}
      - {series: 'streamweave_ready{job="weave", instance="removed", graph_id="g"}', values: '1x5 stale'}
      - {series: 'up{job="weave", instance="job killed halfway"}', values: '1x5 0x200'}
      - {series: 'streamweave_ready{job="weave", instance="job killed halfway", graph_id="g"}', values: '1x5 stale'}
      - {series: 'streamweave_progress_left_seconds{job="weave", instance="job killed halfway", graph_id="g"}', values: '600-60x5 stale'}
      - {series: 'up{job="weave", instance="job done"}', values: '1x5 0x200'}
      - {series: 'streamweave_ready{job="weave", instance="job done", graph_id="g"}', values: '1x5 stale'}
      - {series: 'streamweave_progress_left_seconds{job="weave", instance="job done", graph_id="g"}', values: '330-60x5 stale'}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="StreamweaveUnreachable", alertstate="firing"})
        eval_time: 200m
        exp_samples: [{labels: '{instance="down"}', value: 1}, {labels: '{instance="job killed halfway"}', value: 1}]

  - name: the last scrape decides whether a target is missed, also if it falls between two evaluations of the rules
    interval: 15s
    input_series:
      - {series: 'up{job="weave", instance="killed at once"}', values: '0 1 0x80'}
      - {series: 'streamweave_ready{job="weave", instance="killed at once", graph_id="g"}', values: '_ 1 stale'}
      - {series: 'up{job="weave", instance="short job"}', values: '0 1 1 0x80'}
      - {series: 'streamweave_ready{job="weave", instance="short job", graph_id="g"}', values: '_ 1 1 stale'}
      - {series: 'streamweave_progress_left_seconds{job="weave", instance="short job", graph_id="g"}', values: '_ 20 5 stale'}
      - {series: 'up{job="weave", instance="job evaluated once"}', values: '1 1 1 0x80'}
      - {series: 'streamweave_ready{job="weave", instance="job evaluated once", graph_id="g"}', values: '1 1 1 stale'}
      - {series: 'streamweave_progress_left_seconds{job="weave", instance="job evaluated once", graph_id="g"}', values: '35 20 5 stale'}
      - {series: 'up{job="weave", instance="next job killed"}', values: '1 0x3 1 0x80'}
      - {series: 'streamweave_ready{job="weave", instance="next job killed", graph_id="g"}', values: '1 stale _x3 1 stale'}
      - {series: 'streamweave_progress_left_seconds{job="weave", instance="next job killed", graph_id="g"}', values: '0 stale _x3 600 stale'}
    promql_expr_test:
      - expr: count by (instance) (max_over_time(ALERTS{alertname="StreamweaveUnreachable", alertstate="firing"}[20m]))
        eval_time: 20m
        exp_samples: &missed [{labels: '{instance="killed at once"}', value: 1}, {labels: '{instance="next job killed"}', value: 1}]
      - expr: count by (instance) (ALERTS{alertname="StreamweaveUnreachable", alertstate="firing"})
        eval_time: 20m
        exp_samples: *missed

  - name: six planned restarts in half an hour fire an alert, and so do three kills of pods with other addresses
    interval: 1m
    input_series:
      - {series: 'streamweave_run_started_timestamp_seconds{instance="six", graph_id="g"}', values: '0+60x6 360x5'}
      - {series: 'streamweave_previous_run_info{instance="six", graph_id="g", how="suspended"}', values: '_ 1x11'}
      - {series: 'streamweave_run_started_timestamp_seconds{instance="five", graph_id="g"}', values: '0+60x5 300x6'}
      - {series: 'streamweave_previous_run_info{instance="five", graph_id="g", how="suspended"}', values: '_ 1x11'}
      - {series: 'streamweave_run_started_timestamp_seconds{instance="fourth pod", graph_id="g"}', values: '_x9 540x2'}
      - {series: 'streamweave_previous_bad_runs{instance="fourth pod", graph_id="g"}', values: '_x9 3x2'}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="StreamweaveRestarting", alertstate="firing"})
        eval_time: 10m
        exp_samples: [{labels: '{instance="six"}', value: 1}, {labels: '{instance="fourth pod"}', value: 1}]

  - name: a run that is not ready for five minutes fires an alert, unless somebody stopped it
    interval: 1m
    input_series:
      - {series: 'streamweave_ready{instance="a:1", graph_id="paused"}', values: '1 1 0x20'}
      - {series: 'streamweave_run_state{instance="a:1", graph_id="paused", streamweave_run_state="paused"}', values: '0 0 1x20'}
      - {series: 'streamweave_run_state{instance="a:1", graph_id="paused", streamweave_run_state="stopped"}', values: '0x22'}
      - {series: 'streamweave_ready{instance="a:1", graph_id="ended"}', values: '1 1 0x20'}
      - {series: 'streamweave_run_state{instance="a:1", graph_id="ended", streamweave_run_state="stopped"}', values: '0 0 1x20'}
      - {series: 'streamweave_ready{instance="a:1", graph_id="brief"}', values: '1 1 0 0 0 0 1x20'}
    alert_rule_test:
      - {alertname: StreamweaveNotReady, eval_time: 6m}
      - alertname: StreamweaveNotReady
        eval_time: 7m
        exp_alerts:
          - exp_labels: {severity: critical, instance: "a:1", graph_id: paused}
            exp_annotations:
              runbook: streamweave-lab runbook StreamweaveNotReady
              summary: The run of paused has not been ready for 5 minutes
              description: >-
                GET /ready gives the reasons: the run is starting, paused or draining, its event loop does not answer,
                a call hangs, a database is locked or away, full edges wait for each other, or too few shards are
                healthy.

  - name: a loop of crashes fires an alert for half an hour at any rhythm, and two restarts do not
    interval: 15s
    input_series:
      # Seconds nobody answers, and seconds it runs; nothing is scraped in between.
      - {series: 'streamweave_run_started_timestamp_seconds{instance="120 and 15", graph_id="flights"}', values: '0 stale _x7 135 stale _x7 270 stale _x7 405 stale _x7 540 stale _x7 675 stale _x7 810 stale _x7 945 stale _x7 1080 stale _x7'}
      - {series: 'streamweave_run_started_timestamp_seconds{instance="120 and 30", graph_id="flights"}', values: '0x1 stale _x7 150x1 stale _x7 300x1 stale _x7 450x1 stale _x7 600x1 stale _x7 750x1 stale _x7 900x1 stale _x7 1050x1 stale _x7 1200x160'}
      - {series: 'streamweave_run_started_timestamp_seconds{instance="120 and 45", graph_id="flights"}', values: '0x2 stale _x7 165x2 stale _x7 330x2 stale _x7 495x2 stale _x7 660x2 stale _x7 825x2 stale _x7 990x2 stale _x7 1155x2 stale _x7'}
      # The longest pause that Kubernetes makes.
      - {series: 'streamweave_run_started_timestamp_seconds{instance="300 and 120", graph_id="flights"}', values: '0x7 stale _x19 420x7 stale _x19 840x7 stale _x19 1260x7 stale _x19 1680x7 stale _x19 2100x7 stale _x19'}
      # RestartSec=5: each scrape finds another process.
      - {series: 'streamweave_run_started_timestamp_seconds{instance="5 and 10", graph_id="flights"}', values: '0+15x80'}
      - {series: 'streamweave_run_started_timestamp_seconds{instance="two restarts", graph_id="flights"}', values: '0x20 330x20 660x100'}
      - {series: 'streamweave_run_started_timestamp_seconds{instance="well", graph_id="flights"}', values: '0x200'}
    promql_expr_test:
      - expr: ALERTS{alertname="StreamweaveRestarting"}
        eval_time: 0m
      - expr: count by (instance) (ALERTS{alertname="StreamweaveRestarting", alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{instance="120 and 15"}', value: 1}
          - {labels: '{instance="120 and 30"}', value: 1}
          - {labels: '{instance="120 and 45"}', value: 1}
          - {labels: '{instance="5 and 10"}', value: 1}
      - expr: count by (instance) (ALERTS{alertname="StreamweaveRestarting", alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{instance="120 and 15"}', value: 1}
          - {labels: '{instance="120 and 30"}', value: 1}
          - {labels: '{instance="120 and 45"}', value: 1}
          - {labels: '{instance="300 and 120"}', value: 1}
          - {labels: '{instance="5 and 10"}', value: 1}
      - expr: ALERTS{alertname="StreamweaveRestarting", instance="120 and 30"}
        eval_time: 48m

  - name: a loop of crashes fires an alert at its fourth start
    interval: 15s
    input_series:
      - {series: 'streamweave_run_started_timestamp_seconds{instance="a:1", graph_id="flights"}', values: '0x1 stale _x7 150x1 stale _x7 300x1 stale _x7 450x1 stale _x7'}
    alert_rule_test:
      - {alertname: StreamweaveRestarting, eval_time: 7m}
      - alertname: StreamweaveRestarting
        eval_time: 8m
        exp_alerts:
          - exp_labels: {severity: critical, instance: "a:1", graph_id: flights}
            exp_annotations:
              runbook: streamweave-lab runbook StreamweaveRestarting
              summary: The run of flights was started again at least 3 times within 30 minutes
              description: >-
                It ends soon after each start, because an item makes it fail, its memory runs out, or its event loop
                does not answer. The log of the previous process (`journalctl --unit`, `kubectl logs --previous`) says
                which. Its event node.failed names the node.

  - name: a failed run fires one alert at once
    interval: 1m
    input_series:
      - {series: 'streamweave_ready{instance="a:1", graph_id="flights"}', values: '1 1 0x20'}
      - {series: 'streamweave_run_state{instance="a:1", graph_id="flights", streamweave_run_state="failed"}', values: '0 0 1x20'}
    alert_rule_test:
      - {alertname: StreamweaveFailed, eval_time: 1m}
      - alertname: StreamweaveFailed
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: critical, instance: "a:1", graph_id: flights, streamweave_run_state: failed}
            exp_annotations:
              runbook: streamweave-lab runbook StreamweaveFailed
              summary: The run of flights has failed
              description: >-
                It does not start again by itself. Its process still answers, as in a notebook, and the run's status
                names the node that failed. Correct the cause, and start the graph again with the same store: it resumes
                from the newest checkpoint. If the process has ended meanwhile, its log has the event node.failed.
      - {alertname: StreamweaveNotReady, eval_time: 20m}

  - name: a frontier that a silent source holds is stuck, but not that behind a window, nor in a quiet graph
    interval: 1m
    input_series:
      # merged waits for b, which has nothing, while a goes on; sink stands behind it.
      - {series: 'streamweave_progress_frontier{graph_id="g", node_id="a"}', values: '3600+60x40'}
      - {series: 'streamweave_progress_frontier{graph_id="g", node_id="b"}', values: '3600x40'}
      - {series: 'streamweave_progress_frontier{graph_id="g", node_id="merged"}', values: '3600x40'}
      - {series: 'streamweave_progress_lag_seconds{graph_id="g", node_id="a"}', values: '0x40'}
      - {series: 'streamweave_progress_lag_seconds{graph_id="g", node_id="b"}', values: '0x40'}
      - {series: 'streamweave_progress_lag_seconds{graph_id="g", node_id="merged"}', values: '0+60x40'}
      - {series: 'streamweave_items_in_total{graph_id="g", node_id="merged", port="in"}', values: '0+60x40'}
      # The same with a source that has ended or is idle: it holds nobody.
      - {series: 'streamweave_progress_frontier{graph_id="idle", node_id="a"}', values: '3600+60x40'}
      - {series: 'streamweave_progress_frontier{graph_id="idle", node_id="b"}', values: '1800x40'}
      - {series: 'streamweave_progress_frontier{graph_id="idle", node_id="merged"}', values: '3600+60x40'}
      - {series: 'streamweave_progress_lag_seconds{graph_id="idle", node_id="merged"}', values: '0x40'}
      - {series: 'streamweave_items_in_total{graph_id="idle", node_id="merged", port="in"}', values: '0+60x40'}
      # Behind a window of an hour.
      - {series: 'streamweave_progress_frontier{graph_id="hourly", node_id="a"}', values: '3600+60x40'}
      - {series: 'streamweave_progress_frontier{graph_id="hourly", node_id="board"}', values: '3600x40'}
      - {series: 'streamweave_progress_lag_seconds{graph_id="hourly", node_id="board"}', values: '0+60x40'}
      - {series: 'streamweave_items_in_total{graph_id="hourly", node_id="board", port="in"}', values: '0x40'}
      # Nothing comes at all.
      - {series: 'streamweave_progress_frontier{graph_id="quiet", node_id="a"}', values: '3600x40'}
      - {series: 'streamweave_progress_frontier{graph_id="quiet", node_id="board"}', values: '3600x40'}
      - {series: 'streamweave_progress_lag_seconds{graph_id="quiet", node_id="board"}', values: '0x40'}
      - {series: 'streamweave_items_in_total{graph_id="quiet", node_id="board", port="in"}', values: '7x40'}
    promql_expr_test:
      - expr: count by (graph_id, node_id) (ALERTS{alertname="StreamweaveFrontierStuck", alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{graph_id="g", node_id="merged"}', value: 1}]

  - name: a frontier that stands after a raise of the lag is not stuck, as long as event time advances
    interval: 1m
    input_series:
      - {series: 'streamweave_progress_frontier{graph_id="g", node_id="rows"}', values: '3600x30'}
      - {series: 'streamweave_progress_frontier{graph_id="g", node_id="slow"}', values: '3600x30'}
      - {series: 'streamweave_progress_lag_seconds{graph_id="g", node_id="rows"}', values: '0+60x30'}
      - {series: 'streamweave_progress_lag_seconds{graph_id="g", node_id="slow"}', values: '0+60x30'}
      - {series: 'streamweave_progress_stands_for_seconds{graph_id="g", node_id="rows"}', values: '3600-60x30'}
      - {series: 'streamweave_items_in_total{graph_id="g", node_id="slow", port="in"}', values: '0+60x30'}
      - {series: 'streamweave_channel_blocked_seconds_total{graph_id="g", node_id="slow", port="in"}', values: '0+50x30'}
      - {series: 'streamweave_progress_frontier{graph_id="h", node_id="hung"}', values: '3600x30'}
      - {series: 'streamweave_progress_stands_for_seconds{graph_id="h", node_id="rows"}', values: '3600x30'}
      - {series: 'streamweave_channel_blocked_seconds_total{graph_id="h", node_id="hung", port="in"}', values: '0+60x30'}
    promql_expr_test:
      - expr: count by (node_id) (ALERTS{alertname="StreamweaveFrontierStuck", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{node_id="hung"}', value: 1}]

  - name: a frontier is stuck at a node that keeps its senders waiting, or that never had one
    interval: 1m
    input_series:
      - {series: 'streamweave_progress_frontier{graph_id="g", node_id="hung"}', values: '3600x30'}
      - {series: 'streamweave_progress_lag_seconds{graph_id="g", node_id="hung"}', values: '5x30'}
      - {series: 'streamweave_channel_blocked_seconds_total{graph_id="g", node_id="hung", port="left"}', values: '0+20x30'}
      - {series: 'streamweave_channel_blocked_seconds_total{graph_id="g", node_id="hung", port="right"}', values: '0+20x30'}
      - {series: 'streamweave_run_state{graph_id="g", streamweave_run_state="running"}', values: '1x30'}
      - {series: 'streamweave_progress_newest{graph_id="g", node_id="hung"}', values: '3600x30'}
      - {series: 'streamweave_progress_newest{graph_id="g", node_id="never"}', values: '3600x30'}
      - {series: 'streamweave_run_state{graph_id="ended", streamweave_run_state="running"}', values: '0x30'}
      - {series: 'streamweave_progress_newest{graph_id="ended", node_id="never"}', values: '3600x30'}
    promql_expr_test:
      - expr: count by (node_id, graph_id) (ALERTS{alertname="StreamweaveFrontierStuck", alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{graph_id="g", node_id="hung"}', value: 1}
          - {labels: '{graph_id="g", node_id="never"}', value: 1}

  - name: a frontier is stuck at a source whose splits wait for a quiet one, but not if all are quiet
    interval: 1m
    input_series:
      - {series: 'streamweave_progress_frontier{graph_id="g", node_id="topic"}', values: '3600x30'}
      - {series: 'streamweave_source_splits{graph_id="g", node_id="topic", state="ahead"}', values: '3x30'}
      - {series: 'streamweave_progress_frontier{graph_id="g", node_id="logs"}', values: '3600x30'}
      - {series: 'streamweave_source_splits{graph_id="g", node_id="logs", state="ahead"}', values: '0x30'}
      - {series: 'streamweave_source_splits{graph_id="g", node_id="logs", state="quiet"}', values: '4x30'}
    promql_expr_test:
      - expr: count by (node_id) (ALERTS{alertname="StreamweaveFrontierStuck", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{node_id="topic"}', value: 1}]

  - name: senders that wait most of the time for ten minutes are backpressure
    interval: 1m
    input_series:
      - {series: 'streamweave_channel_blocked_seconds_total{graph_id="g", node_id="slow", port="in"}', values: '0+45x30'}
      - {series: 'streamweave_channel_blocked_seconds_total{graph_id="g", node_id="burst", port="in"}', values: '0+45x6 270x24'}
    alert_rule_test:
      - {alertname: StreamweaveBackpressure, eval_time: 13m}
      - alertname: StreamweaveBackpressure
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, graph_id: g, node_id: slow, port: in}
            exp_annotations:
              runbook: streamweave-lab runbook StreamweaveBackpressure
              summary: slow in g is too slow for its input
              description: >-
                Input for its port in has had to wait for 75% of the time. `streamweave-lab top` names the
                bottleneck. Give that node workers, more concurrency or less work.

  - name: a server that is away for two minutes fires an alert, and one that restarts does not
    interval: 1m
    input_series:
      - {series: 'streamweave_server_reachable{graph_id="g", node_id="orders"}', values: '1 1 0x5 1x5'}
      - {series: 'streamweave_server_reachable{graph_id="g", node_id="totals"}', values: '1 1 0 0 1x10'}
    alert_rule_test:
      - {alertname: StreamweaveBrokerAway, eval_time: 3m}
      - alertname: StreamweaveBrokerAway
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: critical, graph_id: g, node_id: orders}
            exp_annotations:
              runbook: streamweave-lab runbook StreamweaveBrokerAway
              summary: orders in g cannot reach its server
              description: >-
                `streamweave-lab top` names the server and the error. Repair the server or the way to it. The run keeps
                trying and continues by itself, so do not restart it.
      - {alertname: StreamweaveBrokerAway, eval_time: 13m}

  - name: a lag that grows fires an alert, unless it is small, is worked off, or has another cause with an alert
    interval: 1m
    input_series:
      - {series: 'streamweave_backlog_age_seconds{graph_id="slow", node_id="orders"}', values: '0+30x40'}
      - {series: 'streamweave_backlog_size{graph_id="slow", node_id="orders"}', values: '0+600x40'}
      - {series: 'streamweave_run_state{graph_id="slow", streamweave_run_state="running"}', values: '1x40'}
      - {series: 'streamweave_backlog_age_seconds{graph_id="stuck", node_id="orders"}', values: '0+60x40'}
      - {series: 'streamweave_backlog_size{graph_id="stuck", node_id="orders"}', values: '500x40'}
      - {series: 'streamweave_run_state{graph_id="stuck", streamweave_run_state="running"}', values: '1x40'}
      - {series: 'streamweave_backlog_size{graph_id="ageless", node_id="orders"}', values: '0+600x40'}
      - {series: 'streamweave_run_state{graph_id="ageless", streamweave_run_state="running"}', values: '1x40'}
      - {series: 'streamweave_backlog_age_seconds{graph_id="small", node_id="orders"}', values: '0+1x40'}
      - {series: 'streamweave_backlog_size{graph_id="small", node_id="orders"}', values: '0+600x40'}
      - {series: 'streamweave_run_state{graph_id="small", streamweave_run_state="running"}', values: '1x40'}
      - {series: 'streamweave_backlog_age_seconds{graph_id="steady", node_id="orders"}', values: '300x40'}
      - {series: 'streamweave_backlog_size{graph_id="steady", node_id="orders"}', values: '9000x40'}
      - {series: 'streamweave_run_state{graph_id="steady", streamweave_run_state="running"}', values: '1x40'}
      - {series: 'streamweave_backlog_age_seconds{graph_id="burst", node_id="orders"}', values: '0+59x40'}
      - {series: 'streamweave_backlog_size{graph_id="burst", node_id="orders"}', values: '900000-10000x40'}
      - {series: 'streamweave_run_state{graph_id="burst", streamweave_run_state="running"}', values: '1x40'}
      - {series: 'streamweave_backlog_age_seconds{graph_id="paused", node_id="orders"}', values: '0+60x40'}
      - {series: 'streamweave_backlog_size{graph_id="paused", node_id="orders"}', values: '0+600x40'}
      - {series: 'streamweave_run_state{graph_id="paused", streamweave_run_state="running"}', values: '0x40'}
      - {series: 'streamweave_backlog_age_seconds{graph_id="away", node_id="orders"}', values: '0+60x40'}
      - {series: 'streamweave_backlog_size{graph_id="away", node_id="orders"}', values: '0+600x40'}
      - {series: 'streamweave_run_state{graph_id="away", streamweave_run_state="running"}', values: '1x40'}
      - {series: 'streamweave_server_reachable{graph_id="away", node_id="totals"}', values: '0x40'}
    alert_rule_test:
      - {alertname: StreamweaveLagGrows, eval_time: 11m}
      - alertname: StreamweaveLagGrows
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, graph_id: ageless, node_id: orders}
            exp_annotations:
              runbook: streamweave-lab runbook StreamweaveLagGrows
              summary: orders in ageless falls further and further behind
              description: >-
                Items arrive faster than the run takes them, and their server may delete them before they are read.
                `streamweave-lab top` shows the lag of each partition, and names the bottleneck.
          - exp_labels: {severity: warning, graph_id: slow, node_id: orders}
            exp_annotations:
              runbook: streamweave-lab runbook StreamweaveLagGrows
              summary: orders in slow falls further and further behind
              description: >-
                Items arrive faster than the run takes them, and their server may delete them before they are read.
                `streamweave-lab top` shows the lag of each partition, and names the bottleneck.
          - exp_labels: {severity: warning, graph_id: stuck, node_id: orders}
            exp_annotations:
              runbook: streamweave-lab runbook StreamweaveLagGrows
              summary: orders in stuck falls further and further behind
              description: >-
                Items arrive faster than the run takes them, and their server may delete them before they are read.
                `streamweave-lab top` shows the lag of each partition, and names the bottleneck.

  - name: a node that refuses more than one item in a hundred fires an alert, and so does a source
    interval: 1m
    input_series:
      - {series: 'streamweave_items_in_total{graph_id="g", node_id="parse", port="left"}', values: '0+500x30'}
      - {series: 'streamweave_items_in_total{graph_id="g", node_id="parse", port="right"}', values: '0+500x30'}
      - {series: 'streamweave_items_out_total{graph_id="g", node_id="parse", port="out"}', values: '0+1000x30'}
      - {series: 'streamweave_errors_total{graph_id="g", node_id="parse"}', values: '0+50x30'}
      - {series: 'streamweave_items_out_total{graph_id="g", node_id="feed", port="out"}', values: '0+100x30'}
      - {series: 'streamweave_errors_total{graph_id="g", node_id="feed"}', values: '0+2x30'}
      - {series: 'streamweave_items_in_total{graph_id="g", node_id="idle", port="in"}', values: '0x30'}
      - {series: 'streamweave_errors_total{graph_id="g", node_id="idle"}', values: '0x30'}
    alert_rule_test:
      - {alertname: StreamweaveErrors, eval_time: 5m}
      - alertname: StreamweaveErrors
        eval_time: 8m
        exp_alerts:
          - exp_labels: {severity: warning, graph_id: g, node_id: parse}
            exp_annotations:
              runbook: streamweave-lab runbook StreamweaveErrors
              summary: parse in g refuses 5% of its items
              description: >-
                The events node.item_refused of GET /status say why. The refused items leave by the port error of the
                node.
          - exp_labels: {severity: warning, graph_id: g, node_id: feed}
            exp_annotations:
              runbook: streamweave-lab runbook StreamweaveErrors
              summary: feed in g refuses 2% of its items
              description: >-
                The events node.item_refused of GET /status say why. The refused items leave by the port error of the
                node.

  - name: a checkpoint is too old after three intervals, from the start where there is none, and not while paused
    interval: 1m
    input_series:
      - {series: 'streamweave_run_started_timestamp_seconds{graph_id="full_disk"}', values: '0x30'}
      - {series: 'streamweave_checkpoint_interval_seconds{graph_id="full_disk"}', values: '60x30'}
      - {series: 'streamweave_checkpoint_last_committed_timestamp_seconds{graph_id="full_disk"}', values: '_ 60 120x28'}
      - {series: 'streamweave_run_state{graph_id="full_disk", streamweave_run_state="running"}', values: '1x30'}
      - {series: 'streamweave_run_started_timestamp_seconds{graph_id="never"}', values: '0x30'}
      - {series: 'streamweave_checkpoint_interval_seconds{graph_id="never"}', values: '120x30'}
      - {series: 'streamweave_run_state{graph_id="never", streamweave_run_state="running"}', values: '1x30'}
      - {series: 'streamweave_run_started_timestamp_seconds{graph_id="paused"}', values: '0x30'}
      - {series: 'streamweave_checkpoint_interval_seconds{graph_id="paused"}', values: '60x30'}
      - {series: 'streamweave_run_state{graph_id="paused", streamweave_run_state="running"}', values: '0x30'}
      - {series: 'streamweave_run_started_timestamp_seconds{graph_id="on_demand"}', values: '0x30'}
      - {series: 'streamweave_run_state{graph_id="on_demand", streamweave_run_state="running"}', values: '1x30'}
    promql_expr_test:
      - expr: count by (graph_id) (ALERTS{alertname="StreamweaveCheckpointTooOld", alertstate="firing"})
        eval_time: 6m
      - expr: count by (graph_id) (ALERTS{alertname="StreamweaveCheckpointTooOld", alertstate="firing"})
        eval_time: 7m
        exp_samples: [{labels: '{graph_id="full_disk"}', value: 1}]
      - expr: count by (graph_id) (ALERTS{alertname="StreamweaveCheckpointTooOld", alertstate="firing"})
        eval_time: 9m
        exp_samples: [{labels: '{graph_id="full_disk"}', value: 1}, {labels: '{graph_id="never"}', value: 1}]

  - name: a refused change fires an alert until the next one is applied
    interval: 1m
    input_series:
      - {series: 'streamweave_config_last_reload_successful{graph_id="g"}', values: '_ 1 0 0 0 1 1'}
    alert_rule_test:
      - {alertname: StreamweaveReloadFailed, eval_time: 2m}
      - alertname: StreamweaveReloadFailed
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: warning, graph_id: g}
            exp_annotations:
              runbook: streamweave-lab runbook StreamweaveReloadFailed
              summary: g has refused a change of its configuration
              description: >-
                The old configuration is in force. The event config.rejected of GET /status says what was wrong. The
                alert ends when a change is applied, or when a reload finds nothing to change.
      - {alertname: StreamweaveReloadFailed, eval_time: 5m}

  - name: nodes that are combined fire an alert
    interval: 1m
    input_series:
      - {series: 'streamweave_metrics_folded_nodes{graph_id="g"}', values: '12x20'}
    alert_rule_test:
      - alertname: StreamweaveMetricsFolded
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: info, graph_id: g}
            exp_annotations:
              runbook: streamweave-lab runbook StreamweaveMetricsFolded
              summary: 12 nodes of g are combined as (others)
              description: >-
                The graph has more ports than its metrics show separately. To see more of them, set
                STREAMWEAVE_METRICS_PORTS to a larger number.

  - name: a lost worker fires an alert at once and for ten minutes, and a new start of the counter does not
    interval: 1m
    input_series:
      - {series: 'streamweave_cluster_workers_lost_total{graph_id="g"}', values: '0 0 1x20'}
      - {series: 'streamweave_cluster_workers_lost_total{graph_id="restarted"}', values: '3 3 0x20'}
    alert_rule_test:
      - {alertname: StreamweaveWorkerLost, eval_time: 1m}
      - alertname: StreamweaveWorkerLost
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: warning, graph_id: g}
            exp_annotations:
              runbook: streamweave-lab runbook StreamweaveWorkerLost
              summary: g has lost a worker
              description: >-
                A worker has ended or stopped answering within the last 10 minutes. Other workers continue its shards
                from their last commits. The event worker.lost of GET /status names it. Find out why it ended, such as
                a lack of memory.
      - {alertname: StreamweaveWorkerLost, eval_time: 12m}

  - name: shards that are missing for two minutes fire an alert, and a shard that another worker takes over does not
    interval: 1m
    input_series:
      - {series: 'streamweave_cluster_shards{graph_id="g", state="missing"}', values: '0 2x20'}
      - {series: 'streamweave_cluster_shards{graph_id="g", state="running"}', values: '8 6x20'}
      - {series: 'streamweave_cluster_shards{graph_id="moved", state="missing"}', values: '0 1 0x20'}
    alert_rule_test:
      - {alertname: StreamweaveShardMissing, eval_time: 2m}
      - alertname: StreamweaveShardMissing
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: critical, graph_id: g, state: missing}
            exp_annotations:
              runbook: streamweave-lab runbook StreamweaveShardMissing
              summary: g is missing 2 of its shards
              description: >-
                No worker has answered for them for 2 minutes, so their part of the items waits. Usually another
                worker takes a missing shard over within seconds; if none does, start another worker. `streamweave-lab
                top` names the shards and their last workers.

  - name: a lost quorum fires an alert, unless somebody stopped the run
    interval: 1m
    input_series:
      - {series: 'streamweave_cluster_quorum{graph_id="g"}', values: '1 0x20'}
      - {series: 'streamweave_run_state{graph_id="g", streamweave_run_state="stopped"}', values: '0x21'}
      - {series: 'streamweave_cluster_quorum{graph_id="ended"}', values: '1 0x20'}
      - {series: 'streamweave_run_state{graph_id="ended", streamweave_run_state="stopped"}', values: '0 1x20'}
    alert_rule_test:
      - {alertname: StreamweaveQuorumLost, eval_time: 2m}
      - alertname: StreamweaveQuorumLost
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: critical, graph_id: g}
            exp_annotations:
              runbook: streamweave-lab runbook StreamweaveQuorumLost
              summary: g has lost its quorum
              description: >-
                At most half of its shards are healthy, so the run is not ready. `streamweave-lab top` shows the state
                of each shard. If shards are missing, start more workers. If shards have failed, the events
                node.failed of GET /status say why.

  - name: different configurations fire an alert after ten minutes, and a change that takes a while does not
    interval: 1m
    input_series:
      - {series: 'streamweave_cluster_config_skew{graph_id="g"}', values: '0 1x20'}
      - {series: 'streamweave_cluster_config_skew{graph_id="slow"}', values: '0 1x8 0x12'}
    alert_rule_test:
      - {alertname: StreamweaveConfigSkew, eval_time: 10m}
      - alertname: StreamweaveConfigSkew
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, graph_id: g}
            exp_annotations:
              runbook: streamweave-lab runbook StreamweaveConfigSkew
              summary: The shards of g have had different configurations for 10 minutes
              description: >-
                Some shards have not taken the newest version. A shard takes it after the items that it already has,
                so it may be slow or blocked. A missing shard takes it at its next start. `streamweave-lab top` shows
                the version of each shard.

  - name: a warning about output fires an alert, but not that of going back to a savepoint
    interval: 1m
    input_series:
      - {series: 'streamweave_last_event_timestamp_seconds{graph_id="g", event="sink.going_back", level="warning"}', values: '0x5'}
      - {series: 'streamweave_last_event_timestamp_seconds{graph_id="g", event="sink.rows_kept", level="warning"}', values: '0x5'}
    promql_expr_test:
      - expr: count by (event) (ALERTS)
        eval_time: 5m
        exp_samples: [{labels: '{event="sink.rows_kept"}', value: 1}]

  - name: a standby fires no alert until it is alone, and none after it has taken over
    interval: 1m
    input_series:
      - {series: 'streamweave_ready{job="weave", instance="a:1", graph_id="flights"}', values: '1x20 stale'}
      - {series: 'streamweave_cluster_standby{job="weave", instance="a:1", graph_id="flights"}', values: '0x20 stale'}
      - {series: 'streamweave_cluster_standby{job="weave", instance="b:1", graph_id="flights"}', values: '1x25 0x15'}
      - {series: 'streamweave_ready{job="weave", instance="b:1", graph_id="flights"}', values: '_x26 1x15'}
      - {series: 'up{job="weave", instance="b:1"}', values: '1x40'}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 21m
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 23m
        exp_samples:
          - {labels: '{alertname="StreamweaveNoLeader"}', value: 1}
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m

  - name: a standby that is gone fires an alert
    interval: 1m
    input_series:
      - {series: 'streamweave_ready{job="weave", instance="a:1", graph_id="flights"}', values: '1x20'}
      - {series: 'streamweave_cluster_standby{job="weave", instance="b:1", graph_id="flights"}', values: '1x5 stale'}
      - {series: 'up{job="weave", instance="b:1"}', values: '1x5 0x15'}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="StreamweaveUnreachable", instance="b:1"}', value: 1}

  - name: a standby that ends with its finished run fires none
    interval: 1m
    input_series:
      - {series: 'streamweave_ready{job="weave", instance="a:1", graph_id="flights"}', values: '1x5 stale'}
      - {series: 'streamweave_progress_left_seconds{job="weave", instance="a:1", graph_id="flights"}', values: '330-60x5 stale'}
      - {series: 'streamweave_cluster_standby{job="weave", instance="b:1", graph_id="flights"}', values: '1x5 stale'}
      - {series: 'up{job="weave", instance="b:1"}', values: '1x5 0x15'}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 15m

  - name: broken parts are named as the coordinator sees them
    interval: 1m
    input_series:
      - {series: 'streamweave_ready{job="weave", instance="a:1", graph_id="flights"}', values: '1x9'}
      - {series: 'streamweave_cluster_standby{job="weave", instance="a:1", graph_id="flights"}', values: '0x9'}
      - {series: 'streamweave_cluster_standby{job="weave", instance="b:1", graph_id="flights"}', values: '1x9'}
      - {series: 'streamweave_cluster_broken_part_info{job="weave", instance="b:1", graph_id="flights", role="standby", part="b:7", link="store"}', values: '1x9'}
      - {series: 'streamweave_cluster_broken_part_info{job="weave", instance="a:1", graph_id="flights", role="worker", part="w:7", link="store"}', values: '1x9'}
      - {series: 'streamweave_cluster_broken_part_info{job="weave", instance="a:1", graph_id="flights", role="standby", part="b:7", link="both"}', values: '1x9'}
      - {series: 'streamweave_cluster_broken_part_info{job="weave", instance="a:1", graph_id="flights", role="scheduler", part="scheduler", link="all"}', values: '1x9'}
    alert_rule_test:
      - {alertname: StreamweavePartBroken, eval_time: 0m}
      - alertname: StreamweavePartBroken
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: warning, job: weave, instance: "a:1", graph_id: flights, role: worker, part: "w:7", link: store}
            exp_annotations:
              runbook: streamweave-lab runbook StreamweavePartBroken
              summary: The worker w:7 of flights does not reach the store
              description: "`streamweave-lab diagnose` says what to check, and GET /cluster has all links."
          - exp_labels: {severity: warning, job: weave, instance: "a:1", graph_id: flights, role: standby, part: "b:7", link: both}
            exp_annotations:
              runbook: streamweave-lab runbook StreamweavePartBroken
              summary: The standby b:7 of flights reaches neither the store nor the scheduler
              description: "`streamweave-lab diagnose` says what to check, and GET /cluster has all links."
          - exp_labels: {severity: warning, job: weave, instance: "a:1", graph_id: flights, role: scheduler, part: "scheduler", link: all}
            exp_annotations:
              runbook: streamweave-lab runbook StreamweavePartBroken
              summary: The scheduler of flights cannot be reached
              description: "`streamweave-lab diagnose` says what to check, and GET /cluster has all links."

  - name: the finding "growing state" fires after 5 minutes, outlasts a restart, and ends
    interval: 1m
    input_series:
      - {series: 'streamweave_finding_info{job="weave", instance="a:1", graph_id="flights", node_id="seen", cause="growing state"}', values: '1x20 stale'}
    promql_expr_test:
      - expr: count by (alertname, node_id) (ALERTS{alertstate="firing"})
        eval_time: 4m
      - expr: count by (alertname, node_id) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples: [{labels: '{alertname="StreamweaveStateGrows", node_id="seen"}', value: 1}]
      - expr: count by (alertname, node_id) (ALERTS{alertstate="firing"})
        eval_time: 35m
        exp_samples: [{labels: '{alertname="StreamweaveStateGrows", node_id="seen"}', value: 1}]
      - expr: count by (alertname, node_id) (ALERTS{alertstate="firing"})
        eval_time: 37m

  - name: the finding "near limit" fires after 2 minutes, outlasts a restart, and ends
    interval: 1m
    input_series:
      - {series: 'streamweave_finding_info{job="weave", instance="a:1", graph_id="flights", node_id="seen", cause="near limit", limit="hold"}', values: '1x20 stale'}
    promql_expr_test:
      - expr: count by (alertname, node_id) (ALERTS{alertstate="firing"})
        eval_time: 1m
      - expr: count by (alertname, node_id) (ALERTS{alertstate="firing"})
        eval_time: 2m
        exp_samples: [{labels: '{alertname="StreamweaveLimitNear", node_id="seen"}', value: 1}]
      - expr: count by (alertname, node_id) (ALERTS{alertstate="firing"})
        eval_time: 35m
        exp_samples: [{labels: '{alertname="StreamweaveLimitNear", node_id="seen"}', value: 1}]
      - expr: count by (alertname, node_id) (ALERTS{alertstate="firing"})
        eval_time: 37m

  - name: the finding "falling behind" fires after 10 minutes, outlasts a restart, and ends
    interval: 1m
    input_series:
      - {series: 'streamweave_finding_info{job="weave", instance="a:1", graph_id="flights", node_id="seen", cause="falling behind"}', values: '1x20 stale'}
    promql_expr_test:
      - expr: count by (alertname, node_id) (ALERTS{alertstate="firing"})
        eval_time: 9m
      - expr: count by (alertname, node_id) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: [{labels: '{alertname="StreamweaveFallsBehind", node_id="seen"}', value: 1}]
      - expr: count by (alertname, node_id) (ALERTS{alertstate="firing"})
        eval_time: 35m
        exp_samples: [{labels: '{alertname="StreamweaveFallsBehind", node_id="seen"}', value: 1}]
      - expr: count by (alertname, node_id) (ALERTS{alertstate="firing"})
        eval_time: 37m

  - name: the finding "old data" fires after 5 minutes, outlasts a restart, and ends
    interval: 1m
    input_series:
      - {series: 'streamweave_finding_info{job="weave", instance="a:1", graph_id="flights", node_id="seen", cause="old data"}', values: '1x20 stale'}
    promql_expr_test:
      - expr: count by (alertname, node_id) (ALERTS{alertstate="firing"})
        eval_time: 4m
      - expr: count by (alertname, node_id) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples: [{labels: '{alertname="StreamweaveDataTooOld", node_id="seen"}', value: 1}]
      - expr: count by (alertname, node_id) (ALERTS{alertstate="firing"})
        eval_time: 25m
        exp_samples: [{labels: '{alertname="StreamweaveDataTooOld", node_id="seen"}', value: 1}]
      - expr: count by (alertname, node_id) (ALERTS{alertstate="firing"})
        eval_time: 27m

  - name: the finding "no matches" fires after 5 minutes, outlasts a restart, and ends
    interval: 1m
    input_series:
      - {series: 'streamweave_finding_info{job="weave", instance="a:1", graph_id="flights", node_id="seen", cause="no matches"}', values: '1x20 stale'}
    promql_expr_test:
      - expr: count by (alertname, node_id) (ALERTS{alertstate="firing"})
        eval_time: 4m
      - expr: count by (alertname, node_id) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples: [{labels: '{alertname="StreamweaveNoMatches", node_id="seen"}', value: 1}]
      - expr: count by (alertname, node_id) (ALERTS{alertstate="firing"})
        eval_time: 35m
        exp_samples: [{labels: '{alertname="StreamweaveNoMatches", node_id="seen"}', value: 1}]
      - expr: count by (alertname, node_id) (ALERTS{alertstate="firing"})
        eval_time: 37m

  - name: the finding "collapsed yield" fires after 5 minutes, outlasts a restart, and ends
    interval: 1m
    input_series:
      - {series: 'streamweave_finding_info{job="weave", instance="a:1", graph_id="flights", node_id="seen", cause="collapsed yield"}', values: '1x20 stale'}
    promql_expr_test:
      - expr: count by (alertname, node_id) (ALERTS{alertstate="firing"})
        eval_time: 4m
      - expr: count by (alertname, node_id) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples: [{labels: '{alertname="StreamweaveYieldCollapsed", node_id="seen"}', value: 1}]
      - expr: count by (alertname, node_id) (ALERTS{alertstate="firing"})
        eval_time: 35m
        exp_samples: [{labels: '{alertname="StreamweaveYieldCollapsed", node_id="seen"}', value: 1}]
      - expr: count by (alertname, node_id) (ALERTS{alertstate="firing"})
        eval_time: 37m

  - name: the finding "broken rule" fires after 2 minutes, outlasts a restart, and ends
    interval: 1m
    input_series:
      - {series: 'streamweave_finding_info{job="weave", instance="a:1", graph_id="flights", node_id="seen", cause="broken rule"}', values: '1x20 stale'}
    promql_expr_test:
      - expr: count by (alertname, node_id) (ALERTS{alertstate="firing"})
        eval_time: 1m
      - expr: count by (alertname, node_id) (ALERTS{alertstate="firing"})
        eval_time: 2m
        exp_samples: [{labels: '{alertname="StreamweaveRuleBroken", node_id="seen"}', value: 1}]
      - expr: count by (alertname, node_id) (ALERTS{alertstate="firing"})
        eval_time: 25m
        exp_samples: [{labels: '{alertname="StreamweaveRuleBroken", node_id="seen"}', value: 1}]
      - expr: count by (alertname, node_id) (ALERTS{alertstate="firing"})
        eval_time: 27m

  - name: a run that falls behind because it is not ready has only that alert
    interval: 1m
    input_series:
      - {series: 'streamweave_ready{job="weave", instance="a:1", graph_id="flights"}', values: '0x20'}
      - {series: 'streamweave_finding_info{job="weave", instance="a:1", graph_id="flights", node_id="seen", cause="falling behind"}', values: '1x20'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{alertname="StreamweaveNotReady"}', value: 1}]
