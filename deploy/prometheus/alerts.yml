# Prometheus alert rules for Hearth. docs/operators/monitoring.md says how to use them.
# The rules expect one scrape job for the masters of each cluster, with a name that starts with
# "hearth". Every master reports the cluster's totals, so those rules use the maximum.
groups:
  - name: hearth-masters
    rules:
      - alert: HearthNoLeader
        expr: |
          max by (job) (hearth_master_leading) == 0
          or max by (job) (max_over_time(hearth_master_leading[1d])) unless max by (job) (hearth_master_leading)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: No master leads, so nothing is scheduled. Run hearth status.
      - alert: HearthQuorumAtRisk
        # The leader's view: a voter is unhealthy, and the others are a bare majority.
        expr: |
          sum by (job, instance) (hearth_peer_voter * hearth_peer_healthy)
            <= floor(sum by (job, instance) (hearth_peer_voter) / 2) + 1
          and on (job, instance) hearth_peer_voter > hearth_peer_healthy
          and on (job, instance) hearth_master_leading == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: One more master failure stops the cluster. Run hearth operator raft list.
      - alert: HearthMasterNotReady
        expr: hearth_master_ready == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: A master is not ready. Its /readyz says why.
      - alert: HearthLeaderUnstable
        expr: sum by (job) (increase(hearth_elections_won_total[1h])) > 5
        labels: {severity: warning}
        annotations:
          summary: Elections are frequent. Check the masters' CPU, disks and network.
      - alert: HearthMasterDiskFault
        expr: hearth_alarms{kind=~"DISK_FULL|STORE_STALLED"} > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: A master's disk is full or unresponsive. Run hearth status.
      - alert: HearthAlarm
        expr: hearth_alarms{kind!~"DISK_FULL|STORE_STALLED|WORKER_UNHEALTHY"} > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: A master has raised an alarm. Run hearth status against it.
      - alert: HearthCommitsSlow
        expr: histogram_quantile(0.99, rate(hearth_commit_seconds_bucket[5m])) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Raft commits are slow. Check the masters' disks and network.
      - alert: HearthUploadsMissing
        expr: hearth_uploads_missing > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: A master lacks uploaded files of active work. Check its log and disk before you replace another.
      - alert: HearthSnapshotFailed
        expr: increase(hearth_snapshots_total{outcome="failed"}[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: A snapshot failed, so the Raft log keeps growing. Check that master's log and disk.

  - name: hearth-workers
    rules:
      - alert: HearthWorkersDied
        # DEAD workers stay on record, so only a rise counts.
        expr: |
          max by (job) (hearth_workers{state="DEAD"})
            > max by (job) (min_over_time(hearth_workers{state="DEAD"}[30m]))
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: Workers died within the last 30 minutes. Run hearth worker list.
      - alert: HearthWorkerDisconnected
        expr: hearth_worker_session == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A worker has no session with the leader. Check its log.
      - alert: HearthWorkerUnhealthy
        expr: max by (job) (hearth_alarms{kind="WORKER_UNHEALTHY"}) > 0 or hearth_worker_fault == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A worker fails its own checks, or work that succeeds elsewhere. Run hearth worker list.
      - alert: HearthWorkerCannotLaunch
        expr: increase(hearth_worker_launches_total{outcome="outage"}[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: Launches fail because of a fault on a worker. Check its log.
      - alert: HearthWorkersUnmeasured
        # The minimum, because a master that has just started or is cut off has no recent samples.
        expr: min by (job) (hearth_workers_unmeasured) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: Some workers cannot measure what their processes use, so the sums are too low. Run hearth worker list.
      - alert: HearthExecutorsStuck
        expr: max by (job) (hearth_executors{state="STUCK"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Executors survive SIGKILL. Look for hung mounts or devices on their workers.
      - alert: HearthApplicationsWaiting
        expr: max by (job) (hearth_apps{state="WAITING"} + ignoring (state) hearth_drivers_waiting) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: The queue has not been empty for 30 minutes. Run hearth job list --state waiting.

  # These alerts have the labels queue, user and name, by which Alertmanager can route them to a job's owner.
  - name: hearth-jobs
    rules:
      - alert: HearthJobFailed
        # It ends with the next success, or after a day, because a job may never run again.
        expr: |
          max by (job, queue, user, name) (hearth_job_last_failure_timestamp_seconds) > time() - 86400
          and max by (job, queue, user, name) (hearth_job_trouble{kind="failed"}) == 1
        labels: {severity: warning}
        annotations:
          summary: A run of this job has failed, and none has succeeded since. Run hearth why with its name.
      - alert: HearthJobCrashing
        expr: max by (job, queue, user, name) (hearth_job_trouble{kind="crashing"}) == 1
        labels: {severity: warning}
        annotations:
          summary: This supervised driver or service keeps crashing. Run hearth why with its name.
      - alert: HearthJobDown
        expr: max by (job, queue, user, name) (hearth_job_trouble{kind="down"}) == 1
        labels: {severity: warning}
        annotations:
          summary: This supervised driver or service has not run for ten minutes. Run hearth why with its name.
      - alert: HearthScheduleSkipping
        # It fires until the run of a later due time succeeds.
        expr: |
          max by (job, queue, user, name) (hearth_job_trouble{kind="skipped"}) == 1
          unless max by (job, queue, user, name) (hearth_schedule_paused) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A due time of this schedule has no run. Run hearth schedule list.
      - alert: HearthScheduleOverdue
        # No success since the due time before last, or the leader has not acted on a due time, or a clock was ahead.
        expr: |
          (
            max by (job, queue, user, name) (hearth_schedule_due_since_success) >= 2
            or max by (job, queue, user, name) (hearth_schedule_next_due_timestamp_seconds) < time()
            or max by (job, queue, user, name) (hearth_schedule_last_due_timestamp_seconds) > time() + 60
          )
          unless max by (job, queue, user, name) (hearth_schedule_paused) == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: This schedule has had no success for a whole period, or starts no runs. Run hearth schedule list.
      - alert: HearthJobsUnwatched
        expr: max by (job) (hearth_jobs_omitted) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: Too many jobs have names of their own, so some have no metrics and no alerts. Reuse names.
      - alert: HearthNotificationsDropped
        expr: max by (job) (delta(hearth_notifications_dropped[1h])) > 0
        labels: {severity: warning}
        annotations:
          summary: Notifications were dropped, because too many were pending. Run hearth webhook list.

  - name: hearth-daemons
    rules:
      - alert: HearthDaemonDown
        expr: up{job=~"hearth.*"} == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Prometheus cannot scrape a master or worker.
      - alert: HearthCertificateExpiring
        expr: (hearth_tls_certificate_not_after_timestamp_seconds > 0) - time() < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: A certificate expires within 14 days. Run hearth cluster renew, or hearth operator ca renew.
