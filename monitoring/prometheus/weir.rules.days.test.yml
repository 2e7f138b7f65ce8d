# Tests for alerts that need days of data. Unlike in weir.rules.test.yml, rules are evaluated only every 4 hours.
rule_files: [weir.rules.yml]
evaluation_interval: 4h
group_eval_order: [weir-objectives, weir-errors, weir-objective-alerts]

tests:
  - name: a steady error ratio of 1 in 300 opens a ticket
    interval: 2m
    input_series:
      - { series: 'weir_answers_total{job="weir",instance="a",answer="ok",degraded="false"}', values: "0+29900x750" }
      - { series: 'weir_answers_total{job="weir",instance="a",answer="internal_error",degraded="false"}', values: "0+100x750" }
      - { series: 'up{job="weir",instance="a"}', values: "1x750" }
    promql_expr_test:
      - eval_time: 24h
        expr: group by (alertname, severity) (ALERTS{alertstate="firing"})
        exp_samples: [{ labels: '{alertname="WeirAnswersFail", severity="ticket"}', value: 1 }]

  - name: five times as many rejections as a day ago
    interval: 5m
    input_series:
      - { series: 'up{job="weir",instance="a"}', values: "1x390" }
      - { series: 'weir_answers_total{job="weir",instance="a",answer="ok",degraded="false"}', values: "0+30000x390" }
      - { series: 'weir_answers_total{job="weir",instance="a",answer="over_limit",degraded="false"}', values: "0+1500x290 435000+7500x100" }
    promql_expr_test:
      - { eval_time: 24h, expr: 'ALERTS{alertstate="firing"}', exp_samples: [] }
      - eval_time: 32h
        expr: group by (alertname, severity) (ALERTS{alertstate="firing"})
        exp_samples: [{ labels: '{alertname="WeirRefusesMuchMore", severity="ticket"}', value: 1 }]

  - name: one client over its own quota opens no ticket
    interval: 5m
    input_series:
      - { series: 'up{job="weir",instance="a"}', values: "1x390" }
      - { series: 'weir_answers_total{job="weir",instance="a",answer="ok",degraded="false"}', values: "0+300x390" }
      - { series: 'weir_answers_total{job="weir",instance="a",answer="over_limit",degraded="false"}', values: "0x290 0+100x100" }
      - { series: 'weir_rule_rejections_total{job="weir",instance="a",rule="user",outcome="rejected"}', values: "0x290 0+100x100" }
      - { series: 'weir_rule_rejected_clients{job="weir",instance="a",rule="user",outcome="rejected"}', values: "_x290 1x100" }
      - { series: 'weir_rule_verdict{job="weir",instance="a",rule="user",counter="per_client"}', values: "_x290 1x100" }
    promql_expr_test:
      - { eval_time: 32h, expr: 'group by (alertname) (ALERTS{alertstate="firing"})', exp_samples: [] }

  - name: a shared limit that rejects much more opens a ticket
    interval: 5m
    input_series:
      - { series: 'up{job="weir",instance="a"}', values: "1x390" }
      - { series: 'weir_answers_total{job="weir",instance="a",answer="ok",degraded="false"}', values: "0+300x390" }
      - { series: 'weir_answers_total{job="weir",instance="a",answer="over_limit",degraded="false"}', values: "0x290 0+100x100" }
      - { series: 'weir_rule_rejections_total{job="weir",instance="a",rule="user",outcome="rejected"}', values: "0x290 0+100x100" }
      - { series: 'weir_rule_rejected_clients{job="weir",instance="a",rule="user",outcome="rejected"}', values: "_x290 1x100" }
      - { series: 'weir_rule_verdict{job="weir",instance="a",rule="user",counter="shared"}', values: "_x290 1x100" }
    promql_expr_test:
      - { eval_time: 32h, expr: 'group by (alertname) (ALERTS{alertstate="firing"})', exp_samples: [{ labels: '{alertname="WeirRefusesMuchMore"}', value: 1 }] }

  - name: payments over the limit are not rejected requests
    interval: 5m
    input_series:
      - { series: 'up{job="weir",instance="a"}', values: "1x390" }
      - { series: 'weir_answers_total{job="weir",instance="a",answer="ok",degraded="false"}', values: "0+30000x390" }
      - { series: 'weir_answers_total{job="weir",instance="a",answer="over_limit",degraded="false"}', values: "0+1500x290 435000+7500x100" }
      - { series: 'weir_payments_over_limit_total{job="weir",instance="a"}', values: "0x290 0+6000x100" }
    promql_expr_test:
      - { eval_time: 32h, expr: 'ALERTS{alertstate="firing"}', exp_samples: [] }

  - name: CPU time per request doubled in a week
    interval: 15m
    input_series:
      - { series: 'up{job="weir",instance="a"}', values: "1x710" }
      - { series: 'process_cpu_seconds_total{job="weir",instance="a"}', values: "0+9x680 6120+18x30" }
      - { series: 'weir_answers_total{job="weir",instance="a",answer="ok",degraded="false"}', values: "0+900000x710" }
    alert_rule_test:
      - { eval_time: 169h, alertname: WeirDearer, exp_alerts: [] }
      - eval_time: 176h
        alertname: WeirDearer
        exp_alerts:
          - exp_labels: { severity: ticket, service: weir, job: weir }
            exp_annotations:
              summary: CPU time per request is 20us, over 50% more than a week ago
              runbook_url: https://weir.example/docs/runbooks.md#regression

  # Time starts at 0. One certificate is valid for 30 days; the other is valid for 2 days and renewed daily.
  - name: an unrenewed certificate alerts, but a short-lived one that is renewed does not
    interval: 1h
    input_series:
      - { series: 'up{job="weir",instance="a"}', values: "1x720" }
      - { series: 'weir_certificate_end_timestamp_seconds{job="weir",instance="a",certificate="grpc"}', values: "2592000x720" }
      - { series: 'weir_certificate_begin_timestamp_seconds{job="weir",instance="a",certificate="grpc"}', values: "0x720" }
      - { series: 'weir_certificate_end_timestamp_seconds{job="weir",instance="a",certificate="peers"}', values: "172800x23 259200x23 345600x23 432000x23" }
      - { series: 'weir_certificate_begin_timestamp_seconds{job="weir",instance="a",certificate="peers"}', values: "0x23 86400x23 172800x23 259200x23" }
    alert_rule_test:
      - { eval_time: 96h, alertname: WeirCertificateEnds, exp_alerts: [] }
      - { eval_time: 532h, alertname: WeirCertificateEnds, exp_alerts: [] }
      - eval_time: 600h
        alertname: WeirCertificateEnds
        exp_alerts:
          - exp_labels: { severity: ticket, service: weir, job: weir, certificate: grpc }
            exp_annotations:
              summary: "The grpc certificate expires in 5d 0h 0m 0s and has not been renewed"
              runbook_url: https://weir.example/docs/runbooks.md#certificate
