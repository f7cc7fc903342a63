# Run by make -C deploy alerts. Each case compares the complete list of firing alerts.
rule_files: [alerts.yml]
tests:
  - name: a healthy cluster, with a failover and long-dead workers
    interval: 1m
    input_series:
      - {series: 'up{job="hearth", instance="a"}', values: 1x60}
      - {series: 'hearth_master_leading{job="hearth", instance="a"}', values: 1x9 0x50}
      - {series: 'hearth_master_leading{job="hearth", instance="b"}', values: 0x10 1x49}
      - {series: 'hearth_master_ready{job="hearth", instance="a"}', values: 1x9 0 1x49}
      - {series: 'hearth_elections_won_total{job="hearth", instance="b"}', values: 0x10 1x49}
      - {series: 'hearth_alarms{job="hearth", instance="a", kind="DISK_FULL"}', values: 0x60}
      - {series: 'hearth_snapshots_total{job="hearth", instance="a", outcome="ok"}', values: 0+1x60}
      - {series: 'hearth_workers{job="hearth", instance="a", state="DEAD"}', values: 4x60}
      - {series: 'hearth_apps{job="hearth", instance="a", state="WAITING"}', values: 1x20 0 1x20 0x20}
      - {series: 'hearth_workers_unmeasured{job="hearth", instance="a"}', values: 0x60}
      - {series: 'hearth_workers_unmeasured{job="hearth", instance="b"}', values: 2x60}
      - {series: 'hearth_drivers_waiting{job="hearth", instance="a"}', values: 0x60}
      - {series: 'hearth_tls_certificate_not_after_timestamp_seconds{instance="no-tls"}', values: 0x60}
      - {series: 'hearth_tls_certificate_not_after_timestamp_seconds{instance="a"}', values: 9000000x60}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[1h])', eval_time: 1h, exp_samples: []}

  - name: the quorum is at risk with 2 of 3 healthy voters, but not with 4 of 5 or 1 of 1
    interval: 1m
    input_series:
      - {series: 'hearth_master_leading{job="one"}', values: 1x10}
      - {series: 'hearth_peer_voter{job="one", master="a"}', values: 1x10}
      - {series: 'hearth_peer_healthy{job="one", master="a"}', values: 1x10}
      - {series: 'hearth_master_leading{job="three"}', values: 1x10}
      - {series: 'hearth_peer_voter{job="three", master="a"}', values: 1x10}
      - {series: 'hearth_peer_voter{job="three", master="b"}', values: 1x10}
      - {series: 'hearth_peer_voter{job="three", master="c"}', values: 1x10}
      - {series: 'hearth_peer_healthy{job="three", master="a"}', values: 1x10}
      - {series: 'hearth_peer_healthy{job="three", master="b"}', values: 1x10}
      - {series: 'hearth_peer_healthy{job="three", master="c"}', values: 0x10}
      - {series: 'hearth_master_leading{job="five"}', values: 1x10}
      - {series: 'hearth_peer_voter{job="five", master="a"}', values: 1x10}
      - {series: 'hearth_peer_voter{job="five", master="b"}', values: 1x10}
      - {series: 'hearth_peer_voter{job="five", master="c"}', values: 1x10}
      - {series: 'hearth_peer_voter{job="five", master="d"}', values: 1x10}
      - {series: 'hearth_peer_voter{job="five", master="e"}', values: 1x10}
      - {series: 'hearth_peer_healthy{job="five", master="a"}', values: 1x10}
      - {series: 'hearth_peer_healthy{job="five", master="b"}', values: 1x10}
      - {series: 'hearth_peer_healthy{job="five", master="c"}', values: 1x10}
      - {series: 'hearth_peer_healthy{job="five", master="d"}', values: 1x10}
      - {series: 'hearth_peer_healthy{job="five", master="e"}', values: 0x10}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="HearthQuorumAtRisk", job="three"}', value: 1}

  - name: every other fault raises its own alert
    interval: 1m
    input_series:
      - {series: 'up{job="hearth", instance="b"}', values: 0x40}
      - {series: 'hearth_master_leading{job="hearth", instance="a"}', values: 0x40}
      - {series: 'hearth_master_ready{job="hearth", instance="a"}', values: 0x40}
      - {series: 'hearth_elections_won_total{job="hearth", instance="a"}', values: 0+1x40}
      - {series: 'hearth_alarms{job="hearth", instance="a", kind="DISK_FULL"}', values: 1x40}
      - {series: 'hearth_alarms{job="hearth", instance="a", kind="STATES_DIFFER"}', values: 1x40}
      - {series: 'hearth_commit_seconds_bucket{job="hearth", instance="a", le="0.25"}', values: 0x40}
      - {series: 'hearth_commit_seconds_bucket{job="hearth", instance="a", le="1"}', values: 0+9x40}
      - {series: 'hearth_commit_seconds_bucket{job="hearth", instance="a", le="+Inf"}', values: 0+9x40}
      - {series: 'hearth_snapshots_total{job="hearth", instance="a", outcome="failed"}', values: 0x20 1x20}
      - {series: 'hearth_uploads_missing{job="hearth", instance="a"}', values: 1x40}
      - {series: 'hearth_workers{job="hearth", instance="a", state="DEAD"}', values: 4x30 5x10}
      - {series: 'hearth_executors{job="hearth", instance="a", state="STUCK"}', values: 1x40}
      - {series: 'hearth_apps{job="hearth", instance="a", state="WAITING"}', values: 1x40}
      - {series: 'hearth_drivers_waiting{job="hearth", instance="a"}', values: 0x40}
      - {series: 'hearth_workers_unmeasured{job="hearth", instance="a"}', values: 1x40}
      - {series: 'hearth_worker_session{instance="w"}', values: 0x40}
      - {series: 'hearth_worker_fault{instance="w"}', values: 1x40}
      - {series: 'hearth_alarms{job="hearth", instance="a", kind="WORKER_UNHEALTHY"}', values: 1x40}
      - {series: 'hearth_worker_launches_total{instance="w", outcome="outage"}', values: 0+1x40}
      - {series: 'hearth_tls_certificate_not_after_timestamp_seconds{instance="w"}', values: 90000x40}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="HearthNoLeader"}', value: 1}
          - {labels: '{alertname="HearthMasterNotReady"}', value: 1}
          - {labels: '{alertname="HearthLeaderUnstable"}', value: 1}
          - {labels: '{alertname="HearthMasterDiskFault"}', value: 1}
          - {labels: '{alertname="HearthAlarm"}', value: 1}
          - {labels: '{alertname="HearthCommitsSlow"}', value: 1}
          - {labels: '{alertname="HearthSnapshotFailed"}', value: 1}
          - {labels: '{alertname="HearthUploadsMissing"}', value: 1}
          - {labels: '{alertname="HearthWorkersDied"}', value: 1}
          - {labels: '{alertname="HearthWorkerDisconnected"}', value: 1}
          - {labels: '{alertname="HearthWorkerUnhealthy"}', value: 2}
          - {labels: '{alertname="HearthWorkerCannotLaunch"}', value: 1}
          - {labels: '{alertname="HearthWorkersUnmeasured"}', value: 1}
          - {labels: '{alertname="HearthExecutorsStuck"}', value: 1}
          - {labels: '{alertname="HearthApplicationsWaiting"}', value: 1}
          - {labels: '{alertname="HearthDaemonDown"}', value: 1}
          - {labels: '{alertname="HearthCertificateExpiring"}', value: 1}

  - name: there is no leader when no master can be scraped
    interval: 1m
    input_series:
      - {series: 'hearth_master_leading{job="hearth", instance="a"}', values: 1x5 stale}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="HearthNoLeader"}', value: 1}

  - name: a job's trouble raises one alert with its name
    interval: 1m
    input_series:
      - {series: 'hearth_job_trouble{job="hearth", queue="default", user="ann", name="failed", instance="a", kind="failed"}', values: 1x40}
      - {series: 'hearth_job_trouble{job="hearth", queue="default", user="ann", name="failed", instance="b", kind="failed"}', values: 1x40}
      - {series: 'hearth_job_last_failure_timestamp_seconds{job="hearth", queue="default", user="ann", name="failed", instance="a"}', values: 60x40}
      - {series: 'hearth_job_trouble{job="hearth", queue="default", user="ann", name="recovered", instance="a", kind="failed"}', values: 1x20 0x20}
      - {series: 'hearth_job_last_failure_timestamp_seconds{job="hearth", queue="default", user="ann", name="recovered", instance="a"}', values: 60x40}
      - {series: 'hearth_job_trouble{job="hearth", queue="default", user="ann", name="old", instance="a", kind="failed"}', values: 1x40}
      - {series: 'hearth_job_last_failure_timestamp_seconds{job="hearth", queue="default", user="ann", name="old", instance="a"}', values: -90000x40}
      - {series: 'hearth_job_trouble{job="hearth", queue="default", user="ann", name="crashing", instance="a", kind="crashing"}', values: 1x40}
      - {series: 'hearth_job_trouble{job="hearth", queue="default", user="ann", name="down", instance="a", kind="down"}', values: 1x40}
      - {series: 'hearth_job_trouble{job="hearth", queue="default", user="ann", name="skipping", instance="a", kind="skipped"}', values: 1x40}
      - {series: 'hearth_schedule_due_since_success{job="hearth", queue="default", user="ann", name="running", instance="a"}', values: 1x40}
      - {series: 'hearth_schedule_next_due_timestamp_seconds{job="hearth", queue="default", user="ann", name="running", instance="a"}', values: 86400x40}
      - {series: 'hearth_schedule_next_due_timestamp_seconds{job="hearth", queue="default", user="ann", name="running", instance="stale"}', values: 60x40}
      - {series: 'hearth_schedule_due_since_success{job="hearth", queue="default", user="ann", name="unsuccessful", instance="a"}', values: 2x40}
      - {series: 'hearth_schedule_next_due_timestamp_seconds{job="hearth", queue="default", user="ann", name="stuck", instance="a"}', values: 60x40}
      - {series: 'hearth_schedule_last_due_timestamp_seconds{job="hearth", queue="default", user="ann", name="running", instance="a"}', values: 0x40}
      - {series: 'hearth_schedule_last_due_timestamp_seconds{job="hearth", queue="default", user="ann", name="ahead", instance="a"}', values: 86400x40}
      - {series: 'hearth_schedule_due_since_success{job="hearth", queue="default", user="ann", name="paused", instance="a"}', values: 2x40}
      - {series: 'hearth_job_trouble{job="hearth", queue="default", user="ann", name="paused", instance="a", kind="skipped"}', values: 1x40}
      - {series: 'hearth_schedule_paused{job="hearth", queue="default", user="ann", name="paused", instance="a"}', values: 1x40}
      - {series: 'hearth_jobs_omitted{job="hearth", instance="a"}', values: 1x40}
      - {series: 'hearth_notifications_dropped{job="hearth", instance="a"}', values: 3x30 4x10}
    promql_expr_test:
      - expr: count by (alertname, name) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="HearthJobFailed", name="failed"}', value: 1}
          - {labels: '{alertname="HearthJobCrashing", name="crashing"}', value: 1}
          - {labels: '{alertname="HearthJobDown", name="down"}', value: 1}
          - {labels: '{alertname="HearthScheduleSkipping", name="skipping"}', value: 1}
          - {labels: '{alertname="HearthScheduleOverdue", name="unsuccessful"}', value: 1}
          - {labels: '{alertname="HearthScheduleOverdue", name="stuck"}', value: 1}
          - {labels: '{alertname="HearthScheduleOverdue", name="ahead"}', value: 1}
          - {labels: '{alertname="HearthJobsUnwatched"}', value: 1}
          - {labels: '{alertname="HearthNotificationsDropped"}', value: 1}
