# Rules for Prometheus over the metrics that a run serves under /metrics. Name this file in prometheus.yml:
#
#     rule_files: [streamweave.rules.yml]
#
# The rules name no job and no instance, so they apply to every graph that Prometheus scrapes. To change a threshold,
# copy this file and change the number after the comparison. Scrape at least once a minute: some rates cover 5 minutes.
groups:
  - name: streamweave
    rules:
      # The alerts below use these shares, and dashboards can use them too.
      - record: node:streamweave_errors:ratio_rate5m
        # A source receives nothing, so its errors are compared with the items it sends.
        expr: |
          sum without (port) (rate(streamweave_errors_total[5m]))
            /
          (
              sum without (port) (rate(streamweave_items_in_total[5m]))
            or
              sum without (port) (rate(streamweave_items_out_total[5m]))
          )
      - record: port:streamweave_channel_blocked:ratio_rate5m
        expr: rate(streamweave_channel_blocked_seconds_total[5m])

      # The highest frontier among the sources that have brought nothing new for 10 minutes. A source is a node that
      # receives no items.
      - record: graph:streamweave_silent_source_frontier:max
        expr: |
          max by (job, instance, graph_id) (
              streamweave_progress_frontier
            and
              changes(streamweave_progress_frontier[10m]) == 0
            unless on (job, instance, graph_id, node_id)
              streamweave_items_in_total
          )

      - alert: StreamweaveUnreachable
        # Only for targets that served a run within the last hour.
        expr: up == 0 and on (job, instance) last_over_time(streamweave_ready[1h])
        for: 2m
        labels:
          severity: critical
        annotations:
          runbook: streamweave-lab runbook StreamweaveUnreachable
          summary: "{{ $labels.instance }} no longer answers"
          description: >-
            It served a run within the last hour. Check whether the process is alive, and why it ended: exit code 0
            means that the run was drained, 70 that it failed, and 3 that items were dropped. Prometheus cannot tell a
            planned stop from a crash. If you planned it, silence this alert or remove the target. The alert ends by
            itself within the hour.

      - alert: StreamweaveRestarting
        # A process that restarts again and again may never be up long enough for an alert with `for`, or for a scrape
        # that sees its run fail. But the start time of the run changes with each restart, even if no scrape in between
        # succeeds.
        expr: changes(streamweave_run_started_timestamp_seconds[30m]) > 2
        labels:
          severity: critical
        annotations:
          runbook: streamweave-lab runbook StreamweaveRestarting
          summary: "The run of {{ $labels.graph_id }} was started again {{ $value }} times within 30 minutes"
          description: >-
            It ends soon after each start, because an item makes it fail, its memory runs out, or its event loop does
            not answer. The log of the previous process (`journalctl --unit`, `kubectl logs --previous`) says which. Its
            event node.failed names the node.

      - alert: StreamweaveFailed
        # This fires only if the process outlives its run, as in a notebook. `streamweave-lab run` exits a second after
        # its run has failed, and then StreamweaveUnreachable or StreamweaveRestarting fires.
        expr: streamweave_run_state{streamweave_run_state="failed"} == 1
        labels:
          severity: critical
        annotations:
          runbook: streamweave-lab runbook StreamweaveFailed
          summary: "The run of {{ $labels.graph_id }} has failed"
          description: >-
            It does not start again by itself. Its process still answers, as in a notebook, and the run's status names
            the node that failed. Correct the cause, and start the graph again with the same store: it resumes from the
            newest checkpoint. If the process has ended meanwhile, its log has the event node.failed.

      - alert: StreamweaveNotReady
        # Not for a stopped run, because somebody stopped it, nor for a failed one, which has its own alert.
        expr: |
          streamweave_ready == 0
            unless ignoring (streamweave_run_state)
          streamweave_run_state{streamweave_run_state=~"stopped|failed"} == 1
        for: 5m
        labels:
          severity: critical
        annotations:
          runbook: streamweave-lab runbook StreamweaveNotReady
          summary: "The run of {{ $labels.graph_id }} has not been ready for 5 minutes"
          description: >-
            GET /ready gives the reasons: the run is starting, paused or draining, its event loop does not answer, full
            edges wait for each other, or too few of its shards are healthy.

      - alert: StreamweaveBrokerAway
        # A restart of a broker takes less time than this, and the run needs no help with it.
        expr: streamweave_server_reachable == 0
        for: 2m
        labels:
          severity: critical
        annotations:
          runbook: streamweave-lab runbook StreamweaveBrokerAway
          summary: "{{ $labels.node_id }} in {{ $labels.graph_id }} cannot reach its server"
          description: >-
            `streamweave-lab top` names the server and the error. Repair the server or the way to it. The run keeps
            trying and continues by itself, so do not restart it.

      - alert: StreamweaveWorkerLost
        # Shards are usually taken over between two scrapes, so only the counter shows that a worker was lost.
        expr: increase(streamweave_cluster_workers_lost_total[10m]) > 0
        labels:
          severity: warning
        annotations:
          runbook: streamweave-lab runbook StreamweaveWorkerLost
          summary: "{{ $labels.graph_id }} has lost a worker"
          description: >-
            A worker has ended or stopped answering within the last 10 minutes. Other workers continue its shards from
            their last commits. The event worker.lost of GET /status names it. Find out why it ended, such as a lack of
            memory.

      - alert: StreamweaveShardMissing
        expr: streamweave_cluster_shards{state="missing"} > 0
        for: 2m
        labels:
          severity: critical
        annotations:
          runbook: streamweave-lab runbook StreamweaveShardMissing
          summary: "{{ $labels.graph_id }} is missing {{ $value }} of its shards"
          description: >-
            No worker has answered for them for 2 minutes, so their part of the items waits. Usually another worker
            takes a missing shard over within seconds; if none does, start another worker. `streamweave-lab top` names
            the shards and their last workers.

      - alert: StreamweaveQuorumLost
        # Not for a stopped run, because somebody stopped it.
        expr: |
          streamweave_cluster_quorum == 0
            unless ignoring (streamweave_run_state)
          streamweave_run_state{streamweave_run_state="stopped"} == 1
        for: 2m
        labels:
          severity: critical
        annotations:
          runbook: streamweave-lab runbook StreamweaveQuorumLost
          summary: "{{ $labels.graph_id }} has lost its quorum"
          description: >-
            At most half of its shards are healthy, so the run is not ready. `streamweave-lab top` shows the state of
            each shard. If shards are missing, start more workers. If shards have failed, the events node.failed of GET
            /status say why.

      - alert: StreamweaveFrontierStuck
        # In a quiet graph, and behind a window of an hour, it is normal that a frontier does not move. So this fires
        # only for four kinds of nodes: one that keeps its senders waiting; one that waits for a silent source while
        # other sources bring newer items; a source whose splits wait for a quiet one; and one that has never had a
        # frontier, although there are event times.
        expr: |
          (
              changes(streamweave_progress_frontier[10m]) == 0
            and
              sum without (port) (rate(streamweave_channel_blocked_seconds_total[10m])) > 0.5
          )
            or
          (
              changes(streamweave_progress_frontier[10m]) == 0
            and
              delta(streamweave_progress_lag_seconds[10m]) > 0
            and
              streamweave_progress_frontier
                <= on (job, instance, graph_id) group_left
              graph:streamweave_silent_source_frontier:max
          )
            or
          (
              changes(streamweave_progress_frontier[10m]) == 0
            and on (job, instance, graph_id, node_id)
              streamweave_source_splits{state="ahead"} > 0
          )
            or
          (
              streamweave_progress_newest unless streamweave_progress_frontier
            and on (job, instance, graph_id)
              streamweave_run_state{streamweave_run_state="running"} == 1
          )
        for: 5m
        labels:
          severity: warning
        annotations:
          runbook: streamweave-lab runbook StreamweaveFrontierStuck
          summary: "The frontier of {{ $labels.node_id }} in {{ $labels.graph_id }} stands still"
          description: >-
            No event time has been completed there for minutes, although there are items. Either an input has no
            watermark, or some work does not end; run.explain() says which. If a source is often silent, give it
            idle_after=.

      - alert: StreamweaveBackpressure
        expr: port:streamweave_channel_blocked:ratio_rate5m > 0.5
        for: 10m
        labels:
          severity: warning
        annotations:
          runbook: streamweave-lab runbook StreamweaveBackpressure
          summary: "{{ $labels.node_id }} in {{ $labels.graph_id }} is too slow for its input"
          description: >-
            Input for its port {{ $labels.port }} has had to wait for {{ $value | humanizePercentage }} of the time.
            `streamweave-lab top` names the bottleneck. Give that node workers, more concurrency or less work.

      - alert: StreamweaveLagGrows
        # A run that works off a backlog is well, however old its items are. A source that does not know their age is
        # judged by their number. A pause and a server that is away have alerts of their own.
        expr: |
          (
              streamweave_backlog_age_seconds > 60
            and
              deriv(streamweave_backlog_age_seconds[10m]) > 0.05
            unless
              deriv(streamweave_backlog_size[10m]) < 0
            or
              streamweave_backlog_size > 1000
            and
              deriv(streamweave_backlog_size[10m]) > 0.1
            unless
              streamweave_backlog_age_seconds
          )
            and on (job, instance, graph_id) streamweave_run_state{streamweave_run_state="running"} == 1
            unless on (job, instance, graph_id) streamweave_server_reachable == 0
        for: 10m
        labels:
          severity: warning
        annotations:
          runbook: streamweave-lab runbook StreamweaveLagGrows
          summary: "{{ $labels.node_id }} in {{ $labels.graph_id }} falls further and further behind"
          description: >-
            Items arrive faster than the run takes them, and their server may delete them before they are read.
            `streamweave-lab top` shows the lag of each partition, and names the bottleneck.

      - alert: StreamweaveErrors
        expr: node:streamweave_errors:ratio_rate5m > 0.01
        for: 5m
        labels:
          severity: warning
        annotations:
          runbook: streamweave-lab runbook StreamweaveErrors
          summary: "{{ $labels.node_id }} in {{ $labels.graph_id }} refuses {{ $value | humanizePercentage }} of its items"
          description: >-
            The events node.item_refused of GET /status say why. The refused items leave by the port error of the node.

      - alert: StreamweaveCheckpointTooOld
        # If a run has no checkpoint yet, the age is that of the run. A paused run writes no checkpoints; if the pause
        # is long, StreamweaveNotReady reports it. The age is that at the scrape, because the interval on workers is
        # much shorter than the time between two scrapes. A shard at rest renews the time of its checkpoint.
        expr: |
          abs(
            timestamp(streamweave_checkpoint_last_committed_timestamp_seconds)
              - streamweave_checkpoint_last_committed_timestamp_seconds
            or timestamp(streamweave_run_started_timestamp_seconds) - streamweave_run_started_timestamp_seconds
          )
            > 3 * streamweave_checkpoint_interval_seconds
            and ignoring (streamweave_run_state) streamweave_run_state{streamweave_run_state="running"} == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          runbook: streamweave-lab runbook StreamweaveCheckpointTooOld
          summary: "The newest checkpoint of {{ $labels.graph_id }} is {{ $value | humanizeDuration }} old"
          description: >-
            That is more than three times the interval between checkpoints. After a crash, the run would repeat
            everything since then. The events checkpoint.failed of GET /status give the reason, such as a full disk.

      - alert: StreamweaveReloadFailed
        expr: streamweave_config_last_reload_successful == 0
        for: 1m
        labels:
          severity: warning
        annotations:
          runbook: streamweave-lab runbook StreamweaveReloadFailed
          summary: "{{ $labels.graph_id }} has refused a change of its configuration"
          description: >-
            The old configuration is in force. The event config.rejected of GET /status says what was wrong. The alert
            ends when a change is applied, or when a reload finds nothing to change.

      - alert: StreamweaveConfigSkew
        expr: streamweave_cluster_config_skew == 1
        for: 10m
        labels:
          severity: warning
        annotations:
          runbook: streamweave-lab runbook StreamweaveConfigSkew
          summary: "The shards of {{ $labels.graph_id }} have had different configurations for 10 minutes"
          description: >-
            Some shards have not taken the newest version. A shard takes it after the items that it already has, so it
            may be slow or blocked. A missing shard takes it at its next start. `streamweave-lab top` shows the version
            of each shard.

      - alert: StreamweaveMetricsFolded
        expr: streamweave_metrics_folded_nodes > 0
        for: 15m
        labels:
          severity: info
        annotations:
          runbook: streamweave-lab runbook StreamweaveMetricsFolded
          summary: "{{ $value }} nodes of {{ $labels.graph_id }} are combined as (others)"
          description: >-
            The graph has more ports than its metrics show separately. To see more of them, set
            STREAMWEAVE_METRICS_PORTS to a larger number.
