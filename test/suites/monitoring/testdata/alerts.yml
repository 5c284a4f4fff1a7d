# Each alert with figures that make it fire, and a moment before that.
rule_files: [../../../../packaging/monitoring/varve-rules.yml]
evaluation_interval: 1m
tests:
  - interval: 1m
    input_series:
      - {series: 'varve_master_behind{job="varve",instance="m1"}', values: '0x5 1x10'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="VarveMasterBehind", alertstate="firing"}', eval_time: 5m}
      - expr: 'ALERTS{alertname="VarveMasterBehind", alertstate="firing"}'
        eval_time: 8m
        exp_samples: [{labels: 'ALERTS{alertname="VarveMasterBehind", alertstate="firing", severity="critical", job="varve"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'varve_master_chunks_missing{job="varve",instance="m1"}', values: '0x5 2x10'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="VarveDataMissing", alertstate="firing"}', eval_time: 5m}
      - expr: 'ALERTS{alertname="VarveDataMissing", alertstate="firing"}'
        eval_time: 8m
        exp_samples: [{labels: 'ALERTS{alertname="VarveDataMissing", alertstate="firing", severity="critical", job="varve"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'varve_client_lost_bytes_total{job="varve",instance="c1"}', values: '0x5 4096x30'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="VarveDataLost", alertstate="firing"}', eval_time: 4m}
      - expr: 'ALERTS{alertname="VarveDataLost", alertstate="firing"}'
        eval_time: 8m
        exp_samples: [{labels: 'ALERTS{alertname="VarveDataLost", alertstate="firing", severity="critical", job="varve", instance="c1"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'varve_master_chunks_under_goal{job="varve",instance="m1"}', values: '0x5 7x60'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="VarveCopiesTooFew", alertstate="firing"}', eval_time: 30m}
      - expr: 'ALERTS{alertname="VarveCopiesTooFew", alertstate="firing"}'
        eval_time: 40m
        exp_samples: [{labels: 'ALERTS{alertname="VarveCopiesTooFew", alertstate="firing", severity="warning", job="varve"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'varve_master_chunks_on_one_host{job="varve",instance="m1"}', values: '0x5 7x60'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="VarveCopiesOnOneHost", alertstate="firing"}', eval_time: 30m}
      - expr: 'ALERTS{alertname="VarveCopiesOnOneHost", alertstate="firing"}'
        eval_time: 40m
        exp_samples: [{labels: 'ALERTS{alertname="VarveCopiesOnOneHost", alertstate="firing", severity="warning", job="varve"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'varve_master_chunks_misplaced{job="varve",instance="m1",cause="apart"}', values: '0x5 7x200'}
      - {series: 'varve_master_chunks_misplaced{job="varve",instance="m1",cause="labels"}', values: '0x5 900-1x200'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="VarveCopiesMisplaced", alertstate="firing"}', eval_time: 60m}
      - expr: 'ALERTS{alertname="VarveCopiesMisplaced", alertstate="firing"}'
        eval_time: 100m
        exp_samples: [{labels: 'ALERTS{alertname="VarveCopiesMisplaced", alertstate="firing", severity="warning", job="varve", cause="apart"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'varve_master_classes_unmet{job="varve",instance="m1"}', values: '0x5 1x60'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="VarveClassUnmet", alertstate="firing"}', eval_time: 30m}
      - expr: 'ALERTS{alertname="VarveClassUnmet", alertstate="firing"}'
        eval_time: 40m
        exp_samples: [{labels: 'ALERTS{alertname="VarveClassUnmet", alertstate="firing", severity="warning", job="varve"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'varve_master_classes_full{job="varve",instance="m1"}', values: '0x5 1x60'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="VarveClassFull", alertstate="firing"}', eval_time: 8m}
      - expr: 'ALERTS{alertname="VarveClassFull", alertstate="firing"}'
        eval_time: 15m
        exp_samples: [{labels: 'ALERTS{alertname="VarveClassFull", alertstate="firing", severity="warning", job="varve"}', value: 1}]
  # Both wait for a repair, and go nowhere after it. Rebalancing is paused.
  - interval: 1m
    input_series:
      - {series: 'varve_master_copy_chunks_left{job="varve",instance="m1",reason="drain"}', values: '7x100'}
      - {series: 'varve_master_copy_chunks_left{job="varve",instance="m1",reason="balance"}', values: '7x100'}
      - {series: 'varve_master_copy_chunks_per_second{job="varve",instance="m1",reason="repair"}', values: '9x40 0x60'}
      - {series: 'varve_master_balance_paused{job="varve",instance="m1"}', values: '1x100'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="VarveMovesStalled", alertstate="firing"}', eval_time: 65m}
      - expr: 'ALERTS{alertname="VarveMovesStalled", alertstate="firing"}'
        eval_time: 80m
        exp_samples: [{labels: 'ALERTS{alertname="VarveMovesStalled", alertstate="firing", severity="warning", job="varve", reason="drain"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'varve_chunkd_disk_damaged_chunks{job="varve",instance="s1",dir="/d"}', values: '1x5 2x30'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="VarveCopyDamaged", alertstate="firing"}', eval_time: 4m}
      - expr: 'ALERTS{alertname="VarveCopyDamaged", alertstate="firing"}'
        eval_time: 8m
        exp_samples: [{labels: 'ALERTS{alertname="VarveCopyDamaged", alertstate="firing", severity="warning", job="varve", instance="s1", dir="/d"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'varve_journal_leads{job="varve",instance="m1"}', values: '1x5 0x30'}
      - {series: 'varve_journal_leads{job="varve",instance="m2"}', values: '0x40'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="VarveNoLeader", alertstate="firing"}', eval_time: 5m}
      - expr: 'ALERTS{alertname="VarveNoLeader", alertstate="firing"}'
        eval_time: 8m
        exp_samples: [{labels: 'ALERTS{alertname="VarveNoLeader", alertstate="firing", severity="critical", job="varve"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'varve_journal_leads{job="varve",instance="m1"}', values: '1x5 stale'}
      - {series: 'up{job="varve",role="master",instance="m1"}', values: '1x5 0x30'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="VarveNoLeader", alertstate="firing"}', eval_time: 5m}
      - expr: 'ALERTS{alertname="VarveNoLeader", alertstate="firing"}'
        eval_time: 8m
        exp_samples: [{labels: 'ALERTS{alertname="VarveNoLeader", alertstate="firing", severity="critical", job="varve"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'varve_journal_voter_lag_entries{job="varve",instance="m1",voter="2"}', values: '0x5 20000x30'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="VarveVoterLags", alertstate="firing"}', eval_time: 9m}
      - expr: 'ALERTS{alertname="VarveVoterLags", alertstate="firing"}'
        eval_time: 12m
        exp_samples: [{labels: 'ALERTS{alertname="VarveVoterLags", alertstate="firing", severity="warning", job="varve", voter="2"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'varve_master_loop_busy_ratio{job="varve",instance="m1"}', values: '0.2x5 0.99x30'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="VarveMasterBusy", alertstate="firing"}', eval_time: 14m}
      - expr: 'ALERTS{alertname="VarveMasterBusy", alertstate="firing"}'
        eval_time: 17m
        exp_samples: [{labels: 'ALERTS{alertname="VarveMasterBusy", alertstate="firing", severity="warning", job="varve", instance="m1"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'varve_journal_write_seconds_sum{job="varve",instance="m1"}', values: '0+1x40'}
      - {series: 'varve_journal_write_seconds_count{job="varve",instance="m1"}', values: '0+4x40'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="VarveChangelogSlow", alertstate="firing"}', eval_time: 4m}
      - expr: 'ALERTS{alertname="VarveChangelogSlow", alertstate="firing"}'
        eval_time: 12m
        exp_samples: [{labels: 'ALERTS{alertname="VarveChangelogSlow", alertstate="firing", severity="warning", job="varve", instance="m1"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'varve_master_takeovers_total{job="varve",instance="m2"}', values: '0x5 1x30'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="VarveFailover", alertstate="firing"}', eval_time: 4m}
      - expr: 'ALERTS{alertname="VarveFailover", alertstate="firing"}'
        eval_time: 8m
        exp_samples: [{labels: 'ALERTS{alertname="VarveFailover", alertstate="firing", severity="info", job="varve", instance="m2"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'varve_vip_foreign_claims_total{job="varve",instance="m1"}', values: '0x5 3x30'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="VarveAddressClaimed", alertstate="firing"}', eval_time: 4m}
      - expr: 'ALERTS{alertname="VarveAddressClaimed", alertstate="firing"}'
        eval_time: 8m
        exp_samples: [{labels: 'ALERTS{alertname="VarveAddressClaimed", alertstate="firing", severity="critical", job="varve", instance="m1"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'up{job="varve",role="chunkserver",instance="s1"}', values: '1x5 0x30'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="VarveProcessDown", alertstate="firing"}', eval_time: 5m}
      - expr: 'ALERTS{alertname="VarveProcessDown", alertstate="firing"}'
        eval_time: 8m
        exp_samples: [{labels: 'ALERTS{alertname="VarveProcessDown", alertstate="firing", severity="warning", job="varve", role="chunkserver", instance="s1"}', value: 1}]
  # s1 is stopped as its drain ends, and then forgotten. The drain of s2 is cancelled while it is down.
  - interval: 1m
    input_series:
      - {series: 'up{job="varve",role="chunkserver",instance="s1"}', values: '1x5 0x100'}
      - {series: 'up{job="varve",role="chunkserver",instance="s2"}', values: '1x5 0x100'}
      - {series: 'varve_chunkd_info{job="varve",instance="s1",server="01"}', values: '1x5 stale'}
      - {series: 'varve_chunkd_info{job="varve",instance="s2",server="02"}', values: '1x5 stale'}
      - {series: 'varve_master_chunkserver_drained{job="varve",instance="m1",server="01"}', values: '0x5 1x3 stale'}
      - {series: 'varve_master_chunkserver_drained{job="varve",instance="m1",server="02"}', values: '1x20 0x90'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="VarveProcessDown"}', eval_time: 8m}
      - expr: 'ALERTS{alertname="VarveProcessDown"}'
        eval_time: 100m
        exp_samples: [{labels: 'ALERTS{alertname="VarveProcessDown", alertstate="firing", severity="warning", job="varve", role="chunkserver", instance="s2"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'varve_chunkd_disk_failed{job="varve",instance="s1",dir="/d"}', values: '0x5 1x30'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="VarveDiskFailed", alertstate="firing"}', eval_time: 5m}
      - expr: 'ALERTS{alertname="VarveDiskFailed", alertstate="firing"}'
        eval_time: 7m
        exp_samples: [{labels: 'ALERTS{alertname="VarveDiskFailed", alertstate="firing", severity="warning", job="varve", instance="s1", dir="/d"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'varve_chunkd_disk_slow{job="varve",instance="s1",dir="/d"}', values: '0x5 1x30'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="VarveDiskSlow", alertstate="firing"}', eval_time: 9m}
      - expr: 'ALERTS{alertname="VarveDiskSlow", alertstate="firing"}'
        eval_time: 12m
        exp_samples: [{labels: 'ALERTS{alertname="VarveDiskSlow", alertstate="firing", severity="warning", job="varve", instance="s1", dir="/d"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'varve_chunkd_disk_free_bytes{job="varve",instance="s1",dir="/d"}', values: '50x5 9x30'}
      - {series: 'varve_chunkd_disk_total_bytes{job="varve",instance="s1",dir="/d"}', values: '100x40'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="VarveSpaceLow", alertstate="firing"}', eval_time: 9m}
      - expr: 'ALERTS{alertname="VarveSpaceLow", alertstate="firing"}'
        eval_time: 12m
        exp_samples: [{labels: 'ALERTS{alertname="VarveSpaceLow", alertstate="firing", severity="warning", job="varve"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'varve_chunkd_disk_free_bytes{job="varve",instance="s1",dir="/d"}', values: '100000-30x1000'}
      - {series: 'varve_chunkd_disk_total_bytes{job="varve",instance="s1",dir="/d"}', values: '200000x1000'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="VarveSpaceEnds", alertstate="firing"}', eval_time: 300m}
      - expr: 'ALERTS{alertname="VarveSpaceEnds", alertstate="firing"}'
        eval_time: 480m
        exp_samples: [{labels: 'ALERTS{alertname="VarveSpaceEnds", alertstate="firing", severity="warning", job="varve"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'varve_master_quotas_exceeded{job="varve",instance="m1"}', values: '0x5 1x30'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="VarveQuotaUsedUp", alertstate="firing"}', eval_time: 9m}
      - expr: 'ALERTS{alertname="VarveQuotaUsedUp", alertstate="firing"}'
        eval_time: 12m
        exp_samples: [{labels: 'ALERTS{alertname="VarveQuotaUsedUp", alertstate="firing", severity="info", job="varve"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'varve_master_disks_away{job="varve",instance="m1"}', values: '0x5 1x30'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="VarveDiskAway", alertstate="firing"}', eval_time: 18m}
      - expr: 'ALERTS{alertname="VarveDiskAway", alertstate="firing"}'
        eval_time: 25m
        exp_samples: [{labels: 'ALERTS{alertname="VarveDiskAway", alertstate="firing", severity="warning", job="varve"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'varve_master_drains{job="varve",instance="m1",state="draining"}', values: '1x35'}
      - {series: 'varve_master_drains{job="varve",instance="m1",state="blocked"}', values: '0x5 1x30'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="VarveDrainBlocked", alertstate="firing"}', eval_time: 18m}
      - expr: 'ALERTS{alertname="VarveDrainBlocked", alertstate="firing"}'
        eval_time: 25m
        exp_samples: [{labels: 'ALERTS{alertname="VarveDrainBlocked", alertstate="firing", severity="warning", job="varve"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'varve_master_credentials_expiring{job="varve",instance="m1"}', values: '0x5 1x30'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="VarveCredentialExpires", alertstate="firing"}', eval_time: 9m}
      - expr: 'ALERTS{alertname="VarveCredentialExpires", alertstate="firing"}'
        eval_time: 12m
        exp_samples: [{labels: 'ALERTS{alertname="VarveCredentialExpires", alertstate="firing", severity="warning", job="varve"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'varve_master_snapshots_overdue{job="varve",instance="m1"}', values: '0x5 1x30'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="VarveSnapshotOverdue", alertstate="firing"}', eval_time: 6m}
      - expr: 'ALERTS{alertname="VarveSnapshotOverdue", alertstate="firing"}'
        eval_time: 12m
        exp_samples: [{labels: 'ALERTS{alertname="VarveSnapshotOverdue", alertstate="firing", severity="warning", job="varve"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'varve_master_snapshots_held_up{job="varve",instance="m1"}', values: '0x5 1x30'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="VarveSnapshotHeldUp", alertstate="firing"}', eval_time: 6m}
      - expr: 'ALERTS{alertname="VarveSnapshotHeldUp", alertstate="firing"}'
        eval_time: 12m
        exp_samples: [{labels: 'ALERTS{alertname="VarveSnapshotHeldUp", alertstate="firing", severity="warning", job="varve"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'varve_master_snapshots_near_limit{job="varve",instance="m1"}', values: '0x5 1x30'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="VarveSnapshotNearLimit", alertstate="firing"}', eval_time: 6m}
      - expr: 'ALERTS{alertname="VarveSnapshotNearLimit", alertstate="firing"}'
        eval_time: 12m
        exp_samples: [{labels: 'ALERTS{alertname="VarveSnapshotNearLimit", alertstate="firing", severity="warning", job="varve"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'varve_master_feed_lag_seconds{job="varve",instance="m1",path="x"}', values: '1x5 180x30'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="VarveFeedLate", alertstate="firing"}', eval_time: 6m}
      - expr: 'ALERTS{alertname="VarveFeedLate", alertstate="firing"}'
        eval_time: 12m
        exp_samples: [{labels: 'ALERTS{alertname="VarveFeedLate", alertstate="firing", severity="warning", job="varve", path="x"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'varve_master_mirror_late{job="varve",instance="m1",path="x"}', values: '0x5 1x30'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="VarveMirrorLate", alertstate="firing"}', eval_time: 6m}
      - expr: 'ALERTS{alertname="VarveMirrorLate", alertstate="firing"}'
        eval_time: 12m
        exp_samples: [{labels: 'ALERTS{alertname="VarveMirrorLate", alertstate="firing", severity="warning", job="varve", path="x"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'varve_master_mirror_lost_files{job="varve",instance="m1",path="x"}', values: '0x5 1x30'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="VarveMirrorLacksFiles", alertstate="firing"}', eval_time: 6m}
      - expr: 'ALERTS{alertname="VarveMirrorLacksFiles", alertstate="firing"}'
        eval_time: 12m
        exp_samples: [{labels: 'ALERTS{alertname="VarveMirrorLacksFiles", alertstate="firing", severity="warning", job="varve", path="x"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'varve_master_mirror_differences{job="varve",instance="m1",path="x"}', values: '0x5 1x30'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="VarveMirrorDiffers", alertstate="firing"}', eval_time: 6m}
      - expr: 'ALERTS{alertname="VarveMirrorDiffers", alertstate="firing"}'
        eval_time: 12m
        exp_samples: [{labels: 'ALERTS{alertname="VarveMirrorDiffers", alertstate="firing", severity="warning", job="varve", path="x"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'varve_master_mirror_unverified{job="varve",instance="m1",path="x"}', values: '0x5 1x30'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="VarveMirrorUnverified", alertstate="firing"}', eval_time: 6m}
      - expr: 'ALERTS{alertname="VarveMirrorUnverified", alertstate="firing"}'
        eval_time: 12m
        exp_samples: [{labels: 'ALERTS{alertname="VarveMirrorUnverified", alertstate="firing", severity="warning", job="varve", path="x"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'varve_master_mirror_hold_age_seconds{job="varve",instance="m1",credential="x"}', values: '0x5 700000x30'}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="VarveMirrorHoldOld", alertstate="firing"}', eval_time: 6m}
      - expr: 'ALERTS{alertname="VarveMirrorHoldOld", alertstate="firing"}'
        eval_time: 12m
        exp_samples: [{labels: 'ALERTS{alertname="VarveMirrorHoldOld", alertstate="firing", severity="warning", job="varve", credential="x"}', value: 1}]
