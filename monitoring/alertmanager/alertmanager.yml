# Routing for Weir's alerts, for Alertmanager 0.28 and newer.
#
# Keys and URLs are read from the secrets/ directory next to this file. Keep all three receivers, because the routes name them, but
# delete the `…_configs` that you do not use. Check the result with `amtool check-config alertmanager.yml`.
#
# For a plain webhook, keep only `webhook_configs`, and write its URL to secrets/webhook-url. It gets pages, tickets and escalations.
global:
  slack_api_url_file: secrets/slack-url
  # Opsgenie shuts down on April 5, 2027. Its successor, Jira Service Management, accepts the same messages at
  # https://api.atlassian.com/jsm/ops/integration/ with the key of its Prometheus integration.
  opsgenie_api_url: https://api.opsgenie.com/
  opsgenie_api_key_file: secrets/opsgenie-key
templates: [weir.tmpl]

route:
  receiver: chat
  # Send one notification per incident instead of one per alert.
  group_by: [service, job, namespace]
  group_wait: 30s
  group_interval: 5m
  repeat_interval: 12h
  routes:
    # A page is still firing after 30 minutes. Delete this route if PagerDuty or Opsgenie escalates for you.
    - matchers: [severity="escalate"]
      receiver: second-line
      group_wait: 0s
      repeat_interval: 1h
    # Pages need immediate action. They also go to chat.
    - matchers: [severity="page"]
      receiver: on-call
      group_wait: 10s
      repeat_interval: 1h
      continue: true
    - matchers: [severity="page"]
      receiver: chat
      group_wait: 10s
    # These tickets resolve within minutes, so muting them overnight would lose them.
    - matchers:
        - severity="ticket"
        - alertname=~"WeirDefect|WeirRestarts|WeirRedisForgot|WeirCountsLost|WeirEventsLost|WeirSeriesOverflow|WeirCertificateNotTaken"
      receiver: chat
    - matchers: [severity="ticket", delay="short"]
      receiver: chat
    # Other tickets wait for working hours.
    - matchers: [severity="ticket"]
      receiver: chat
      mute_time_intervals: [quiet-hours]

time_intervals:
  - name: quiet-hours
    time_intervals:
      # Times are in UTC. For another time zone, add a line such as `location: Europe/Berlin` to each interval.
      - weekdays: [saturday, sunday]
      - times:
          - { start_time: "00:00", end_time: "07:00" }
          - { start_time: "19:00", end_time: "24:00" }

# Suppress alerts that are symptoms of a more severe alert.
inhibit_rules:
  - source_matchers: [alertname="WeirGone"]
    target_matchers: [service="weir", alertname!="WeirGone", severity!="escalate"]
    equal: [job, namespace]
  - source_matchers: [service="weir", severity="page"]
    target_matchers: [service="weir", severity="ticket"]
    equal: [job, namespace, alertname]
  - source_matchers: [alertname="WeirQuotaNoLeader"]
    target_matchers: [alertname=~"WeirQuotaVoterMissing|WeirQuotaUnsteady"]
    equal: [job, namespace]

receivers:
  # This receiver has no webhook, because `chat` gets every page too.
  - name: on-call
    pagerduty_configs:
      - routing_key_file: secrets/pagerduty-key
        severity: critical
        description: '{{ template "weir.title" . }}'
        links:
          - { text: Runbook, href: '{{ template "weir.runbook" . }}' }
    opsgenie_configs:
      - priority: P2
        message: '{{ template "weir.title" . }}'
        description: '{{ template "weir.text" . }}'
  - name: second-line
    pagerduty_configs:
      - routing_key_file: secrets/pagerduty-second-line-key
        severity: critical
        description: '{{ template "weir.title" . }}'
        links:
          - { text: Runbook, href: '{{ template "weir.runbook" . }}' }
    opsgenie_configs:
      - priority: P1
        message: '{{ template "weir.title" . }}'
        description: '{{ template "weir.text" . }}'
    webhook_configs:
      - url_file: secrets/webhook-url
  - name: chat
    slack_configs:
      - channel: "#weir"
        send_resolved: true
        title: '{{ template "weir.title" . }}'
        text: '{{ template "weir.text" . }}'
    msteamsv2_configs:
      - webhook_url_file: secrets/teams-url
        send_resolved: true
        title: '{{ template "weir.title" . }}'
        text: '{{ template "weir.text" . }}'
    webhook_configs:
      - url_file: secrets/webhook-url
