# Prometheus alert rules for the scheduler. They expect the Transfers to be scraped as the job
# "portal-transfer". All Transfers report the same values, so each rule combines them.
groups:
  - name: portal-scheduler
    rules:
      - alert: PortalSchedulerUnobserved
        expr: absent(up{job="portal-transfer"} == 1)
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: No Transfer can be scraped, so the other rules cannot fire.

      - alert: PortalNoPlanner
        expr: max(portal_scheduler_planners) == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: No process is planning, so no instance is placed and no schedule runs.

      - alert: PortalWorkerUnhealthy
        expr: max by (worker) (portal_worker_status{status=~"degraded|failed"}) == 1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.worker }} is degraded or has failed. Run: portal worker why {{ $labels.worker }}"

      - alert: PortalWorkerNotReady
        expr: max by (worker) (portal_worker_instances_wanted - portal_worker_instances_ready) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.worker }} lacks {{ $value }} ready instances."

      - alert: PortalWorkerRestarting
        expr: max by (worker) (increase(portal_worker_restarts_total[15m])) > 3
        labels: { severity: warning }
        annotations:
          summary: "An instance of {{ $labels.worker }} keeps exiting."

      - alert: PortalWorkerRolledBack
        expr: max by (worker) (portal_worker_rolled_back) == 1
        labels: { severity: warning }
        annotations:
          summary: "The last update of {{ $labels.worker }} was rolled back."

      - alert: PortalJobFailed
        expr: max by (worker) (portal_job_last_run_failed) == 1
        labels: { severity: warning }
        annotations:
          summary: "The last run of {{ $labels.worker }} has failed."

      - alert: PortalScheduleMissed
        expr: max by (worker) (portal_job_missed_runs) >= 2
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.worker }} has missed {{ $value }} runs in a row."

      - alert: PortalAgentLost
        # An agent disappears from the metrics once its instances have moved.
        expr: max(portal_scheduler_agents) < max(max_over_time(portal_scheduler_agents[1h]))
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Fewer agents are registered than within the last hour.

      - alert: PortalAgentDiskFull
        expr: max by (agent) (portal_agent_disk_used_bytes / portal_agent_disk_bytes) > 0.9
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The disk of {{ $labels.agent }} is more than 90% full."

      - alert: PortalServerBackupFailing
        expr: max by (agent) (portal_agent_backup_failing) == 1
        labels: { severity: warning }
        annotations:
          summary: "The backup of {{ $labels.agent }} has failed or is overdue. Run: portal status --all"

      - alert: PortalWebhookFailing
        expr: max(portal_webhook_pending_alerts) > 0 or max(increase(portal_webhook_dropped_total[1h])) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Alerts do not reach the webhook. Run: portal worker webhook"
