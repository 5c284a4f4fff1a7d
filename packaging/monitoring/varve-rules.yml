# What an operator must not miss. "job" is the cluster, as in prometheus.yml.
# Each group has its own interval: with the default of a minute, alerts would come that much later than they say.
groups:
  - name: varve-data
    interval: 15s
    rules:
      - alert: VarveDataMissing
        expr: max by (job) (varve_master_chunks_missing) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} chunks of {{ $labels.job }} have no copy that can be read"
          description: "Bring back the chunkservers that are away, or their disks. 'varve status' names them, and the page of a master lists the files."
      - alert: VarveMasterBehind
        expr: max by (job) (varve_master_behind) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The directory of the master of {{ $labels.job }} is older than the data: it serves reads only"
          description: "It was restored or set back. 'varve status' says what to do; look for the newer directory first."
      - alert: VarveDataLost
        expr: increase(varve_client_lost_bytes_total[10m]) > 0
        labels: {severity: critical}
        annotations:
          summary: "The mount {{ $labels.instance }} could not store what programs have written"
          description: "The log of the mount names the files. The programs were told with fsync or close, if they asked."
      - alert: VarveCopiesTooFew
        expr: max by (job) (varve_master_chunks_under_goal) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} chunks of {{ $labels.job }} have had too few copies for half an hour"
          description: "Repair does not come to an end. 'varve status' says whether chunkservers are away, or full."
      - alert: VarveCopiesOnOneHost
        expr: max by (job) (varve_master_chunks_on_one_host) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} chunks of {{ $labels.job }} would be lost with one host"
          description: "Switch off no host. 'varve status' says whether copies are being moved, or other hosts are away or full."
      - alert: VarveCopiesMisplaced
        # Moves may take days after a change of racks or classes. This is about those that do not go on.
        expr: >-
          max by (job, cause) (varve_master_chunks_misplaced) > 0
          and max by (job, cause) (varve_master_chunks_misplaced)
          >= max by (job, cause) (varve_master_chunks_misplaced offset 30m)
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} chunks of {{ $labels.job }} stay misplaced ({{ $labels.cause }})"
          description: "Their copies share a host or a rack, or lack the labels of their class. 'varve status' says why."
      - alert: VarveClassUnmet
        expr: max by (job) (varve_master_classes_unmet) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} storage classes of {{ $labels.job }} cannot be met"
          description: "Their files do not have the copies that they ask for. 'varve class list' says what is lacking."
      - alert: VarveClassFull
        expr: max by (job) (varve_master_classes_full) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} storage classes of {{ $labels.job }} have no room"
          description: "Their copies go to other disks, or writes fail if they are strict. 'varve class list' shows which."
      - alert: VarveMovesStalled
        # Repair, misplaced copies and blocked drains have alerts of their own. Waiting for more urgent copies is no stall.
        expr: >-
          (
            max by (job, reason) (varve_master_copy_chunks_left{reason="drain"}) > 0
              unless on (job) varve_master_drains{state="blocked"} > 0
            or max by (job, reason) (varve_master_copy_chunks_left{reason="balance"}) > 0
              unless on (job) varve_master_balance_paused == 1
          ) unless on (job) max_over_time(varve_master_copy_chunks_per_second[5m]) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} chunks of {{ $labels.job }} are to be moved ({{ $labels.reason }}), and none has been for half an hour"
          description: "Do not remove what is being drained. 'varve status' says what the moves wait for: mostly a chunkserver that is away."
      - alert: VarveCopyDamaged
        expr: increase(varve_chunkd_disk_damaged_chunks[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "The disk {{ $labels.dir }} of {{ $labels.instance }} has returned wrong bytes"
          description: "The copy is replaced by a good one. If it happens again, replace the disk."
  - name: varve-masters
    interval: 5s
    rules:
      - alert: VarveNoLeader
        expr: >-
          sum by (job) (varve_journal_leads) < 1
          or count by (job) (up{role="master"}) unless count by (job) (varve_journal_leads)
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: "No master of {{ $labels.job }} leads: nothing can be changed"
          description: "A majority of masters and metaloggers must run and reach each other. 'varve status' on any of them says which are missing."
      - alert: VarveVoterLags
        expr: max by (job, voter) (varve_journal_voter_lag_entries) > 10000
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Voter {{ $labels.voter }} of {{ $labels.job }} lacks {{ $value }} entries of the changelog"
          description: "It cannot take over at once. Look at its disk and its network."
      - alert: VarveClockJumped
        expr: varve_master_clock_step_seconds != 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The clock of the master {{ $labels.instance }} has jumped by {{ $value | humanizeDuration }}"
          description: "Check the date on its host. If that is right, this passes within an hour."
      - alert: VarveMasterBusy
        expr: varve_master_loop_busy_ratio > 0.9
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The master {{ $labels.instance }} is busy all the time"
          description: "Callers wait for it. 'varve top' shows who asks so much."
      - alert: VarveChangelogSlow
        expr: rate(varve_journal_write_seconds_sum[5m]) / rate(varve_journal_write_seconds_count[5m]) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A write to the changelog takes {{ $value | humanizeDuration }} on {{ $labels.instance }}"
          description: "Every change of metadata waits for it. Put master.dir on a disk of its own, with a quick fsync."
      - alert: VarveFailover
        expr: increase(varve_master_takeovers_total[10m]) > 0
        labels: {severity: info}
        annotations:
          summary: "{{ $labels.instance }} has taken over as leader of {{ $labels.job }}"
          description: "'varve status' tells why."
      - alert: VarveAddressClaimed
        expr: increase(varve_vip_foreign_claims_total[10m]) > 0
        labels: {severity: critical}
        annotations:
          summary: "Another host claims the virtual address that {{ $labels.instance }} has"
          description: "Two hosts with one address: look for keepalived or a static address that is left from before."
  - name: varve-servers
    interval: 15s
    rules:
      # The targets whose drain has ended. One that is stopped stays so, also when the masters have forgotten it.
      - record: varve:drained
        expr: >-
          max by (job, instance, server) (
            last_over_time(varve_chunkd_info[1h]) and on (job, server) varve_master_chunkserver_drained == 1
            or varve:drained and on (job, instance) up == 0
          ) unless on (job, server) varve_master_chunkserver_drained == 0
      - alert: VarveProcessDown
        expr: up{role=~"master|metalogger|chunkserver"} == 0 unless on (job, instance) varve:drained
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.role }} {{ $labels.instance }} does not answer"
          description: "The host or the process is down, or its port is closed."
      - alert: VarveResourceLow
        expr: varve_check_failing{check=~"memory|space|descriptors"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The {{ $labels.role }} {{ $labels.instance }} is running out of {{ $labels.check }}"
          description: "'varve status' says how much is left, and what to do."
      - alert: VarveBackgroundWorkFails
        expr: varve_check_failing{check!~"memory|space|descriptors"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.role }} {{ $labels.instance }} fails the check {{ $labels.check }}"
          description: "'varve status' has the cause and the remedy."
      - alert: VarveDiskFailed
        expr: varve_chunkd_disk_failed == 1
        labels: {severity: warning}
        annotations:
          summary: "The disk {{ $labels.dir }} of {{ $labels.instance }} has failed"
          description: "What it had is copied from other disks. Put an empty one in its place, then: chown varve: {{ $labels.dir }}; touch {{ $labels.dir }}/new-disk"
      - alert: VarveDiskAway
        expr: max by (job) (varve_master_disks_away) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} disks of {{ $labels.job }} have failed or are missing"
          description: "'varve status' names them. Bring them back, or give them up with 'varve disk forget'."
      - alert: VarveDrainBlocked
        expr: max by (job) (varve_master_drains{state="blocked"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} drains of {{ $labels.job }} cannot go on"
          description: "Do not remove what is being drained. 'varve status' says what is lacking: mostly room, or a chunkserver for a class."
      - alert: VarveDiskSlow
        expr: varve_chunkd_disk_slow == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The disk {{ $labels.dir }} of {{ $labels.instance }} answers far too late"
          description: "Nothing new is placed on it. It is likely to fail soon."
      - alert: VarveSpaceLow
        expr: sum by (job) (varve_chunkd_disk_free_bytes) / sum by (job) (varve_chunkd_disk_total_bytes) < 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} has {{ $value | humanizePercentage }} of its space left"
          description: "Add disks or remove files. 'varve trash purge' frees what is in the trash; 'varve status' names the snapshots that hold space."
      - alert: VarveSpaceEnds
        expr: predict_linear(varve:free_bytes[1d], 3 * 86400) < 0 and varve:free_bytes offset 6h
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} will be full within three days if it goes on like this"
          description: "'varve top' and the quotas show who writes so much."
      - record: varve:free_bytes
        expr: sum by (job) (varve_chunkd_disk_free_bytes)
      - alert: VarveQuotaUsedUp
        expr: max by (job) (varve_master_quotas_exceeded) > 0
        for: 5m
        labels: {severity: info}
        annotations:
          summary: "{{ $value }} quotas of {{ $labels.job }} are used up"
          description: "'varve quota list' shows them, the fullest first."
      - alert: VarveCredentialExpires
        expr: max by (job) (varve_master_credentials_expiring) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} credentials of {{ $labels.job }} are in use and expire within a week"
          description: "Their mounts will be locked out. 'varve status' names them, 'varve client change --expires' extends them."
      - alert: VarveSnapshotOverdue
        expr: max by (job) (varve_master_snapshots_overdue) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The scheduled snapshots of {{ $value }} directories of {{ $labels.job }} are overdue"
          description: "'varve status' names the directories and the cause."
      - alert: VarveSnapshotHeldUp
        expr: max by (job) (varve_master_snapshots_held_up) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Mounts hold up the snapshots of {{ $value }} directories of {{ $labels.job }}"
          description: "'varve status' names the mounts. They cannot write out what they have buffered."
      - alert: VarveSnapshotNearLimit
        expr: max by (job) (varve_master_snapshots_near_limit) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The snapshots of {{ $value }} directories of {{ $labels.job }} have used over half of their limit"
          description: "At the limit no snapshot is taken. 'varve status' names them, 'varve snap limit' raises it."
      - alert: VarveFeedLate
        expr: max by (job, path) (varve_master_feed_lag_seconds) > 120
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The feed of changes {{ $labels.path }} of {{ $labels.job }} is late"
          description: "It gets a gap when its recorder's voter prunes the changelog. 'varve status' names that host."
      - alert: VarveMirrorLate
        expr: max by (job, path) (varve_master_mirror_late) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The mirror {{ $labels.path }} of {{ $labels.job }} is late"
          description: "It lacks what its source has changed lately. 'varve mirror status' gives its age and the cause."
      - alert: VarveMirrorLacksFiles
        expr: max by (job, path) (varve_master_mirror_lost_files) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The mirror {{ $labels.path }} of {{ $labels.job }} lacks {{ $value }} files"
          description: "Its source could not read them. 'varve mirror status' names them."
      - alert: VarveMirrorDiffers
        expr: max by (job, path) (varve_master_mirror_differences) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The mirror {{ $labels.path }} of {{ $labels.job }} differs from its source"
          description: "'varve mirror verify' lists the differences."
      - alert: VarveMirrorUnverified
        expr: max by (job, path) (varve_master_mirror_unverified) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The mirror {{ $labels.path }} of {{ $labels.job }} has missed two verifications"
          description: "The log of 'varve mirror run' says why."
      - alert: VarveMirrorHoldOld
        expr: max by (job, credential) (varve_master_mirror_hold_age_seconds) > 8 * 86400
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The mirror {{ $labels.credential }} keeps a snapshot of {{ $labels.job }} that is over eight days old"
          description: "If that mirror is gone for good, 'varve client revoke' frees the space."
