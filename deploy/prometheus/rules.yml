# Made by `cargo run -p gateway --example kit`; do not edit by hand.
groups:
  - name: rapidmq
    rules:
      - alert: RapidmqNotServing
        expr: "rapidmq_phase != 1"
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "The broker has been starting or stopping for five minutes."
          fix: "Open /health/startup: it shows the progress."
      - alert: RapidmqDiskFullSoon
        expr: "predict_linear(rapidmq_disk_free_bytes[6h], 3 * 86400) < 0 and rapidmq_disk_level > 0"
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: "At this rate the disk is full within three days."
          fix: "Shorten the retention of the largest topics, or give the broker more room: /v1/topics?sort=-size_bytes"
      - alert: RapidmqAppendsRefused
        expr: "rapidmq_disk_level == 3"
        for: 0m
        labels:
          severity: critical
        annotations:
          summary: "The disk is full: writes are refused until space is freed."
          fix: "Delete an unused topic, or shorten its retention: space comes back within seconds."
      - alert: RapidmqCoreLate
        expr: "rapidmq_core_late_seconds > 2"
        for: 0m
        labels:
          severity: critical
        annotations:
          summary: "Core {{ $labels.core }} is stalled."
          fix: "Look at the device and at CPU limits: a core waits for one of them."
      - alert: RapidmqDeviceSlow
        expr: "histogram_quantile(0.99, sum by (le, instance) (rate(rapidmq_device_write_seconds_bucket[5m]))) > 0.1"
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "One write in a hundred takes longer than 100 ms, and so does every acknowledgement that waits for it."
          fix: "Run rapidmq doctor on the data directory; a local SSD with power-loss protection writes in less than 1 ms."
      - alert: RapidmqDiskLosesData
        expr: "increase(rapidmq_holes_found_total[1h]) > 0"
        for: 0m
        labels:
          severity: warning
        annotations:
          summary: "Some stored records cannot be read."
          fix: "Check the disk. A cluster repairs the records by itself; the log names them."
      - alert: RapidmqHoleStays
        expr: "rapidmq_unrepaired_replicas > 0"
        for: 15m
        labels:
          severity: critical
        annotations:
          summary: "A replica cannot repair its unreadable records."
          fix: "Read the log: it names the offsets, the reason and the remedy."
      - alert: RapidmqReplicasDiffer
        expr: "increase(rapidmq_replica_mismatches_total[1d]) > 0"
        for: 0m
        labels:
          severity: critical
        annotations:
          summary: "A follower and its leader hold different records at one offset."
          fix: "Save both data directories and report a bug. The log names the partition."
      - alert: RapidmqLagGrows
        expr: "deriv(rapidmq_group_lag_records[15m]) > 0 and rapidmq_group_lag_records > 10000"
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "Group {{ $labels.group }} falls further behind in {{ $labels.topic }}."
          fix: "Check whether its consumers run, and add some if they do: /v1/groups/NAME"
      - alert: RapidmqQueueHeldUp
        expr: "rapidmq_group_queue_held_up_partitions > 0"
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The queue of {{ $labels.group }} on {{ $labels.topic }} is held up."
          fix: "Run rapidmq queue list: it names the bound that was reached, or why dead letters cannot be written."
      - alert: RapidmqConnectionsRefused
        expr: "increase(rapidmq_connections_refused_total[5m]) > 0"
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Clients are refused because too many are connected."
          fix: "Allow more open files (ulimit -n), or let clients keep their connections."
