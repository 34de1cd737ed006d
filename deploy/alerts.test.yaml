# Tests for `promtool test rules`. Each rule is quiet at first and then fires, but never for the node or job `good`.
rule_files: [alerts.yaml]

tests:
  - interval: 1m
    input_series:
      - { series: 'up{job="wingbeat", instance="bad"}', values: 1 0x9 }
      - { series: 'up{job="wingbeat", instance="good"}', values: 1 0 1x9 }
    alert_rule_test:
      - { alertname: WingbeatNodeDown, eval_time: 2m }
      - alertname: WingbeatNodeDown
        eval_time: 4m
        exp_alerts:
          - exp_labels: { job: wingbeat, instance: bad, severity: critical }
            exp_annotations:
              summary: Prometheus cannot reach a node.

  - interval: 1m
    input_series:
      - { series: 'up{job="wingbeat", instance="bad"}', values: 1x4 stale }
    alert_rule_test:
      - { alertname: WingbeatNoNodes, eval_time: 6m }
      - alertname: WingbeatNoNodes
        eval_time: 8m
        exp_alerts:
          - exp_labels: { job: wingbeat, severity: critical }
            exp_annotations:
              summary: Prometheus finds no node in the job wingbeat.

  - interval: 1m
    input_series:
      - { series: 'process_start_time_seconds{job="wingbeat", instance="bad"}', values: 1 2 3 4x9 }
      - { series: 'process_start_time_seconds{job="wingbeat", instance="good"}', values: 1 2x9 }
    alert_rule_test:
      - { alertname: WingbeatNodeRestarts, eval_time: 2m }
      - alertname: WingbeatNodeRestarts
        eval_time: 4m
        exp_alerts:
          - exp_labels: { job: wingbeat, instance: bad, severity: warning }
            exp_annotations:
              summary: A node restarts again and again. Check its log and its memory limit.

  - interval: 1m
    input_series:
      - { series: 'wingbeat_channels_nodes{job="wingbeat", instance="bad"}', values: 1x9 }
      - { series: 'wingbeat_channels_nodes{job="wingbeat", instance="good"}', values: 2x9 }
      - { series: 'wingbeat_channels_nodes{job="without-broker"}', values: 0x9 }
    alert_rule_test:
      - { alertname: WingbeatClusterSplit, eval_time: 4m }
      - alertname: WingbeatClusterSplit
        eval_time: 6m
        exp_alerts:
          - exp_labels: { job: wingbeat, instance: bad, severity: critical }
            exp_annotations:
              summary: A node does not know all others, so clients miss broadcasts. Check that all have the same broker and cluster name.

  - interval: 1m
    input_series:
      - { series: 'wingbeat_channels_broker_unavailable{job="wingbeat", instance="bad"}', values: 0 1x9 }
      - { series: 'wingbeat_channels_broker_unavailable{job="wingbeat", instance="good"}', values: 0 1 0x9 }
    alert_rule_test:
      - { alertname: WingbeatBrokerUnavailable, eval_time: 1m }
      - alertname: WingbeatBrokerUnavailable
        eval_time: 3m
        exp_alerts:
          - exp_labels: { job: wingbeat, instance: bad, severity: critical }
            exp_annotations:
              summary: A node cannot use its broker. Its log says why.

  - interval: 1m
    input_series:
      - { series: 'wingbeat_channels_broker_delay_seconds_bucket{job="wingbeat", instance="bad", le="0.25"}', values: 0+80x20 }
      - { series: 'wingbeat_channels_broker_delay_seconds_bucket{job="wingbeat", instance="good", le="0.25"}', values: 0+95x20 }
      - { series: 'wingbeat_channels_broker_delay_seconds_bucket{job="wingbeat", instance="bad", le="1"}', values: 0+100x20 }
      - { series: 'wingbeat_channels_broker_delay_seconds_bucket{job="wingbeat", instance="good", le="1"}', values: 0+100x20 }
      - { series: 'wingbeat_channels_broker_delay_seconds_bucket{job="wingbeat", instance="bad", le="+Inf"}', values: 0+100x20 }
      - { series: 'wingbeat_channels_broker_delay_seconds_bucket{job="wingbeat", instance="good", le="+Inf"}', values: 0+100x20 }
    alert_rule_test:
      - { alertname: WingbeatBrokerSlow, eval_time: 9m }
      - alertname: WingbeatBrokerSlow
        eval_time: 15m
        exp_alerts:
          - exp_labels: { job: wingbeat, instance: bad, severity: warning }
            exp_annotations:
              summary: The broker takes more than 250 ms for a tenth of the requests of a node.

  - interval: 1m
    input_series:
      - { series: 'wingbeat_channels_shared_log_behind{job="wingbeat", instance="bad"}', values: 0 1x9 }
      - { series: 'wingbeat_channels_shared_log_behind{job="wingbeat", instance="good"}', values: 0 1 0x9 }
    alert_rule_test:
      - { alertname: WingbeatSharedLogBehind, eval_time: 1m }
      - alertname: WingbeatSharedLogBehind
        eval_time: 3m
        exp_alerts:
          - exp_labels: { job: wingbeat, instance: bad, severity: critical }
            exp_annotations:
              summary: A node reads the shared log too late, so it delays broadcasts and revocations. Check its load and its link to the broker.

  - interval: 1m
    input_series:
      - { series: 'wingbeat_channels_shared_log_losses_total{job="wingbeat", instance="bad"}', values: 0 0 1x9 }
      - { series: 'wingbeat_channels_shared_log_losses_total{job="wingbeat", instance="good"}', values: 3x11 }
    alert_rule_test:
      - { alertname: WingbeatSharedLogLost, eval_time: 1m }
      - alertname: WingbeatSharedLogLost
        eval_time: 3m
        exp_alerts:
          - exp_labels: { job: wingbeat, instance: bad, severity: critical }
            exp_annotations:
              summary: The broker has lost messages, or a node has fallen behind it. The log of the node says which.

  - interval: 1m
    input_series:
      - { series: 'wingbeat_channels_broadcasts_given_up_total{job="wingbeat", instance="bad"}', values: 0 0 1x9 }
      - { series: 'wingbeat_channels_broadcasts_given_up_total{job="wingbeat", instance="good"}', values: 3x11 }
    alert_rule_test:
      - { alertname: WingbeatBroadcastsGivenUp, eval_time: 1m }
      - alertname: WingbeatBroadcastsGivenUp
        eval_time: 3m
        exp_alerts:
          - exp_labels: { job: wingbeat, instance: bad, severity: critical }
            exp_annotations:
              summary: A node has given up broadcasts that the broker did not confirm.

  - interval: 1m
    input_series:
      - { series: 'wingbeat_channels_gaps_total{job="wingbeat", instance="bad"}', values: 0 0 5x9 }
      - { series: 'wingbeat_channels_gaps_total{job="wingbeat", instance="good"}', values: 3x11 }
    alert_rule_test:
      - { alertname: WingbeatGaps, eval_time: 1m }
      - alertname: WingbeatGaps
        eval_time: 3m
        exp_alerts:
          - exp_labels: { job: wingbeat, instance: bad, severity: warning }
            exp_annotations:
              summary: Connected clients were told that they may have missed messages.

  - interval: 1m
    input_series:
      - { series: 'wingbeat_channels_history_evictions_total{job="wingbeat", instance="bad"}', values: 0 0 5x9 }
      - { series: 'wingbeat_channels_history_evictions_total{job="wingbeat", instance="good"}', values: 3x11 }
    alert_rule_test:
      - { alertname: WingbeatHistoryFull, eval_time: 1m }
      - alertname: WingbeatHistoryFull
        eval_time: 3m
        exp_alerts:
          - exp_labels: { job: wingbeat, instance: bad, severity: warning }
            exp_annotations:
              summary: A history drops messages early, so clients that reconnect get more gaps. The log of the node names the limit to raise.

  - interval: 1m
    input_series:
      - { series: 'wingbeat_channels_api_calls_total{job="wingbeat", status="200"}', values: 0+90x30 }
      - { series: 'wingbeat_channels_api_calls_total{job="wingbeat", status="503"}', values: 0+10x30 }
      - { series: 'wingbeat_channels_api_calls_total{job="good", status="200"}', values: 0+80x30 }
      - { series: 'wingbeat_channels_api_calls_total{job="good", status="504"}', values: 0+1x30 }
      - { series: 'wingbeat_channels_api_calls_total{job="good", status="401"}', values: 0+19x30 }
    alert_rule_test:
      - { alertname: WingbeatApiFails, eval_time: 4m }
      - alertname: WingbeatApiFails
        eval_time: 10m
        exp_alerts:
          - exp_labels: { job: wingbeat, severity: critical }
            exp_annotations:
              summary: More than 5 % of the calls of the HTTP API fail.

  - interval: 1m
    input_series:
      - { series: 'wingbeat_channels_api_calls_total{job="wingbeat", status="200"}', values: 0+90x30 }
      - { series: 'wingbeat_channels_api_calls_total{job="wingbeat", status="401"}', values: 0+10x30 }
      - { series: 'wingbeat_channels_api_calls_total{job="good", status="200"}', values: 0+80x30 }
      - { series: 'wingbeat_channels_api_calls_total{job="good", status="429"}', values: 0+1x30 }
      - { series: 'wingbeat_channels_api_calls_total{job="good", status="503"}', values: 0+19x30 }
    alert_rule_test:
      - { alertname: WingbeatApiRefuses, eval_time: 14m }
      - alertname: WingbeatApiRefuses
        eval_time: 20m
        exp_alerts:
          - exp_labels: { job: wingbeat, severity: warning }
            exp_annotations:
              summary: The HTTP API refuses more than 5 % of the calls. Check the key, the rate and the requests of your backend.

  - interval: 1m
    input_series:
      - { series: 'wingbeat_webhook_calls_total{job="wingbeat", result="ok"}', values: 0+1x30 }
      - { series: 'wingbeat_webhook_calls_total{job="wingbeat", result="failed"}', values: 0+2x30 }
      - { series: 'wingbeat_webhook_calls_total{job="good", result="ok"}', values: 0+2x30 }
      - { series: 'wingbeat_webhook_calls_total{job="good", result="failed"}', values: 0+1x30 }
    alert_rule_test:
      - { alertname: WingbeatWebhookFails, eval_time: 9m }
      - alertname: WingbeatWebhookFails
        eval_time: 15m
        exp_alerts:
          - exp_labels: { job: wingbeat, severity: warning }
            exp_annotations:
              summary: Most calls of the webhook fail, so your backend does not learn who is online.

  - interval: 1m
    input_series:
      - { series: 'wingbeat_tls_certificate_expiry_timestamp_seconds{job="wingbeat", instance="bad"}', values: 604920x9 }
      - { series: 'wingbeat_tls_certificate_expiry_timestamp_seconds{job="wingbeat", instance="good"}', values: 691200x9 }
    alert_rule_test:
      - { alertname: WingbeatCertificateExpires, eval_time: 1m }
      - alertname: WingbeatCertificateExpires
        eval_time: 3m
        exp_alerts:
          - exp_labels: { job: wingbeat, instance: bad, severity: warning }
            exp_annotations:
              summary: The TLS certificate of a node expires within a week. Renew it.

  - interval: 1m
    input_series:
      - { series: 'wingbeat_turned_away_total{job="wingbeat", instance="bad"}', values: 0+10x10 }
      - { series: 'wingbeat_turned_away_total{job="wingbeat", instance="good"}', values: 0 10x10 }
    alert_rule_test:
      - { alertname: WingbeatTurnsClientsAway, eval_time: 4m }
      - alertname: WingbeatTurnsClientsAway
        eval_time: 8m
        exp_alerts:
          - exp_labels: { job: wingbeat, instance: bad, severity: warning }
            exp_annotations:
              summary: A node refuses clients because it has reached a connection limit.

  - interval: 1m
    input_series:
      - { series: 'process_open_fds{job="wingbeat", instance="bad"}', values: 810x9 }
      - { series: 'process_open_fds{job="wingbeat", instance="good"}', values: 790x9 }
      - { series: 'process_max_fds{job="wingbeat", instance="bad"}', values: 1000x9 }
      - { series: 'process_max_fds{job="wingbeat", instance="good"}', values: 1000x9 }
    alert_rule_test:
      - { alertname: WingbeatFewDescriptors, eval_time: 4m }
      - alertname: WingbeatFewDescriptors
        eval_time: 6m
        exp_alerts:
          - exp_labels: { job: wingbeat, instance: bad, severity: warning }
            exp_annotations:
              summary: A node uses more than 80 % of its file descriptors.

  - interval: 1m
    input_series:
      - { series: 'wingbeat_limits_total{job="wingbeat", instance="bad", limit="output_budget"}', values: 0 0 1x9 }
      - { series: 'wingbeat_limits_total{job="wingbeat", instance="good", limit="output_budget"}', values: 0x11 }
      - { series: 'wingbeat_limits_total{job="wingbeat", instance="good", limit="output"}', values: 0+1x11 }
    alert_rule_test:
      - { alertname: WingbeatOutputBudgetFull, eval_time: 1m }
      - alertname: WingbeatOutputBudgetFull
        eval_time: 3m
        exp_alerts:
          - exp_labels: { job: wingbeat, instance: bad, limit: output_budget, severity: warning }
            exp_annotations:
              summary: A node disconnects slow clients because their unsent messages take too much memory.

  - interval: 1m
    input_series:
      - { series: 'wingbeat_log_lines_lost_total{job="wingbeat", instance="bad"}', values: 0 0 1x9 }
      - { series: 'wingbeat_log_lines_lost_total{job="wingbeat", instance="good"}', values: 3x11 }
    alert_rule_test:
      - { alertname: WingbeatLogLinesLost, eval_time: 1m }
      - alertname: WingbeatLogLinesLost
        eval_time: 3m
        exp_alerts:
          - exp_labels: { job: wingbeat, instance: bad, severity: warning }
            exp_annotations:
              summary: A node drops lines of its log, because it cannot write them fast enough.

  - interval: 1m
    input_series:
      - { series: 'wingbeat_workers_stuck{job="wingbeat", instance="bad"}', values: 0 0 1 0x9 }
      - { series: 'wingbeat_workers_stuck{job="wingbeat", instance="good"}', values: 0x11 }
    alert_rule_test:
      - { alertname: WingbeatWorkerStuck, eval_time: 1m }
      - alertname: WingbeatWorkerStuck
        eval_time: 3m
        exp_alerts:
          - exp_labels: { job: wingbeat, instance: bad, severity: critical }
            exp_annotations:
              summary: A worker of a node is stuck, and its clients wait. The log of the node names the callback.

  - interval: 1m
    input_series:
      - { series: 'wingbeat_limits_total{job="wingbeat", instance="bad", limit="input_budget"}', values: 0 0 1x9 }
      - { series: 'wingbeat_limits_total{job="wingbeat", instance="good", limit="input_budget"}', values: 0x11 }
      - { series: 'wingbeat_limits_total{job="wingbeat", instance="good", limit="message_size"}', values: 0+1x11 }
    alert_rule_test:
      - { alertname: WingbeatInputBudgetFull, eval_time: 1m }
      - alertname: WingbeatInputBudgetFull
        eval_time: 3m
        exp_alerts:
          - exp_labels: { job: wingbeat, instance: bad, limit: input_budget, severity: warning }
            exp_annotations:
              summary: A node refuses messages of clients because its memory for input is full. Its log names them.

  - interval: 1m
    input_series:
      - { series: 'wingbeat_memory_used_bytes{job="wingbeat", instance="bad", part="clients"}', values: 90x15 }
      - { series: 'wingbeat_memory_max_bytes{job="wingbeat", instance="bad", part="clients"}', values: 100x15 }
      - { series: 'wingbeat_memory_used_bytes{job="wingbeat", instance="good", part="clients"}', values: 90x5 70x9 }
      - { series: 'wingbeat_memory_max_bytes{job="wingbeat", instance="good", part="clients"}', values: 100x15 }
    alert_rule_test:
      - { alertname: WingbeatMemoryShort, eval_time: 9m }
      - alertname: WingbeatMemoryShort
        eval_time: 11m
        exp_alerts:
          - exp_labels: { job: wingbeat, instance: bad, part: clients, severity: warning }
            exp_annotations:
              summary: A node uses more than 80 % of one part of its memory. Add memory or nodes.

  - interval: 1m
    input_series:
      - { series: 'wingbeat_limits_total{job="wingbeat", instance="bad", limit="memory"}', values: 0 0 1x9 }
      - { series: 'wingbeat_limits_total{job="wingbeat", instance="good", limit="memory"}', values: 0x11 }
      - { series: 'wingbeat_limits_total{job="wingbeat", instance="good", limit="input_wait"}', values: 0+1x11 }
    alert_rule_test:
      - { alertname: WingbeatMemoryFull, eval_time: 1m }
      - alertname: WingbeatMemoryFull
        eval_time: 3m
        exp_alerts:
          - exp_labels: { job: wingbeat, instance: bad, limit: memory, severity: critical }
            exp_annotations:
              summary: A node refuses connects or joins because its memory is full. Add memory or nodes.

  - interval: 1m
    input_series:
      - { series: 'wingbeat_channels_api_calls_total{job="wingbeat", instance="bad", status="503"}', values: 0+1x11 }
      - { series: 'wingbeat_channels_api_calls_total{job="wingbeat", instance="good", status="503"}', values: 0 1x10 }
      - { series: 'wingbeat_channels_api_calls_total{job="wingbeat", instance="good", status="200"}', values: 0+900x11 }
    alert_rule_test:
      - { alertname: WingbeatApiUnavailable, eval_time: 4m }
      - alertname: WingbeatApiUnavailable
        eval_time: 8m
        exp_alerts:
          - exp_labels: { job: wingbeat, instance: bad, status: "503", severity: warning }
            exp_annotations:
              summary: A node keeps refusing calls of the HTTP API with 503. Check its load and its broker.

  - interval: 1m
    input_series:
      - { series: 'wingbeat_channels_connects_total{job="wingbeat", instance="bad", result="refused"}', values: 0+50x15 }
      - { series: 'wingbeat_channels_connects_total{job="wingbeat", instance="bad", result="ok"}', values: 0+1x15 }
      - { series: 'wingbeat_channels_connects_total{job="wingbeat", instance="good", result="refused"}', values: 0+50x15 }
      - { series: 'wingbeat_channels_connects_total{job="wingbeat", instance="good", result="ok"}', values: 0+10x15 }
      - { series: 'wingbeat_channels_connects_total{job="wingbeat", instance="quiet", result="refused"}', values: 0+1x15 }
    alert_rule_test:
      - { alertname: WingbeatLoginsRefused, eval_time: 4m }
      - alertname: WingbeatLoginsRefused
        eval_time: 10m
        exp_alerts:
          - exp_labels: { job: wingbeat, instance: bad, severity: critical }
            exp_annotations:
              summary: A node refuses nearly all logins. Check its secret or its keys; its log says why.
