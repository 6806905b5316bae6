# Alerts for a cluster that the job "skein" scrapes. List this file under `rule_files`.
# Metrics that only the leader exports move between instances, hence `max by`.
groups:
  - name: skein-machines
    rules:
      - alert: SkeinNoQuorum
        expr: max by (job) (skein_node_has_quorum) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The cluster has no quorum. Nothing is replaced or changed, and fenced tasks stop.
          description: Bring the missing voters back. See `skein status`.
      # A node that reboots has ten minutes to return. Service discovery names instances after nodes.
      - alert: SkeinMachineDown
        expr: |
          up{job="skein"} == 0 unless on (job, instance)
            label_replace(max by (job, node) (skein_cluster_node_shutdown) == 1, "instance", "$1", "node", "(.+)")
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot be scraped."
          description: If all nodes fail at once, the token has expired or was revoked. Otherwise see `skein node ls`.
      - alert: SkeinMachineCutOff
        expr: skein_node_has_quorum == 0 and on (job) max by (job) (skein_node_has_quorum) == 1
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.node }} is up, but cannot reach the leader."
          description: See `skein doctor`.
      - alert: SkeinVoterMissing
        expr: min by (job) (skein_cluster_voters - skein_cluster_voters_alive) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: A voter is missing, and no other node has replaced it.
          description: The cluster tolerates fewer failures than it should. See `skein node ls`.
      - alert: SkeinEngineDown
        expr: skein_node_engine_up == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: The container engine on {{ $labels.node }} is not responding.
          description: Nothing can start or stop there. Start the engine.
      - alert: SkeinProxyDown
        expr: skein_node_proxy_up == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The daemon of {{ $labels.node }} has lost its proxy.
          description: See proxy.log in the daemon's data directory.
      - alert: SkeinMachineMemoryLow
        expr: skein_node_memory_used_bytes / skein_node_memory_capacity_bytes > 0.9
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.node }} uses {{ $value | humanizePercentage }} of its memory."
          description: See `skein top --sort memory {{ $labels.node }}`.
      - alert: SkeinDiskFull
        expr: skein_node_disk_used_bytes / skein_node_disk_capacity_bytes > 0.9
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: The disk of {{ $labels.node }} is {{ $value | humanizePercentage }} full.
          description: The daemon exits if it cannot write the Raft log. Free disk space.
      - alert: SkeinMembershipEnding
        expr: skein_node_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: The certificates of {{ $labels.node }} were not renewed, and expire within two weeks.
          description: See `skein status`.

  - name: skein-services
    rules:
      - alert: SkeinServiceDown
        expr: |
          max by (job, namespace, service) (skein_service_replicas_running) == 0
            and max by (job, namespace, service) (skein_service_replicas_desired) > 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: No task of {{ $labels.namespace }}/{{ $labels.service }} is serving.
          description: See `skein why {{ $labels.namespace }}/{{ $labels.service }}`.
      - alert: SkeinServiceDegraded
        expr: |
          (max by (job, namespace, service) (skein_service_replicas_running) > 0)
            < max by (job, namespace, service) (skein_service_replicas_desired)
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: Fewer tasks of {{ $labels.namespace }}/{{ $labels.service }} are serving than desired.
          description: See `skein why {{ $labels.namespace }}/{{ $labels.service }}`.
      - alert: SkeinUpdateFailed
        expr: max by (job, namespace, service) (skein_service_update_failed) == 1
        labels: { severity: warning }
        annotations:
          summary: The last update of {{ $labels.namespace }}/{{ $labels.service }} has failed.
          description: See `skein history {{ $labels.namespace }}/{{ $labels.service }}`.
      - alert: SkeinTaskRestarting
        expr: sum by (job, namespace, service, task) (increase(skein_task_restarts_total[15m])) >= 3
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.task }} keeps restarting."
          description: See `skein logs {{ $labels.namespace }}/{{ $labels.task }}`.
      - alert: SkeinTaskNearMemoryLimit
        expr: skein_task_memory_working_set_bytes / skein_task_memory_limit_bytes > 0.9
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.task }} uses {{ $value | humanizePercentage }} of its memory limit."
          description: At the limit the kernel kills one of its processes.
      - alert: SkeinTaskThrottled
        expr: rate(skein_task_cpu_throttled_seconds_total[5m]) > 0.25
        for: 15m
        labels: { severity: info }
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.task }} is throttled by its CPU limit."
          description: Raise the limit, or add replicas.

  - name: skein-volumes
    rules:
      - alert: SkeinVolumePrimaryDown
        expr: max by (job, namespace, volume) (skein_volume_primary_up) == 0
        for: 3m
        labels: { severity: critical }
        annotations:
          summary: The primary of {{ $labels.volume }} is down, and no standby has taken over.
          description: Bring it back, or fail over. See `skein status`.
      - alert: SkeinVolumeDegraded
        expr: |
          max by (job, namespace, volume) (skein_volume_copies_in_sync)
            < max by (job, namespace, volume) (skein_volume_copies_desired)
            unless max by (job, namespace, volume) (skein_volume_seeding) == 1
            unless max by (job, namespace, volume) (skein_volume_primary_up) == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Fewer copies of {{ $labels.volume }} are in sync than desired.
          description: A standby is down, fails or lags by more than max_loss. See `skein status`.
      - alert: SkeinVolumeFailoverUnavailable
        expr: |
          max by (job, namespace, volume) (skein_volume_failover_unavailable) == 1
            and max by (job, namespace, volume) (skein_volume_copies_in_sync) > 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: The volume {{ $labels.volume }} would not fail over automatically.
          description: See `skein status`.
      - alert: SkeinVolumePoolFull
        expr: |
          max by (job, namespace, volume, node) (skein_volume_pool_used_bytes)
            / max by (job, namespace, volume, node) (skein_volume_pool_size_bytes) > 0.9
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: The pool of {{ $labels.volume }} on {{ $labels.node }} is {{ $value | humanizePercentage }} full.
          description: It cannot grow. Free disk space on that node.
      - alert: SkeinVolumeDiverged
        expr: max by (job, namespace, volume) (skein_volume_diverged_snapshots) > 0
        for: 5m
        labels: { severity: info }
        annotations:
          summary: A failover or restore left out writes to {{ $labels.volume }}.
          description: They are kept until you remove them. See `skein status`.
      - alert: SkeinVolumeBackupOverdue
        expr: max by (job, namespace, volume) (skein_volume_backup_overdue) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The backup of {{ $labels.volume }} is overdue.
          description: See `skein status`.
      - alert: SkeinVolumeBackupFailing
        expr: |
          max by (job, namespace, volume) (skein_volume_backup_failed) == 1
            unless max by (job, namespace, volume) (skein_volume_backup_overdue) == 1
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: The backup of {{ $labels.volume }}, or its check or prune, is failing.
          description: See `skein status`.
      - alert: SkeinClusterBackupFailing
        expr: max by (job) (skein_cluster_backup_overdue + skein_cluster_backup_failed) > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: The backup of the cluster's state is overdue, paused, incomplete or failing.
          description: See `skein status`.

  - name: skein-traffic
    rules:
      # Requires a failure every ten seconds, so that a nearly idle service does not alert.
      - alert: SkeinRequestsFailing
        expr: |
          (
            sum by (job, namespace, service) (rate(skein_http_requests_total{code="5xx"}[5m]))
              + sum by (job, namespace, service) (rate(skein_http_broken_responses_total[5m])) >= 0.1
          ) / sum by (job, namespace, service) (rate(skein_http_requests_total[5m])) > 0.05
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value | humanizePercentage }} of the requests for {{ $labels.namespace }}/{{ $labels.service }} fail."
          description: See `skein top routes {{ $labels.namespace }}/{{ $labels.service }}`.
      - alert: SkeinRequestsSlow
        expr: |
          histogram_quantile(0.95,
            sum by (job, namespace, service, le) (rate(skein_http_request_duration_seconds_bucket[5m]))
          ) > 2.5
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: The p95 latency of {{ $labels.namespace }}/{{ $labels.service }} exceeds 2.5 s.
          description: See `skein top {{ $labels.namespace }}/{{ $labels.service }}`.
      - alert: SkeinCertificateEnding
        expr: max by (job, host) (skein_certificate_expiry_timestamp_seconds) - time() < 7 * 86400
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: The certificate of {{ $labels.host }} expires within a week.
          description: See `skein certificate ls`.
