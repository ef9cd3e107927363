{{- if .Values.monitoring.enabled -}}
{{- $name := include "portal.name" . -}}
{{- $labels := merge (dict) .Values.monitoring.labels (include "portal.labels" (list . "member") | fromYaml) -}}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ quote $name }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{ toJson $labels }}
spec:
  # Only the headless Services have a port named metrics. Each Service's name is its job label.
  selector:
    matchLabels:
      app.kubernetes.io/name: portal
      app.kubernetes.io/instance: {{ quote .Release.Name }}
  endpoints:
    - port: metrics
      interval: {{ quote .Values.monitoring.interval }}
{{- if .Values.monitoring.alerts }}
{{- $members := printf "{namespace=%q, job=\"%s-headless\"}" .Release.Namespace $name }}
{{- $backup := printf "{namespace=%q, job=\"%s-backup\"}" .Release.Namespace $name }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ quote $name }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{ toJson $labels }}
spec:
  groups:
    - name: portal
      rules:
        - alert: PortalNoLeader
          expr: max by (namespace, job) (etcd_server_has_leader{{ $members }}) == 0 or absent(etcd_server_has_leader{{ $members }})
          for: 2m
          labels: { severity: critical }
          annotations:
            summary: No member of {{ $name }} has a leader, so the cluster cannot serve requests.
        - alert: PortalMemberDown
          expr: sum by (namespace, job) (etcd_server_has_leader{{ $members }} * (1 - etcd_server_is_learner{{ $members }})) < {{ int .Values.replicas }}
          for: 10m
          labels: { severity: warning }
          annotations:
            summary: Fewer than {{ int .Values.replicas }} voting members of {{ $name }} are running and have a leader.
        - alert: PortalFrequentElections
          expr: increase(etcd_server_leader_changes_seen_total{{ $members }}[15m]) > 3
          for: 5m
          labels: { severity: warning }
          annotations:
            summary: The leader of {{ $name }} changes often. Check for slow disks and CPU throttling.
        - alert: PortalFailedProposals
          expr: rate(etcd_server_proposals_failed_total{{ $members }}[5m]) > 0
          for: 15m
          labels: { severity: warning }
          annotations:
            summary: Writes to {{ $name }} keep failing. Check the quorum and the disk space.
        - alert: PortalDiskHung
          expr: portal_disk_stall_seconds{{ $members }} > 10
          labels: { severity: critical }
          annotations:
            summary: The disk of a member of {{ $name }} has not responded for 10 seconds. Check its volume.
        - alert: PortalMemberOutOfService
          expr: portal_out_of_service{{ $members }} == 1
          for: 2m
          labels: { severity: warning }
          annotations:
            summary: A member of {{ $name }} is out of service. Its log names the fault.
        # The second term covers damage that was found and repaired before a process's first scrape.
        - alert: PortalDamageFound
          expr: increase(portal_damage_found_total{{ $members }}[1h]) > 0 or (portal_damage_found_total{{ $members }} > 0 and ignoring (kind) time() - process_start_time_seconds{{ $members }} < 3600)
          labels: { severity: warning }
          annotations:
            summary: A member of {{ $name }} has found damaged data in the last hour. Read its log and check its volume.
        # A member makes an assumption while it starts, which may be before its first scrape.
        - alert: PortalRepairAssumed
          expr: increase(portal_repair_assumptions_total{{ $members }}[1h]) > 0 or (portal_repair_assumptions_total{{ $members }} > 0 and time() - process_start_time_seconds{{ $members }} < 3600)
          labels: { severity: warning }
          annotations:
            summary: A member of {{ $name }} has continued without an absent member that may hold writes which it lacks. Read its log and check its volume.
        - alert: PortalRepairBlocked
          expr: portal_repair_blocked{{ $members }} == 1
          for: 2m
          labels: { severity: critical }
          annotations:
            summary: A member of {{ $name }} cannot repair its data. Run portal cluster health to see what it needs.
        - alert: PortalRepairSlow
          expr: portal_damaged{{ $members }} == 1
          for: 15m
          labels: { severity: critical }
          annotations:
            summary: A member of {{ $name }} has been damaged for 15 minutes. Run portal cluster health to see the progress.
        - alert: PortalScrubOverdue
          expr: time() - portal_scrub_completed_timestamp_seconds{{ $members }} > 86400
          for: 1d
          labels: { severity: warning }
          annotations:
            summary: A member of {{ $name }} does not complete its daily scrub. Read its log, and run portal endpoint scrub.
        - alert: PortalCertificateExpiring
          expr: portal_certificate_renewal_due{{ $members }} == 1
          for: 5m
          labels: { severity: warning }
          annotations:
            summary: A certificate of {{ $name }} in {{ "{{ $labels.file }}" }} is due for renewal. Renew its Secret. Run portal cluster health to see the date.
        - alert: PortalCertificateExpired
          expr: portal_certificate_expiry_timestamp_seconds{{ $members }} < time()
          labels: { severity: critical }
          annotations:
            summary: A certificate of {{ $name }} in {{ "{{ $labels.file }}" }} expired at {{ "{{ $value | humanizeTimestamp }}" }}, so new connections fail. Renew its Secret.
        - alert: PortalAuditGap
          expr: increase(portal_audit_lost_records_total{{ $members }}[15m]) > 0
          labels: { severity: warning }
          annotations:
            summary: A member of {{ $name }} has lost audit records. Check the disk or the reader of its --audit-log.
        - alert: PortalSlowWal
          expr: histogram_quantile(0.99, rate(etcd_disk_wal_fsync_duration_seconds_bucket{{ $members }}[5m])) > 0.1
          for: 10m
          labels: { severity: warning }
          annotations:
            summary: A member of {{ $name }} needs more than 100 ms to sync its WAL. Check its volume.
        - alert: PortalSlowPeerNetwork
          expr: histogram_quantile(0.99, rate(etcd_network_peer_round_trip_time_seconds_bucket{{ $members }}[5m])) > 0.15
          for: 10m
          labels: { severity: warning }
          annotations:
            summary: Round trips between members of {{ $name }} take more than 150 ms.
        - alert: PortalLogOutputStalled
          expr: portal_log_output_stalled_seconds{{ $members }} > 30 or increase(portal_log_dropped_lines_total{{ $members }}[10m]) > 0
          for: 1m
          labels: { severity: warning }
          annotations:
            summary: A member of {{ $name }} cannot write its log. Check the disk or the reader of that output.
        - alert: PortalQuotaNearlyFull
          expr: etcd_mvcc_db_total_size_in_use_in_bytes{{ $members }} / etcd_server_quota_backend_bytes{{ $members }} > 0.8
          for: 10m
          labels: { severity: critical }
          annotations:
            summary: A member of {{ $name }} uses more than 80% of its quota. Compact the history or raise the quota. `portal du` shows what fills it.
        {{- if and .Values.backup.enabled (not .Values.restore.enabled) }}
        {{- $twoRounds := include "portal.seconds" .Values.backup.every | mul 2 }}
        {{- $alertLabels := dict "severity" "warning" "namespace" .Release.Namespace "job" (print $name "-backup") | toJson }}
        # Each expression yields one series without labels, so `for` continues while pods come and go.
        - alert: PortalBackupStale
          expr: absent(portal_backup_age_seconds{{ $backup }} <= {{ $twoRounds }})
          for: 15m
          labels: {{ $alertLabels }}
          annotations:
            summary: Backups of {{ $name }} are failing or not running. Read the backup pod's log.
        # The range has room for three slow rounds. A brief outage leaves it before `for` ends.
        {{- $range := mul 2 $twoRounds | add 3600 }}
        - alert: PortalBackupFailing
          expr: sum(changes(portal_backup_failures_total{{ $backup }}[{{ $range }}s])) > 2
          for: {{ $range }}s
          labels: {{ $alertLabels }}
          annotations:
            summary: Backups of {{ $name }}, or the deletion of expired ones, keep failing. Read the backup pod's log.
        - alert: PortalBackupHistoryGaps
          expr: sum(changes(portal_backup_history_gaps_total{{ $backup }}[{{ $range }}s])) > 2
          for: 15m
          labels: {{ $alertLabels }}
          annotations:
            summary: Compaction of {{ $name }} outruns the increments. Keep more history, or lower backup.every.
        - alert: PortalBackupCrashLooping
          expr: sum(resets(up{{ $backup }}[30m])) > 2
          for: 15m
          labels: {{ $alertLabels }}
          annotations:
            summary: The backup pod of {{ $name }} keeps stopping. Check its memory limit and its scratch space.
        {{- with include "portal.testEvery" . }}
        {{- $interval := include "portal.seconds" . | add $twoRounds }}
        {{- $success := print "portal_backup_restore_test_last_success_timestamp_seconds" $backup }}
        - alert: PortalRestoreTestFailing
          expr: count(portal_backup_restore_test_failures_total{{ $backup }} > 0 and time() - {{ $success }} > {{ $interval }})
          for: 30m
          labels: {{ $alertLabels }}
          annotations:
            summary: The latest backup of {{ $name }} could not be restored. Read the backup pod's log.
        - alert: PortalRestoreTestOverdue
          expr: absent(time() - max_over_time({{ $success }}[{{ mul 2 $interval | max 600 }}s]) < {{ mul 2 $interval }})
          for: 1h
          labels: {{ $alertLabels }}
          annotations:
            summary: No recent backup of {{ $name }} has passed the restore test. Read the backup pod's log.
        {{- end }}
        {{- end }}
{{- end }}
{{- end }}
