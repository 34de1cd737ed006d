# Alert rules for the standalone server. They expect its nodes in the job `wingbeat`. alerts.test.yaml tests each rule.
groups:
  - name: wingbeat
    rules:
      - alert: WingbeatNodeDown
        expr: up{job="wingbeat"} == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: Prometheus cannot reach a node.

      - alert: WingbeatNoNodes
        expr: absent(up{job="wingbeat"})
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: Prometheus finds no node in the job wingbeat.

      - alert: WingbeatNodeRestarts
        expr: changes(process_start_time_seconds{job="wingbeat"}[30m]) >= 3
        labels: { severity: warning }
        annotations:
          summary: A node restarts again and again. Check its log and its memory limit.

      - alert: WingbeatClusterSplit
        expr: clamp_min(wingbeat_channels_nodes, 1) < on (job) group_left count by (job) (wingbeat_channels_nodes)
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: A node does not know all others, so clients miss broadcasts. Check that all have the same broker and cluster name.

      - alert: WingbeatBrokerUnavailable
        expr: wingbeat_channels_broker_unavailable > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: A node cannot use its broker. Its log says why.

      - alert: WingbeatBrokerSlow
        expr: histogram_quantile(0.9, rate(wingbeat_channels_broker_delay_seconds_bucket[5m])) > 0.25
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The broker takes more than 250 ms for a tenth of the requests of a node.

      - alert: WingbeatSharedLogBehind
        expr: wingbeat_channels_shared_log_behind > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: A node reads the shared log too late, so it delays broadcasts and revocations. Check its load and its link to the broker.

      - alert: WingbeatSharedLogLost
        expr: increase(wingbeat_channels_shared_log_losses_total[10m]) > 0
        labels: { severity: critical }
        annotations:
          summary: The broker has lost messages, or a node has fallen behind it. The log of the node says which.

      - alert: WingbeatBroadcastsGivenUp
        expr: increase(wingbeat_channels_broadcasts_given_up_total[10m]) > 0
        labels: { severity: critical }
        annotations:
          summary: A node has given up broadcasts that the broker did not confirm.

      - alert: WingbeatGaps
        expr: increase(wingbeat_channels_gaps_total[10m]) > 0
        labels: { severity: warning }
        annotations:
          summary: Connected clients were told that they may have missed messages.

      - alert: WingbeatHistoryFull
        expr: increase(wingbeat_channels_history_evictions_total[10m]) > 0
        labels: { severity: warning }
        annotations:
          summary: A history drops messages early, so clients that reconnect get more gaps. The log of the node names the limit to raise.

      - alert: WingbeatApiFails
        expr: |
          sum by (job) (rate(wingbeat_channels_api_calls_total{status=~"5.."}[5m]))
          / sum by (job) (rate(wingbeat_channels_api_calls_total[5m])) > 0.05
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: More than 5 % of the calls of the HTTP API fail.

      - alert: WingbeatApiRefuses
        expr: |
          sum by (job) (rate(wingbeat_channels_api_calls_total{status=~"4.."}[5m]))
          / sum by (job) (rate(wingbeat_channels_api_calls_total[5m])) > 0.05
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: The HTTP API refuses more than 5 % of the calls. Check the key, the rate and the requests of your backend.

      - alert: WingbeatWebhookFails
        expr: |
          sum by (job) (rate(wingbeat_webhook_calls_total{result!="ok"}[10m]))
          / sum by (job) (rate(wingbeat_webhook_calls_total[10m])) > 0.5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: Most calls of the webhook fail, so your backend does not learn who is online.

      - alert: WingbeatCertificateExpires
        expr: wingbeat_tls_certificate_expiry_timestamp_seconds - time() < 7 * 86400
        labels: { severity: warning }
        annotations:
          summary: The TLS certificate of a node expires within a week. Renew it.

      - alert: WingbeatTurnsClientsAway
        expr: rate(wingbeat_turned_away_total[2m]) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A node refuses clients because it has reached a connection limit.

      - alert: WingbeatFewDescriptors
        expr: process_open_fds{job="wingbeat"} / process_max_fds{job="wingbeat"} > 0.8
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A node uses more than 80 % of its file descriptors.

      - alert: WingbeatWorkerStuck
        # The probe for liveness soon restarts such a node, perhaps between two evaluations.
        expr: max_over_time(wingbeat_workers_stuck[5m]) > 0
        labels: { severity: critical }
        annotations:
          summary: A worker of a node is stuck, and its clients wait. The log of the node names the callback.

      - alert: WingbeatInputBudgetFull
        expr: increase(wingbeat_limits_total{limit="input_budget"}[10m]) > 0
        labels: { severity: warning }
        annotations:
          summary: A node refuses messages of clients because its memory for input is full. Its log names them.

      - alert: WingbeatOutputBudgetFull
        expr: increase(wingbeat_limits_total{limit="output_budget"}[10m]) > 0
        labels: { severity: warning }
        annotations:
          summary: A node disconnects slow clients because their unsent messages take too much memory.

      - alert: WingbeatLogLinesLost
        expr: increase(wingbeat_log_lines_lost_total[10m]) > 0
        labels: { severity: warning }
        annotations:
          summary: A node drops lines of its log, because it cannot write them fast enough.

      - alert: WingbeatMemoryShort
        expr: wingbeat_memory_used_bytes / wingbeat_memory_max_bytes > 0.8
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: A node uses more than 80 % of one part of its memory. Add memory or nodes.

      - alert: WingbeatMemoryFull
        expr: increase(wingbeat_limits_total{limit="memory"}[10m]) > 0
        labels: { severity: critical }
        annotations:
          summary: A node refuses connects or joins because its memory is full. Add memory or nodes.

      - alert: WingbeatApiUnavailable
        # WingbeatApiFails misses one overloaded node among many.
        expr: rate(wingbeat_channels_api_calls_total{status="503"}[2m]) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A node keeps refusing calls of the HTTP API with 503. Check its load and its broker.

      - alert: WingbeatLoginsRefused
        # Raise the minimum of 20 if a few clients with expired tokens cause this alert at quiet times.
        expr: |
          (sum by (job, instance) (increase(wingbeat_channels_connects_total{result!="ok"}[5m])) > 20)
          / sum by (job, instance) (increase(wingbeat_channels_connects_total[5m])) > 0.95
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: A node refuses nearly all logins. Check its secret or its keys; its log says why.
