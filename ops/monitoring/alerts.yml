# Alert rules for Prometheus. Give each cluster its own job, with "kvraft" in its name. See docs/monitoring.md.
# A threshold that "kvraft health" or "kvraft status" shares is the server's, and its rule reads kvraft_condition.
# The window of a rate is shorter than its "for". Otherwise one short burst would fire the alert long after its end.
groups:
  - name: kvraft
    rules:
      - alert: KvraftMemberDown
        expr: up{job=~".*kvraft.*"} == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not answer Prometheus."
          description: "Start the server again, or replace the member."
          runbook: "docs/monitoring.md#a-member-stays-behind"

      - alert: KvraftMemberUnreachable
        expr: kvraft_peer_connected == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot reach the member at {{ $labels.address }}."
          description: "Check that server, and the network between the two."
          runbook: "docs/monitoring.md#a-member-stays-behind"

      - alert: KvraftInsufficientMembers
        expr: >-
          sum by (job) (kvraft_is_voter) <= max by (job) (kvraft_members{role="voter"}) / 2
          or sum by (job) (up{job=~".*kvraft.*"}) == 0
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: "No majority of the voters of {{ $labels.job }} is up."
          description: "The cluster takes no writes. Start the missing servers."
          runbook: "docs/monitoring.md#there-is-no-leader"

      - alert: KvraftNoLeader
        expr: kvraft_has_leader == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} knows no leader."
          description: "Run kvraft status to see which members answer."
          runbook: "docs/monitoring.md#there-is-no-leader"

      - alert: KvraftWritesHang
        expr: kvraft_condition{code=~"ReplicationBlocked|ForwardingBlocked|CommitStalled"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} knows a leader, but cannot complete writes ({{ $labels.code }})."
          description: "Run kvraft health. Check the MTU and the firewalls between the members, and their disks."
          runbook: "docs/monitoring.md#writes-hang"

      - alert: KvraftNotReady
        expr: kvraft_ready == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is not ready."
          description: "/readyz?verbose tells the reason."
          runbook: "docs/monitoring.md#a-member-stays-behind"

      - alert: KvraftFrequentLeaderChanges
        expr: max by (job) (increase(kvraft_leader_changes_total[15m])) >= 4
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} has had 4 or more leaders in 15 minutes."
          description: "Look for stalls and slow round trips, or raise the election timeouts."
          runbook: "docs/monitoring.md#there-is-no-leader"

      - alert: KvraftFailedRequests
        expr: >-
          sum by (job, instance) (rate(kvraft_proposals_failed_total[5m]) + rate(kvraft_reads_failed_total[5m]))
          / sum by (job, instance) (rate(kvraft_request_duration_seconds_count[5m])) > 0.01
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the requests to {{ $labels.instance }} fail."
          description: "kvraft_requests_refused_total tells the statuses."
          runbook: "docs/monitoring.md#requests-are-slow"

      - alert: KvraftManyFailedRequests
        expr: >-
          sum by (job, instance) (rate(kvraft_proposals_failed_total[2m]) + rate(kvraft_reads_failed_total[2m]))
          / sum by (job, instance) (rate(kvraft_request_duration_seconds_count[2m])) > 0.05
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the requests to {{ $labels.instance }} fail."
          description: "kvraft_requests_refused_total tells the statuses."
          runbook: "docs/monitoring.md#requests-are-slow"

      - alert: KvraftSlowRequests
        expr: histogram_quantile(0.99, sum by (job, instance, kind, le) (rate(kvraft_request_duration_seconds_bucket[5m]))) > 0.15
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The p99 of {{ $labels.kind }} requests to {{ $labels.instance }} is {{ $value | humanizeDuration }}."
          description: "The log tells the stages of requests above the setting slowRequest."
          runbook: "docs/monitoring.md#requests-are-slow"

      - alert: KvraftSlowPeer
        expr: histogram_quantile(0.99, sum by (job, instance, address, le) (rate(kvraft_peer_round_trip_seconds_bucket[5m]))) > 0.15
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The p99 of round trips from {{ $labels.instance }} to {{ $labels.address }} is {{ $value | humanizeDuration }}."
          description: "Check the network, and the load of both machines."
          runbook: "docs/monitoring.md#requests-are-slow"

      - alert: KvraftFailedProposals
        expr: rate(kvraft_proposals_failed_total[5m]) > 5
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "More than 5 writes a second fail on {{ $labels.instance }}."
          description: "The cluster is overloaded, or keeps losing its leader."
          runbook: "docs/monitoring.md#requests-are-slow"

      - alert: KvraftSlowLogSync
        expr: histogram_quantile(0.99, sum by (job, instance, le) (rate(kvraft_log_sync_duration_seconds_bucket[5m]))) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The p99 of log syncs on {{ $labels.instance }} is {{ $value | humanizeDuration }}."
          description: "Give the data directory a faster disk, or a disk of its own."
          runbook: "docs/monitoring.md#requests-are-slow"

      - alert: KvraftVerySlowLogSync
        expr: histogram_quantile(0.99, sum by (job, instance, le) (rate(kvraft_log_sync_duration_seconds_bucket[5m]))) > 1
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "The p99 of log syncs on {{ $labels.instance }} is {{ $value | humanizeDuration }}."
          description: "Check whether the disk is failing."
          runbook: "docs/monitoring.md#requests-are-slow"

      - alert: KvraftSlowCommits
        expr: histogram_quantile(0.99, sum by (job, instance, le) (rate(kvraft_commit_duration_seconds_bucket[5m]))) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The p99 of commits on {{ $labels.instance }} is {{ $value | humanizeDuration }}."
          description: "Check the disks of the followers, and the round trips to them."
          runbook: "docs/monitoring.md#requests-are-slow"

      - alert: KvraftStall
        expr: increase(kvraft_stalled_seconds_total[5m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.part }} of {{ $labels.instance }} has stalled for {{ $value | humanizeDuration }}."
          description: "Check the disk for log and store, and processor and swap for the loop."
          runbook: "docs/monitoring.md#requests-are-slow"

      # A snapshot from the leader needs as much free space as the data takes.
      - alert: KvraftDiskNearlyFull
        expr: kvraft_disk_free_bytes < kvraft_data_bytes + 256 * 1024 * 1024
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.instance }} has only {{ $value | humanize1024 }}B free."
          description: "Enlarge the disk, or delete keys. This member may have no space for a snapshot."
          runbook: "docs/monitoring.md#the-disk-is-full"

      - alert: KvraftMemoryLow
        expr: kvraft_condition{code="MemoryLow"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} will soon have no memory left."
          description: "Raise its memory limit, or revoke leases. kvraft_memory_bytes shows what holds the memory."
          runbook: "docs/monitoring.md#memory-grows"

      - alert: KvraftWatchesNearLimit
        expr: kvraft_condition{code="WatchesNearLimit"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} will soon refuse new watches."
          description: "An application may leak watches. kvraft top names the client that has the most."
          runbook: "docs/monitoring.md#watches-end"

      - alert: KvraftDiskLow
        expr: kvraft_condition{code="DiskLow"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} will soon have no space for new data."
          description: "kvraft status shows what holds the space. Delete keys and compact, or enlarge the disk."
          runbook: "docs/monitoring.md#the-disk-is-full"

      - alert: KvraftDiskFull
        expr: kvraft_condition{code="DiskFull"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.instance }} is full."
          description: "The cluster refuses new data, or goes on without this member. kvraft status tells which."
          runbook: "docs/monitoring.md#the-disk-is-full"

      - alert: KvraftNoSpaceForSnapshot
        expr: kvraft_condition{code="NoSpaceForSnapshot"} == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot catch up, because it has no space for a snapshot."
          description: "Enlarge its disk, or replace the member."
          runbook: "docs/monitoring.md#the-disk-is-full"

      - alert: KvraftQuotaNearlyFull
        expr: kvraft_data_bytes / (kvraft_quota_bytes > 0) > 0.95
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its quota."
          description: "Delete keys, or raise limits.quotaBytes."
          runbook: "docs/monitoring.md#the-database-is-full"

      - alert: KvraftQuotaExceeded
        expr: kvraft_quota_exceeded == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is over its quota, and refuses writes if it leads."
          description: "Delete keys, or raise limits.quotaBytes."
          runbook: "docs/monitoring.md#the-database-is-full"

      - alert: KvraftFastGrowth
        expr: predict_linear(kvraft_data_bytes[4h], 4 * 3600) > (kvraft_quota_bytes > 0)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} will reach its quota within 4 hours."
          description: "Find the client that writes so much, or raise limits.quotaBytes."
          runbook: "docs/monitoring.md#the-database-is-full"

      - alert: KvraftMuchGarbage
        expr: kvraft_store_live_bytes / (kvraft_store_bytes > 100 * 1024 * 1024) < 0.5
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "Only {{ $value | humanizePercentage }} of the store of {{ $labels.instance }} is live data."
          description: "The merges do not keep up with the writes. Check the disk."
          runbook: "docs/monitoring.md#the-database-is-full"

      - alert: KvraftFewDescriptors
        expr: kvraft_process_open_fds / kvraft_process_max_fds > 0.8
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its file descriptors."
          description: "Raise the limit of open files, or find the client that leaks connections."

      - alert: KvraftClockOffset
        expr: abs(kvraft_clock_offset_seconds) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The clock of {{ $labels.instance }} is off by {{ $value | humanizeDuration }}."
          description: "Check the time service of the machine."

      - alert: KvraftBackupOld
        expr: >-
          max by (job) (kvraft_backup_age_seconds and on (job, instance) kvraft_condition{code="BackupOverdue"} == 1)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} has made no good backup for {{ $value | humanizeDuration }}."
          description: "kvraft status says why the attempts fail."
          runbook: "docs/reference/backup.md#automatic-backups"

      - alert: KvraftBackupLagging
        expr: >-
          min by (job) (kvraft_backup_lag_seconds)
          and on (job) min by (job) (kvraft_condition{code="BackupLagging"} and on (job, instance) kvraft_backup_lag_seconds) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} has saved no changes for {{ $value | humanizeDuration }}."
          description: "kvraft status says why the attempts fail."
          runbook: "docs/reference/backup.md#continuous-backups"

      - alert: KvraftBackupGap
        expr: >-
          min by (job) (kvraft_backup_gap_age_seconds and on (job, instance) kvraft_condition{code="BackupGap"} == 1)
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The backups of {{ $labels.job }} got a gap {{ $value | humanizeDuration }} ago."
          description: "kvraft status names the cause. Find out who has removed or changed the files."
          runbook: "docs/reference/backup.md#what-the-status-reports"

      - alert: KvraftBackupForked
        expr: min by (job) (kvraft_backup_fork_age_seconds) < 86400
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "A copy of {{ $labels.job }} saves to the same place, or it is such a copy."
          description: "kvraft snapshot list shows the host of each side. Stop the copy, or give it another backup.to."
          runbook: "docs/reference/backup.md#copies-of-a-cluster"

      - alert: KvraftBackupKeyMissing
        expr: kvraft_condition{code="BackupKeyMissing"} == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} lacks the encryption key of the backups, so it saves none."
          description: "Give this server the backup.keyFile of the other members, and restart it."
          runbook: "docs/backup.md#encryption"

      - alert: KvraftRestoreTestFailed
        expr: max by (job) (kvraft_backup_test_failed) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "A backup of {{ $labels.job }} cannot be restored."
          description: "kvraft status names the file. A new chain has begun; check the store."
          runbook: "docs/reference/backup.md#the-restore-test"

      - alert: KvraftRestoreTestSkipped
        expr: max by (job) (kvraft_backup_test_skipped) == 1
        for: 6h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} cannot test its restore."
          description: "kvraft status says why, such as a lack of room."
          runbook: "docs/reference/backup.md#the-restore-test"

      - alert: KvraftBackupRotationFails
        expr: max by (job) (kvraft_backup_rotation_failed) == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} cannot remove old backups, so the store fills."
          description: "kvraft status says why the store refuses."
          runbook: "docs/reference/backup.md#retention"

      - alert: KvraftStandbyLagging
        expr: >-
          min by (job) (kvraft_standby_lag_seconds)
          and on (job) min by (job) (kvraft_condition{code="StandbyLagging"} and on (job, instance) kvraft_standby_lag_seconds) == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The standby {{ $labels.job }} is {{ $value | humanizeDuration }} behind its source."
          description: "kvraft status says why, and how long an outage the source's history covers."
          runbook: "docs/standby.md#check-the-replication"

      - alert: KvraftStandbyMissing
        expr: min by (job, standby) (kvraft_standby_seen_lag_seconds) > 10
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The standby {{ $labels.standby }} of {{ $labels.job }} is {{ $value | humanizeDuration }} behind."
          description: "Check the other site, and the link to it."
          runbook: "docs/standby.md#check-the-replication"

      - alert: KvraftStandbyHalted
        expr: max by (job) (kvraft_standby_trouble{kind=~"halted|diverged"}) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} has stopped following its source, or cannot check the other site."
          description: "kvraft status names the cause and the way out."
          runbook: "docs/standby.md#after-a-halt"

      - alert: KvraftStandbyNeedsAction
        expr: max by (job, code) (kvraft_condition{code=~"StandbyMisconfigured|StandbyIncomplete|Promoting"}) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} has had the condition {{ $labels.code }} for 15 minutes."
          description: "kvraft status names the cause and the remedy."
          runbook: "docs/reference/monitoring.md#conditions"

      - alert: KvraftTwoPrimaries
        expr: max by (job) (kvraft_standby_trouble{kind="two primaries"}) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} was promoted, and the old primary takes writes too."
          description: "Stop one of the two clusters at once."
          runbook: "docs/standby.md#fail-over"

      - alert: KvraftFenced
        expr: min by (job) (kvraft_standby_role{role="fenced"}) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} takes no writes, and does not follow its successor."
          description: "Finish or abort the promotion, or give this cluster the setting standby.of."
          runbook: "docs/standby.md#a-fenced-cluster"

      - alert: KvraftRevocationListExpires
        expr: kvraft_crl_expiry_timestamp_seconds - time() < 2 * 86400
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The revocation list of {{ $labels.use }} on {{ $labels.instance }} expires in {{ $value | humanizeDuration }}."
          description: "Replace the file crl. With crlCheck: strict, an expired list refuses every certificate of its CA."
          runbook: "docs/monitoring.md#logins-are-refused"

      - alert: KvraftCertificateExpires
        expr: kvraft_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The certificate {{ $labels.use }} of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}."
          description: "Replace the file, and send SIGHUP to the server."
          runbook: "docs/monitoring.md#logins-are-refused"

      - alert: KvraftRejoinWaits
        expr: kvraft_rejoining == 1
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has no usable data directory, and has not replaced its member."
          description: "Run kvraft status to see what it waits for."
          runbook: "docs/members.md#how-a-server-rejoins"

      - alert: KvraftRejoined
        expr: kvraft_rejoins_last_day > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has replaced a lost or corrupt data directory."
          description: "Its log says why. Check the disk, and delete the directory set-aside."
          runbook: "docs/members.md#how-a-server-rejoins"

      - alert: KvraftDamaged
        expr: kvraft_damaged == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has a corrupt file."
          description: "Replace the member, or turn on the setting rejoin."
          runbook: "docs/monitoring.md#a-member-stays-behind"

      - alert: KvraftNotScrubbed
        expr: kvraft_scrub_age_seconds > 8 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has not checked its files for {{ $value | humanizeDuration }}."
          description: "Run kvraft scrub, and check the setting scrub.every."
          runbook: "docs/monitoring.md#detect-corruption"
