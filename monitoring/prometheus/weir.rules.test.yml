# `promtool test rules weir.rules.test.yml` tests the alerts with synthetic metrics. Most tests list every alert that fires, so
# a false positive also fails them.
rule_files: [weir.rules.yml]
evaluation_interval: 1m

tests:
  # SLOs.
  - name: an error ratio of 2% pages within minutes and links to the runbook
    interval: 1m
    input_series:
      - { series: 'weir_answers_total{job="weir",instance="a",answer="ok",degraded="false"}', values: "0+5880x180" }
      - { series: 'weir_answers_total{job="weir",instance="a",answer="store_error",degraded="false"}', values: "0+120x180" }
      - { series: 'up{job="weir",instance="a"}', values: "1x180" }
    alert_rule_test:
      - eval_time: 10m
        alertname: WeirAnswersFail
        exp_alerts:
          - exp_labels: { severity: page, service: weir, job: weir, slo: answers }
            exp_annotations:
              summary: "In the last 5 minutes, 2% of requests got no decision. Envoy allows them unless failure_mode_deny is set"
              runbook_url: https://weir.example/docs/runbooks.md#answers-fail
    promql_expr_test:
      - { eval_time: 10m, expr: 'round(weir_slo:budget_left:ratio_30d{slo="answers"}, 0.1)', exp_samples: [{ labels: '{job="weir", slo="answers"}', value: -19 }] }

  - name: an outage that has paged opens no ticket after its repair
    interval: 1m
    input_series:
      - { series: 'weir_answers_total{job="weir",instance="a",answer="ok",degraded="false"}', values: "0+600x10 6000x7 6600+600x31" }
      - { series: 'weir_answers_total{job="weir",instance="a",answer="store_error",degraded="false"}', values: "0x10 600+600x7 4800x31" }
    promql_expr_test:
      - eval_time: 50m
        expr: group by (severity) (last_over_time(ALERTS{alertname="WeirAnswersFail",alertstate="firing"}[1h]))
        exp_samples: [{ labels: '{severity="page"}', value: 1 }]

  - name: at low traffic, a single error does not page but a total failure does
    interval: 1m
    input_series:
      - { series: 'weir_answers_total{job="weir",instance="a",answer="ok",degraded="false"}', values: "0+5x60 300x60" }
      - { series: 'weir_answers_total{job="weir",instance="a",answer="store_error",degraded="false"}', values: "0x20 1x40 1+5x60" }
      - { series: 'up{job="weir",instance="a"}', values: "1x180" }
    promql_expr_test:
      - { eval_time: 30m, expr: 'ALERTS{alertstate="firing"}', exp_samples: [] }
      - eval_time: 75m
        expr: group by (alertname, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - { labels: '{alertname="WeirAnswersFail", severity="page"}', value: 1 }

  - name: a 10-minute Redis outage causes one page and one ticket that names the server, and both resolve
    interval: 1m
    input_series:
      - { series: 'weir_answers_total{job="weir",instance="a",answer="ok",degraded="false"}', values: "0+6000x60 360000x10 360000+6000x60" }
      - { series: 'weir_answers_total{job="weir",instance="a",answer="ok",degraded="true"}', values: "0x60 0+6000x10 60000x60" }
      - { series: 'weir_breaker_closed{job="weir",instance="a",redis="main",node="r:6379",class="check"}', values: "1x60 0x10 1x60" }
      - { series: 'up{job="weir",instance="a"}', values: "1x180" }
    promql_expr_test:
      - { eval_time: 60m, expr: 'ALERTS{alertstate="firing"}', exp_samples: [] }
      - eval_time: 70m
        expr: group by (alertname, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - { labels: '{alertname="WeirAnswersDegraded", severity="page"}', value: 1 }
          - { labels: '{alertname="WeirRedisAvoided", severity="ticket"}', value: 1 }
      - { eval_time: 80m, expr: 'ALERTS{alertstate="firing",severity="page"}', exp_samples: [] }

  - name: responses page only when they miss the caller's deadline
    interval: 1m
    input_series:
      - { series: 'weir_answer_duration_seconds_count{job="weir",instance="a"}', values: "0+6000x40" }
      - { series: 'weir_answer_duration_seconds_bucket{job="weir",instance="a",le="0.02"}', values: "0x40" }
      - { series: 'weir_answers_late_total{job="weir",instance="a"}', values: "0x20 0+300x20" }
      - { series: 'up{job="weir",instance="a"}', values: "1x40" }
    promql_expr_test:
      - { eval_time: 20m, expr: 'ALERTS', exp_samples: [] }
      - eval_time: 40m
        expr: group by (alertname) (ALERTS{alertstate="firing",severity="page"})
        exp_samples: [{ labels: '{alertname="WeirAnswersSlow"}', value: 1 }]

  # Idle fleets.
  - name: an idle fleet without leased limits, whose xDS control plane has no policies
    interval: 1m
    input_series:
      - { series: 'up{job="weir",instance="a"}', values: "1x120" }
      - { series: 'up{job="weir",instance="b"}', values: "1x120" }
      - { series: 'weir_answers_total{job="weir",instance="a",answer="ok",degraded="false"}', values: "0x120" }
      - { series: 'weir_answers_total{job="weir",instance="a",answer="over_limit",degraded="false"}', values: "0x120" }
      - { series: 'weir_answer_duration_seconds_count{job="weir",instance="a"}', values: "0x120" }
      - { series: 'weir_answers_late_total{job="weir",instance="a"}', values: "0x120" }
      - { series: 'weir_rule_set_version{job="weir",instance="a"}', values: "0x120" }
      - { series: 'weir_rule_set_version{job="weir",instance="b"}', values: "0x120" }
      - { series: 'weir_xds_connected{job="weir",instance="a"}', values: "1x120" }
      - { series: 'weir_quota_leader{job="weir",instance="a"}', values: "0x120" }
      - { series: 'weir_quota_leader{job="weir",instance="b"}', values: "0x120" }
      - { series: 'weir_quota_peers{job="weir",instance="a"}', values: "0x120" }
      - { series: 'weir_quota_voters{job="weir",instance="a"}', values: "0x120" }
      - { series: 'weir_quota_term{job="weir",instance="a"}', values: "0x120" }
      - { series: 'weir_store_healthy{job="weir",instance="a",store="memory"}', values: "1x120" }
    promql_expr_test:
      - { eval_time: 5m, expr: 'ALERTS', exp_samples: [] }
      - { eval_time: 120m, expr: 'ALERTS', exp_samples: [] }

  # Replicas.
  - name: all replicas go down and then disappear from Prometheus; the page escalates after 30 minutes
    interval: 1m
    input_series:
      - { series: 'up{job="weir",instance="a"}', values: "1x10 0x10 _x60" }
    alert_rule_test:
      - { eval_time: 9m, alertname: WeirGone, exp_alerts: [] }
      - eval_time: 13m
        alertname: WeirGone
        exp_alerts: &gone
          - exp_labels: { severity: page, service: weir, job: weir }
            exp_annotations:
              summary: "Prometheus reaches no replica of weir. If they are down, Envoy gets no rate limit decisions"
              runbook_url: https://weir.example/docs/runbooks.md#gone
      - { eval_time: 30m, alertname: WeirGone, exp_alerts: *gone }
      - { eval_time: 39m, alertname: WeirUnresolved, exp_alerts: [] }
      - eval_time: 43m
        alertname: WeirUnresolved
        exp_alerts:
          - exp_labels: { severity: escalate, service: weir, job: weir, incident: WeirGone }
            exp_annotations:
              summary: "WeirGone has been active for 32m 0s"
              runbook_url: https://weir.example/docs/runbooks.md#escalation

  - name: replicas that are down, saturated, low on memory, restarting or reporting internal errors
    interval: 1m
    input_series:
      - { series: 'up{job="weir",instance="down"}', values: "0x60" }
      - { series: 'up{job="weir",instance="busy"}', values: "1x60" }
      - { series: 'weir_build_info{job="weir",instance="busy",version="1"}', values: "1x60" }
      - { series: 'process_cpu_seconds_total{job="weir",instance="busy"}', values: "0+54x60" }
      - { series: 'weir_build_info{job="weir",instance="four",version="1"}', values: "1x60" }
      - { series: 'weir_workers{job="weir",instance="four",state="serving"}', values: "4x60" }
      - { series: 'process_cpu_seconds_total{job="weir",instance="four"}', values: "0+120x60" }
      - { series: 'process_resident_memory_bytes{job="weir",instance="full"}', values: "95x60" }
      - { series: 'weir_memory_limit_bytes{job="weir",instance="full"}', values: "100x60" }
      - { series: 'process_start_time_seconds{job="weir",instance="restarts"}', values: "1x10 2x10 3x10 4x30" }
      - { series: 'weir_internal_errors_total{job="weir",instance="defect"}', values: "0x50 1x10" }
    promql_expr_test:
      - eval_time: 55m
        expr: group by (alertname, severity, instance) (ALERTS{alertstate="firing"})
        exp_samples:
          - { labels: '{alertname="WeirReplicaDown", severity="ticket", instance="down"}', value: 1 }
          - { labels: '{alertname="WeirSaturated", severity="ticket", instance="busy"}', value: 1 }
          - { labels: '{alertname="WeirMemoryHigh", severity="ticket", instance="full"}', value: 1 }
          - { labels: '{alertname="WeirRestarts", severity="ticket", instance="restarts"}', value: 1 }
          - { labels: '{alertname="WeirDefect", severity="ticket", instance="defect"}', value: 1 }

  # Callers.
  - name: Envoy's calls fail without reaching Weir
    interval: 1m
    input_series:
      - { series: 'up{job="weir",instance="a"}', values: "1x60" }
      - { series: 'envoy_cluster_ratelimit_ok{job="envoy",envoy_cluster_name="shop"}', values: "0+6000x60" }
      - { series: 'envoy_cluster_ratelimit_error{job="envoy",envoy_cluster_name="shop"}', values: "0x20 0+600x40" }
    promql_expr_test:
      - { eval_time: 20m, expr: 'ALERTS', exp_samples: [] }
      - eval_time: 35m
        expr: group by (alertname, severity, job) (ALERTS{alertstate="firing"})
        exp_samples: [{ labels: '{alertname="WeirBypassed", severity="page", job="weir"}', value: 1 }]

  - name: Weir sheds load
    interval: 1m
    input_series:
      - { series: 'up{job="weir",instance="a"}', values: "1x30" }
      - { series: 'weir_answers_total{job="weir",instance="a",answer="ok",degraded="false"}', values: "0+600000x30" }
      - { series: 'weir_answers_total{job="weir",instance="a",answer="internal_error",degraded="false"}', values: "0x10 0+60000x20" }
      - { series: 'weir_calls_shed_total{job="weir",instance="a",how="no_turn"}', values: "0x10 0+60000x20" }
      - { series: 'weir_calls_shed_total{job="weir",instance="a",how="repeated"}', values: "0+60000x30" }
    alert_rule_test:
      - eval_time: 20m
        alertname: WeirOverloaded
        exp_alerts:
          - exp_labels: { severity: page, service: weir, job: weir }
            exp_annotations:
              summary: "Weir is overloaded and shedding 9.091% of requests. Envoy allows them unless failure_mode_deny is set"
              runbook_url: https://weir.example/docs/runbooks.md#overloaded
    promql_expr_test:
      - { eval_time: 10m, expr: 'ALERTS', exp_samples: [] }
      - eval_time: 20m
        expr: group by (alertname, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - { labels: '{alertname="WeirAnswersFail", severity="page"}', value: 1 }
          - { labels: '{alertname="WeirOverloaded", severity="page"}', value: 1 }

  - name: missing client certificates, too many connections, invalid requests and invalid TLS files alert; a port scan does not
    interval: 1m
    input_series:
      - { series: 'up{job="weir",instance="a"}', values: "1x100" }
      - { series: 'weir_answers_total{job="weir",instance="a",answer="ok",degraded="false"}', values: "0+6000x100" }
      - { series: 'weir_answers_total{job="weir",instance="a",answer="refused",degraded="false"}', values: "0+300x100" }
      - { series: 'weir_refused_callers_total{job="weir",instance="a",cause="certificate"}', values: "0+6x100" }
      - { series: 'weir_refused_callers_total{job="weir",instance="a",cause="protocol"}', values: "0x20 500x80" }
      - { series: 'weir_grpc_connections_total{job="weir",instance="a",event="refused"}', values: "0+6x100" }
      - { series: 'weir_grpc_tls_reloads_total{job="weir",instance="a",outcome="failed"}', values: "0x80 1x20" }
    promql_expr_test:
      - eval_time: 90m
        expr: group by (alertname, severity, cause) (ALERTS{alertstate="firing"})
        exp_samples:
          - { labels: '{alertname="WeirRequestsRefused", severity="ticket"}', value: 1 }
          - { labels: '{alertname="WeirCallersRefused", severity="ticket", cause="certificate"}', value: 1 }
          - { labels: '{alertname="WeirCallersRefused", severity="ticket", cause="full"}', value: 1 }
          - { labels: '{alertname="WeirCertificateNotTaken", severity="ticket"}', value: 1 }

  # Rules.
  - name: a replica without rules receives requests, and a domain is broken
    interval: 1m
    input_series:
      - { series: 'up{job="weir",instance="a"}', values: "1x20" }
      - { series: 'weir_rule_set_version{job="weir",instance="a"}', values: "0x20" }
      - { series: 'weir_answers_total{job="weir",instance="a",answer="ok",degraded="false"}', values: "0+60x20" }
      - { series: 'weir_broken_domain_requests_total{job="weir",instance="b",mode="open"}', values: "0+60x20" }
    promql_expr_test:
      - eval_time: 10m
        expr: group by (alertname, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - { labels: '{alertname="WeirNoRules", severity="page"}', value: 1 }
          - { labels: '{alertname="WeirDomainBroken", severity="page"}', value: 1 }

  - name: a lasting replication problem on one replica alerts; one that the replicas repair does not
    interval: 1m
    input_series:
      - { series: 'up{job="weir",instance="a"}', values: "1x20" }
      - { series: 'weir_replication_problem{job="weir",instance="a",problem="customers_out_of_sync"}', values: "0x4 1 0x15" }
      - { series: 'weir_replication_problem{job="weir",instance="a",problem="customers_lost"}', values: "0x9 1x10" }
      - { series: 'weir_replication_problem{job="weir",instance="b",problem="customers_lost"}', values: "0x20" }
    promql_expr_test:
      - { eval_time: 5m, expr: 'ALERTS{alertstate="firing"}', exp_samples: [] }
      - eval_time: 11m
        expr: group by (alertname, problem) (ALERTS{alertstate="firing"})
        exp_samples:
          - { labels: '{alertname="WeirReplicationProblem", problem="customers_lost"}', value: 1 }

  - name: an edit is invalid, and one replica has different rules
    interval: 1m
    input_series:
      - { series: 'up{job="weir",instance="a"}', values: "1x60" }
      - { series: 'weir_limits_problems{job="weir",instance="a"}', values: "0x10 2x50" }
      - { series: 'weir_rule_set_hash{job="weir",instance="a"}', values: "250512345678901x60" }
      - { series: 'weir_rule_set_hash{job="weir",instance="b"}', values: "250512345678901x5 250512345678902x55" }
    promql_expr_test:
      - { eval_time: 12m, expr: 'ALERTS{alertstate="firing"}', exp_samples: [] }
      - eval_time: 20m
        expr: group by (alertname, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - { labels: '{alertname="WeirLimitsRefused", severity="ticket"}', value: 1 }
          - { labels: '{alertname="WeirRulesDiffer", severity="ticket"}', value: 1 }

  - name: an unknown domain and one whose rules never match alert; one whose rules sometimes match does not
    interval: 1m
    input_series:
      - { series: 'up{job="weir",instance="a"}', values: "1x120" }
      - { series: 'weir_unmatched_descriptors_total{job="weir",instance="a",domain="shpo",cause="domain"}', values: "0+5x120" }
      - { series: 'weir_unmatched_descriptors_total{job="weir",instance="a",domain="scan",cause="domain"}', values: "0x30 900x90" }
      - { series: 'weir_unmatched_descriptors_total{job="weir",instance="a",domain="keys",cause="rule"}', values: "0+50x120" }
      - { series: 'weir_unmatched_descriptors_total{job="weir",instance="a",domain="shop",cause="rule"}', values: "0+50x120" }
      - { series: 'weir_rules_loaded{job="weir",instance="a",domain="keys"}', values: "3x120" }
      - { series: 'weir_rules_loaded{job="weir",instance="a",domain="shop"}', values: "3x120" }
      - { series: 'weir_rule_hits_total{job="weir",instance="a",domain="keys",rule="user",limit="5/minute",outcome="within"}', values: "0x120" }
      - { series: 'weir_rule_hits_total{job="weir",instance="a",domain="shop",rule="user",limit="5/minute",outcome="within"}', values: "3x120" }
    promql_expr_test:
      - eval_time: 100m
        expr: group by (alertname, severity, domain) (ALERTS{alertstate="firing"})
        exp_samples:
          - { labels: '{alertname="WeirUnknownDomain", severity="ticket", domain="shpo"}', value: 1 }
          - { labels: '{alertname="WeirNoRuleFits", severity="ticket", domain="keys"}', value: 1 }

  - name: the xDS control plane is unavailable
    interval: 1m
    input_series:
      - { series: 'up{job="weir",instance="a"}', values: "1x30" }
      - { series: 'weir_xds_connected{job="weir",instance="a"}', values: "1x5 0x25" }
    promql_expr_test:
      - eval_time: 20m
        expr: group by (alertname, severity) (ALERTS{alertstate="firing"})
        exp_samples: [{ labels: '{alertname="WeirManagementServerAway", severity="ticket"}', value: 1 }]

  # Redis.
  - name: Redis has lost its data, and its clock is skewed; another Redis was never reachable
    interval: 1m
    input_series:
      - { series: 'up{job="weir",instance="a"}', values: "1x30" }
      - { series: 'weir_redis_forgotten_total{job="weir",instance="a",redis="main"}', values: "0x15 1x15" }
      - { series: 'weir_redis_clock_ahead_seconds{job="weir",instance="a",redis="main",node="r:6379"}', values: "-0.7x30" }
      - { series: 'weir_store_healthy{job="weir",instance="a",store="redis"}', values: "0x30" }
    promql_expr_test:
      - eval_time: 20m
        expr: group by (alertname, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - { labels: '{alertname="WeirRedisForgot", severity="ticket"}', value: 1 }
          - { labels: '{alertname="WeirRedisClockOff", severity="ticket"}', value: 1 }
          - { labels: '{alertname="WeirRedisAvoided", severity="ticket"}', value: 1 }

  # Leased limits.
  - name: two voters of three have stopped
    interval: 1m
    input_series:
      - { series: 'up{job="weir",instance="a"}', values: "1x30" }
      - { series: 'weir_quota_lease_requests_total{job="weir",instance="a",outcome="no_leader"}', values: "0x10 0+100x20" }
      - { series: 'weir_quota_leader{job="weir",instance="a"}', values: "0x30" }
      - { series: 'weir_quota_leader{job="weir",instance="b"}', values: "1x10 _x20" }
      - { series: 'weir_quota_peers{job="weir",instance="a"}', values: "2x10 0x20" }
      - { series: 'weir_quota_voters{job="weir",instance="a"}', values: "3x30" }
    promql_expr_test:
      - { eval_time: 10m, expr: 'ALERTS', exp_samples: [] }
      - eval_time: 25m
        expr: group by (alertname, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - { labels: '{alertname="WeirQuotaNoLeader", severity="page"}', value: 1 }
          - { labels: '{alertname="WeirQuotaVoterMissing", severity="ticket"}', value: 1 }

  - name: two leaders, clock skew, diverged ledgers, frequent elections, untracked counters and a denied peer
    interval: 1m
    input_series:
      - { series: 'up{job="weir",instance="a"}', values: "1x60" }
      - { series: 'weir_quota_lease_requests_total{job="weir",instance="a",outcome="granted"}', values: "0+24x60" }
      - { series: 'weir_quota_leader{job="weir",instance="a"}', values: "1x60" }
      - { series: 'weir_quota_leader{job="weir",instance="b"}', values: "1x60" }
      - { series: 'weir_quota_clock{job="weir",instance="a",state="good"}', values: "0x60" }
      - { series: 'weir_quota_clock{job="weir",instance="a",state="passive"}', values: "1x60" }
      - { series: 'weir_quota_divergences_total{job="weir",instance="a"}', values: "0x45 1x15" }
      - { series: 'weir_quota_term{job="weir",instance="a"}', values: "100+1x60" }
      - { series: 'weir_quota_term{job="weir",instance="b"}', values: "0x30 130+1x30" }
      - { series: 'weir_quota_decisions_total{job="weir",instance="a",result="untracked"}', values: "0+5x60" }
      - { series: 'weir_quota_refused_peers_total{job="weir",instance="a",cause="name"}', values: "0+100x60" }
    promql_expr_test:
      - eval_time: 50m
        expr: group by (alertname, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - { labels: '{alertname="WeirQuotaLeaders", severity="ticket"}', value: 1 }
          - { labels: '{alertname="WeirClockOff", severity="ticket"}', value: 1 }
          - { labels: '{alertname="WeirQuotaBroken", severity="page"}', value: 1 }
          - { labels: '{alertname="WeirQuotaUnsteady", severity="ticket"}', value: 1 }
          - { labels: '{alertname="WeirQuotaUntracked", severity="ticket"}', value: 1 }
          - { labels: '{alertname="WeirQuotaPeerRefused", severity="ticket"}', value: 1 }

  # Problems. test/integration/monitoring/dashboard-incidents.extended.test.ts replays real ones.
  - name: alerts name the cause, link to its runbook and keep the namespace
    interval: 1m
    input_series:
      - { series: 'up{job="weir",namespace="n",instance="a"}', values: "1x20 stale" }
      - { series: 'weir_problem{job="weir",namespace="n",kind="mass_lockouts",domain="shop",severity="warning",runbook="lockouts",summary="Locked out"}', values: "1x20" }
      - { series: 'weir_problem{job="weir",namespace="n",kind="wrong_port",runbook="callers-refused"}', values: "_x11 1x6" }
      - { series: 'weir_problem{job="weir",namespace="n",kind="evictions",runbook="evictions"}', values: "_x19 1x1" }
      - { series: 'weir_rule_edit_harm_ratio{job="weir",namespace="n",domain="shop",rule="site_all",undo="weir override set shop"}', values: "0.8182x20" }
      - { series: 'weir_rule_verdict{job="weir",namespace="n",domain="shop",rule="site_all",verdict="harm",text="the limit site=all in shop rejects traffic. It went from 100/second to 100/hour"}', values: "1x20" }
      - { series: 'weir_problem{job="weir",namespace="n",kind="limit_lost",domain="old",runbook="lost-limit",summary="Lost"}', values: "1x4 stale" }
      - { series: 'weir_rule_change_timestamp_seconds{job="weir",namespace="n",domain="old",name="user",effect="unlimited",change="went from 5/day to no limit at 14:02 UTC"}', values: "1x20" }
      # The clusters api.a.com and api.b.com have equal labels.
      - { series: 'envoy_cluster_a_com_ratelimit_error{namespace="gateway",envoy_cluster_name="api"}', values: "0+60x20" }
      - { series: 'envoy_cluster_b_com_ratelimit_error{namespace="gateway",envoy_cluster_name="api"}', values: "0+60x20" }
    alert_rule_test:
      - eval_time: 20m
        alertname: WeirProblem
        exp_alerts:
          - exp_labels: { severity: ticket, service: weir, job: weir, namespace: "n", kind: mass_lockouts, domain: shop, runbook: lockouts, summary: Locked out }
            exp_annotations:
              summary: "Locked out (shop). Run weir status"
              runbook_url: https://weir.example/docs/runbooks.md#lockouts
      - eval_time: 6m
        alertname: WeirRejectsManyClients
        exp_alerts:
          - exp_labels: { severity: page, service: weir, job: weir, namespace: "n", domain: shop, rule: site_all }
            exp_annotations:
              summary: "The limit site=all in shop rejects traffic. It went from 100/second to 100/hour. This affects 82% of its requests"
              action: "To restore service, run this in a replica's container (elsewhere, first export WEIR_SERVER=HOST:ADMIN_PORT): weir override set shop"
              runbook_url: https://weir.example/docs/runbooks.md#wrong-limit
      - eval_time: 3m
        alertname: WeirProblem
        exp_alerts:
          - exp_labels: { severity: ticket, service: weir, delay: short, job: weir, namespace: "n", kind: limit_lost, domain: old, runbook: lost-limit, summary: Lost }
            exp_annotations:
              summary: "Lost (old): user went from 5/day to no limit at 14:02 UTC. Run weir status"
              runbook_url: https://weir.example/docs/runbooks.md#lost-limit
    promql_expr_test:
      - eval_time: 23m
        expr: group by (alertname, namespace) (ALERTS{alertname=~"WeirGone|WeirBypassed|WeirCountsLost",alertstate="firing"})
        exp_samples:
          - { labels: '{alertname="WeirGone", namespace="n"}', value: 1 }
          - { labels: '{alertname="WeirBypassed", namespace="n"}', value: 1 }
          - { labels: '{alertname="WeirCountsLost", namespace="n"}', value: 1 }

  - name: a dropped filter opens a ticket until the calls return
    interval: 1m
    input_series:
      - { series: 'weir_answers_total{job="weir",answer="ok",degraded="false"}', values: "0+600x30 18000+0x59 18600+600x49" }
      - { series: 'envoy_http_downstream_rq_total{envoy_http_conn_manager_prefix="ingress"}', values: "0+600x140" }
    promql_expr_test:
      - { eval_time: 70m, expr: 'group(ALERTS{alertname="WeirCallsChanged",alertstate="firing"})', exp_samples: [{ labels: "{}", value: 1 }] }
      - { eval_time: 90m, expr: 'group(ALERTS{alertname="WeirCallsChanged",alertstate="firing"})', exp_samples: [{ labels: "{}", value: 1 }] }
      - { eval_time: 140m, expr: 'group(last_over_time(ALERTS{alertname="WeirCallsChanged",alertstate="firing"}[45m]))', exp_samples: [] }

  - name: a doubled filter opens a ticket, and its repair opens no other
    interval: 1m
    input_series:
      - { series: 'weir_answers_total{job="weir",answer="ok",degraded="false"}', values: "0+600x30 19200+1200x59 90600+600x49" }
      - { series: 'envoy_http_downstream_rq_total{envoy_http_conn_manager_prefix="ingress"}', values: "0+600x140" }
    promql_expr_test:
      - { eval_time: 70m, expr: 'group(ALERTS{alertname="WeirCallsChanged",alertstate="firing"})', exp_samples: [{ labels: "{}", value: 1 }] }
      - { eval_time: 90m, expr: 'group(ALERTS{alertname="WeirCallsChanged",alertstate="firing"})', exp_samples: [{ labels: "{}", value: 1 }] }
      - { eval_time: 140m, expr: 'group(last_over_time(ALERTS{alertname="WeirCallsChanged",alertstate="firing"}[45m]))', exp_samples: [] }

  - name: a doubled filter opens a ticket, although rejected requests make only one call
    interval: 1m
    input_series:
      - { series: 'weir_answers_total{job="weir",answer="ok",degraded="false"}', values: "0+360x30 11385+585x39" }
      - { series: 'envoy_http_downstream_rq_total{envoy_http_conn_manager_prefix="ingress"}', values: "0+360x70" }
    promql_expr_test:
      - { eval_time: 70m, expr: 'group(ALERTS{alertname="WeirCallsChanged",alertstate="firing"})', exp_samples: [{ labels: "{}", value: 1 }] }

  - name: a shift between routes opens no ticket, however long it lasts, and neither does its end
    interval: 1m
    input_series:
      - { series: 'weir_answers_total{job="weir",answer="ok",degraded="false"}', values: "0+600x30 18300+300x59 36600+600x39" }
      - { series: 'envoy_http_downstream_rq_total{envoy_http_conn_manager_prefix="ingress"}', values: "0+1200x130" }
    promql_expr_test:
      - { eval_time: 130m, expr: 'group(last_over_time(ALERTS{alertname="WeirCallsChanged",alertstate="firing"}[130m]))', exp_samples: [] }

  - name: a flood on a route without limits does not change the calls
    interval: 1m
    input_series:
      - { series: 'weir_answers_total{job="weir",answer="ok",degraded="false"}', values: "0+360x30 11160+360x19 18420+420x39" }
      - { series: 'envoy_http_downstream_rq_total{envoy_http_conn_manager_prefix="ingress"}', values: "0+360x30 14400+3600x59" }
    promql_expr_test:
      - { eval_time: 90m, expr: 'group(last_over_time(ALERTS{alertname="WeirCallsChanged",alertstate="firing"}[90m]))', exp_samples: [] }

  - name: a flood on a limited route adds as many requests as calls
    interval: 1m
    input_series:
      - { series: 'weir_answers_total{job="weir",answer="ok",degraded="false"}', values: "0+120x30 7320+3720x39" }
      - { series: 'envoy_http_downstream_rq_total{envoy_http_conn_manager_prefix="ingress"}', values: "0+360x30 14760+3960x39" }
    promql_expr_test:
      - { eval_time: 70m, expr: 'group(last_over_time(ALERTS{alertname="WeirCallsChanged",alertstate="firing"}[70m]))', exp_samples: [] }

  - name: the page for a limit that fails closed says that requests are rejected
    interval: 1m
    input_series:
      - { series: 'weir_answers_total{job="weir",answer="over_limit",degraded="true"}', values: "0+600x10" }
      - { series: 'weir_degraded_charges_total{job="weir",mode="closed",reason="timeout"}', values: "0+600x10" }
    alert_rule_test:
      - eval_time: 5m
        alertname: WeirAnswersDegraded
        exp_alerts:
          - exp_labels: { severity: page, service: weir, job: weir, slo: exact }
            exp_annotations:
              summary: "In the last 5 minutes, 100% of decisions used a failure mode instead of the shared counters. Requests are being rejected, because limits fail closed"
              runbook_url: https://weir.example/docs/runbooks.md#answers-degraded

  - name: a rule whose traffic stops alerts until it returns; fading traffic and a burst do not; Envoy is not scraped
    interval: 30s
    input_series:
      - { series: 'up{job="weir"}', values: "1x400" }
      - { series: 'weir_answers_total{job="weir",answer="ok",degraded="false"}', values: "0+45x400" }
      - { series: 'weir_grpc_calls_total{job="weir",outcome="started"}', values: "0+45x400" }
      - { series: 'weir_rule_hits_total{job="weir",rule="stops"}', values: "0+45x120 5400x250 5401x30" }
      - { series: 'weir_rule_hits_total{job="weir",rule="fades"}', values: "0+45x120 5400+2x40 5480x240" }
      - { series: 'weir_rule_hits_total{job="weir",rule="burst"}', values: "0x110 0+9000x10 90000x280" }
      - { series: 'weir_rule_limit{job="weir",rule="stops"}', values: "1x400" }
      - { series: 'weir_rule_limit{job="weir",rule="fades"}', values: "1x400" }
      - { series: 'weir_rule_limit{job="weir",rule="burst"}', values: "1x400" }
    promql_expr_test:
      - eval_time: 180m
        expr: group by (alertname, rule) (ALERTS{alertstate="firing"})
        exp_samples:
          - { labels: '{alertname="WeirRuleQuiet", rule="stops"}', value: 1 }
          - { labels: '{alertname="WeirEnvoyStatsAbsent"}', value: 1 }
      - { eval_time: 190m, expr: 'ALERTS{rule="stops"}', exp_samples: [] }

  - name: steady traffic is judged by time, whatever the scrape interval and the number of replicas
    interval: 1m
    input_series:
      - { series: 'weir_rule_hits_total{job="weir",rule="stops"}', values: "0+90x50 4500x30" }
      - { series: 'weir_rule_hits_total{job="weir",rule="burst",instance="a"}', values: "0x38 0+900x12 10800x30" }
      - { series: 'weir_rule_hits_total{job="weir",rule="burst",instance="b"}', values: "0x38 0+900x12 10800x30" }
      - { series: 'weir_rule_hits_total{job="weir",rule="burst",instance="c"}', values: "0x38 0+900x12 10800x30" }
      - { series: 'weir_rule_hits_total{job="weir",rule="burst",instance="d"}', values: "0x38 0+900x12 10800x30" }
      - { series: 'weir_rule_hits_total{job="weir",rule="burst",instance="e"}', values: "0x38 0+900x12 10800x30" }
      - { series: 'weir_rule_hits_total{job="weir",rule="steady"}', values: "0+90x80" }
      - { series: 'weir_rule_limit{job="weir",rule="stops"}', values: "1x80" }
      - { series: 'weir_rule_limit{job="weir",rule="burst"}', values: "1x80" }
    promql_expr_test:
      - eval_time: 75m
        expr: group by (rule) (ALERTS{alertname="WeirRuleQuiet"})
        exp_samples: [{ labels: '{rule="stops"}', value: 1 }]

  - name: a whole domain that goes quiet opens no ticket
    interval: 1m
    input_series:
      - { series: 'weir_rule_hits_total{job="weir",domain="shop",rule="user"}', values: "0+90x60 5400x30" }
      - { series: 'weir_rule_limit{job="weir",domain="shop",rule="user"}', values: "1x90" }
    promql_expr_test:
      - { eval_time: 85m, expr: 'last_over_time(ALERTS{alertname="WeirRuleQuiet"}[2h])', exp_samples: [] }

  - name: one replica has another Redis and a skewed clock, and an override is about to expire
    interval: 1m
    input_series:
      - { series: 'up{job="weir",instance="a"}', values: "1x20" }
      - { series: 'weir_answers_total{job="weir",instance="a",answer="ok",degraded="false"}', values: "0+60x20" }
      - { series: 'weir_answers_total{job="weir",instance="b",answer="ok",degraded="false"}', values: "0+60x20" }
      - { series: 'weir_rules_loaded{job="weir",instance="a",domain="shop"}', values: "1x20" }
      - { series: 'weir_rules_loaded{job="weir",instance="b",domain="shop"}', values: "1x20" }
      - { series: 'weir_store_replicas{job="weir",instance="a"}', values: "1x14 2x6" }
      - { series: 'weir_store_replicas{job="weir",instance="b"}', values: "1x14 2x6" }
      - { series: 'weir_redis_clock_ahead_seconds{job="weir",instance="a",node="r"}', values: "0x20" }
      - { series: 'weir_redis_clock_ahead_seconds{job="weir",instance="b",node="r"}', values: "-40x20" }
      - { series: 'weir_problem{job="weir",instance="a",kind="override_expiring"}', values: "_x10 1x4 stale" }
    promql_expr_test:
      - eval_time: 13m
        expr: group by (alertname, instance) (ALERTS{alertstate="firing"})
        exp_samples:
          - { labels: '{alertname="WeirCountersSplit"}', value: 1 }
          - { labels: '{alertname="WeirClockOff", instance="b"}', value: 1 }
          - { labels: '{alertname="WeirProblem"}', value: 1 }
      - { eval_time: 17m, expr: 'ALERTS{alertname="WeirCountersSplit"}', exp_samples: [] }

  # Each namespace is one case.
  - name: customer records that are lost page until they are restored
    interval: 1m
    input_series:
      - { series: 'weir_standing_limits{job="weir",namespace="rollout",instance="old"}', values: "3x9 stale" }
      - { series: 'weir_standing_limits{job="weir",namespace="rollout",instance="new"}', values: "_x8 0x16 3x5" }
      - { series: 'weir_standing_limits{job="weir",namespace="restart",instance="a"}', values: "20x9 0x14 20x5" }
      - { series: 'process_start_time_seconds{job="weir",namespace="restart",instance="a"}', values: "1x9 600x20" }
      - { series: 'weir_standing_limits{job="weir",namespace="gap",instance="old"}', values: "20x2 stale" }
      - { series: 'weir_standing_limits{job="weir",namespace="gap",instance="new"}', values: "_x12 0x12 20x5" }
      - { series: 'weir_standing_limits{job="weir",namespace="signups",instance="old"}', values: "500x9 stale" }
      - { series: 'weir_standing_limits{job="weir",namespace="signups",instance="new"}', values: "_x8 1+1x16 517x5" }
      - { series: 'weir_standing_limits{job="weir",namespace="one-pod",instance="old"}', values: "20x30" }
      - { series: 'weir_standing_limits{job="weir",namespace="one-pod",instance="new"}', values: "_x9 0x15 20x5" }
      - { series: 'weir_store_healthy{job="weir",namespace="one-pod",instance="old"}', values: "1x5 0x18 1x5" }
      - { series: 'weir_store_healthy{job="weir",namespace="one-pod",instance="new"}', values: "_x9 0x15 1x5" }
    promql_expr_test:
      - eval_time: 16m
        expr: group by (namespace, severity, instance) (ALERTS{alertname="WeirRecordsGone",alertstate="firing"})
        exp_samples:
          - { labels: '{namespace="rollout", severity="page"}', value: 1 }
          - { labels: '{namespace="restart", severity="page"}', value: 1 }
          - { labels: '{namespace="gap", severity="page"}', value: 1 }
          - { labels: '{namespace="signups", severity="page"}', value: 1 }
          - { labels: '{namespace="one-pod", severity="ticket", instance="new"}', value: 1 }
      - { eval_time: 27m, expr: 'ALERTS{alertname="WeirRecordsGone"}', exp_samples: [] }

  - name: customer records that never existed, are deleted or survive an outage fire nothing
    interval: 1m
    input_series:
      - { series: 'weir_standing_limits{job="weir",namespace="none",instance="old"}', values: "0x9 stale" }
      - { series: 'weir_standing_limits{job="weir",namespace="none",instance="new"}', values: "_x9 0x21" }
      - { series: 'weir_store_healthy{job="weir",namespace="none",instance="new"}', values: "_x9 0x21" }
      - { series: 'weir_standing_limits{job="weir",namespace="deleted",instance="a"}', values: "20x4 0x25" }
      - { series: 'process_start_time_seconds{job="weir",namespace="deleted",instance="a"}', values: "1x19 1200x10" }
      - { series: 'weir_standing_limits{job="weir",namespace="deleted",instance="b"}', values: "20x5 0x9 stale" }
      - { series: 'weir_standing_limits{job="weir",namespace="deleted",instance="c"}', values: "_x15 0x15" }
      - { series: 'weir_standing_limits{job="weir",namespace="pruned",instance="old"}', values: "500x4 400 3x9 stale" }
      - { series: 'weir_standing_limits{job="weir",namespace="pruned",instance="new"}', values: "_x15 3x15" }
      - { series: 'weir_standing_limits{job="weir",namespace="outage",instance="a"}', values: "20x30" }
      - { series: 'weir_store_healthy{job="weir",namespace="outage",instance="a"}', values: "1x5 0x24" }
      - { series: 'weir_standing_limits{job="weir",namespace="rollout",instance="old"}', values: "20x9 stale" }
      - { series: 'weir_standing_limits{job="weir",namespace="rollout",instance="new"}', values: "_x10 0 20x19" }
      - { series: 'weir_standing_limits{job="weir",namespace="voter",instance="a"}', values: "20x30" }
      - { series: 'weir_standing_limits{job="weir",namespace="voter",instance="voter"}', values: "0x30" }
      - { series: 'weir_store_healthy{job="weir",namespace="voter",instance="voter"}', values: "1x30" }
    promql_expr_test:
      - { eval_time: 30m, expr: 'last_over_time(ALERTS{alertname="WeirRecordsGone",alertstate="firing"}[1h])', exp_samples: [] }

  - name: deleting the last customer record just after the only replica restarts fires nothing
    interval: 15s
    input_series:
      - { series: 'weir_standing_limits{job="weir",namespace="seconds",instance="a"}', values: "1x22 0x58" }
      - { series: 'process_start_time_seconds{job="weir",namespace="seconds",instance="a"}', values: "1x21 330x59" }
      - { series: 'weir_standing_limits{job="weir",namespace="minute",instance="a"}', values: "1x25 0x55" }
      - { series: 'process_start_time_seconds{job="weir",namespace="minute",instance="a"}', values: "1x21 330x59" }
    promql_expr_test:
      - { eval_time: 20m, expr: 'last_over_time(ALERTS{alertname="WeirRecordsGone",alertstate="firing"}[1h])', exp_samples: [] }

  # Metrics and events.
  - name: metrics reached a cardinality cap, and events were dropped
    interval: 1m
    input_series:
      - { series: 'up{job="weir",instance="a"}', values: "1x60" }
      - { series: 'weir_metrics_other_total{job="weir",instance="a",cause="series"}', values: "0x20 5x40" }
      - { series: 'weir_events_dropped_total{job="weir",instance="a",kind="audit",reason="queue"}', values: "0x35 5x25" }
    promql_expr_test:
      - eval_time: 40m
        expr: group by (alertname, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - { labels: '{alertname="WeirSeriesOverflow", severity="ticket"}', value: 1 }
          - { labels: '{alertname="WeirEventsLost", severity="ticket"}', value: 1 }
