# Unit tests of the alerting rules: `promtool test rules rules.test.yml`. Each case lists all alerts that fire.

rule_files:
  - ../../packaging/prometheus/onward.rules.yml

tests:
  - name: healthy cluster
    interval: 1m
    input_series:
      - { series: 'up{job="onward", instance="a"}', values: "1x70" }
      - { series: 'onward_raft_is_leader{job="onward", instance="a"}', values: "1x70" }
      - { series: 'onward_raft_healthy{job="onward", instance="a"}', values: "1x70" }
      - { series: 'onward_alarms{job="onward", instance="a", topic="apps"}', values: "0x70" }
      - { series: 'onward_app_serving{job="onward", instance="a", app="web"}', values: "1x70" }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 70m
        exp_samples: []

  - name: all servers are down
    interval: 1m
    input_series:
      - { series: 'up{job="onward", instance="a"}', values: "1 0x9" }
      - { series: 'up{job="onward", instance="b"}', values: "1 0x9" }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - { labels: '{alertname="OnwardClusterDown"}', value: 1 }
          - { labels: '{alertname="OnwardServerDown"}', value: 2 }

  - name: the job is not scraped at all
    interval: 1m
    input_series: []
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - { labels: '{alertname="OnwardClusterDown"}', value: 1 }

  - name: a restart is no alert
    interval: 1m
    input_series:
      - { series: 'up{job="onward", instance="a"}', values: "1x70" }
      - { series: 'up{job="onward", instance="b"}', values: "1 0 1x9" }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2m
        exp_samples: []

  - name: the last server has no majority
    interval: 1m
    input_series:
      - { series: 'up{job="onward", instance="a"}', values: "1x70" }
      - { series: 'up{job="onward", instance="b"}', values: "0x9" }
      - { series: 'onward_raft_is_leader{job="onward", instance="a"}', values: "1x9" }
      - { series: 'onward_raft_healthy{job="onward", instance="a"}', values: "0x9" }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - { labels: '{alertname="OnwardNoLeader"}', value: 1 }
          - { labels: '{alertname="OnwardServerDown"}', value: 1 }

  - name: one alert for each topic, whichever servers report it
    interval: 1m
    input_series:
      - { series: 'up{job="onward", instance="a"}', values: "1x70" }
      - { series: 'onward_alarms{job="onward", instance="a", topic="certificates"}', values: "0x9" }
      - { series: 'onward_alarms{job="onward", instance="b", topic="certificates"}', values: "1x9" }
      - { series: 'onward_alarms{job="onward", instance="a", topic="zones"}', values: "1x9" }
      - { series: 'onward_alarms{job="onward", instance="b", topic="zones"}', values: "1x9" }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - { labels: '{alertname="OnwardAlarm"}', value: 2 }

  - name: full disks and a diverged server
    interval: 1m
    input_series:
      - { series: 'up{job="onward", instance="a"}', values: "1x70" }
      - { series: 'onward_raft_writes_refused{job="onward", instance="a"}', values: "1x9" }
      - { series: 'onward_raft_state_hash_odd_members_total{job="onward", instance="a"}', values: "0 0 1x7" }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - { labels: '{alertname="OnwardWritesRefused"}', value: 1 }
          - { labels: '{alertname="OnwardStateDiverged"}', value: 1 }

  - name: lasting faults of an app, of file replication and of a clock
    interval: 1m
    input_series:
      - { series: 'up{job="onward", instance="a"}', values: "1x70" }
      - { series: 'onward_app_serving{job="onward", instance="a", app="web"}', values: "0x70" }
      - { series: 'onward_files_missing{job="onward", instance="a"}', values: "3x70" }
      - { series: 'onward_raft_clock_offset_ms{job="onward", instance="a"}', values: "5000x70" }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 70m
        exp_samples:
          - { labels: '{alertname="OnwardAppDown"}', value: 1 }
          - { labels: '{alertname="OnwardFilesMissing"}', value: 1 }
          - { labels: '{alertname="OnwardClockSkew"}', value: 1 }
