# Alert rules for one Orderwright installation. `max` merges the replicas of `web --serve metrics`.
groups:
  - name: orderwright
    rules:
      - alert: OrderwrightMetricsUnavailable
        expr: absent(orderwright_database_up == 1)
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus cannot read the pipeline metrics, so most other alerts cannot fire"
          runbook: docs/operations/runbook.md#orderwrightmetricsunavailable
      - alert: OrderwrightRoleMissing
        expr: |
          absent(orderwright_process_ready{role="worker"})
          or absent(orderwright_process_ready{role="relay"})
          or absent(orderwright_process_ready{role="projector"})
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: "No {{ $labels.role }} process is running"
          runbook: docs/operations/runbook.md#orderwrightrolemissing
      - alert: OrderwrightProcessNotReady
        expr: orderwright_process_ready == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.role }} process at {{ $labels.instance }} is not ready"
          runbook: docs/operations/runbook.md#orderwrightprocessnotready
      - alert: OrderwrightBreakerOpen
        expr: |
          max by (service) (orderwright_breaker_state{state=~"open|half_open"}) == 1
          unless on (service) orderwright_breaker_forced == 1
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: "The {{ $labels.service }} service is failing, and its circuit breaker is open"
          runbook: docs/operations/runbook.md#orderwrightbreakeropen
      - alert: OrderwrightServiceFailing
        expr: max by (service) (orderwright_outage_jobs) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "All calls to the {{ $labels.service }} service fail, but they are too few to open its breaker"
          runbook: docs/operations/runbook.md#orderwrightservicefailing
      - alert: OrderwrightCallsFailing
        expr: |
          sum by (service) (increase(orderwright_calls_total{outcome!~"ok|declined"}[5m])) > 5
          > 0.1 * sum by (service) (increase(orderwright_calls_total[5m]))
          unless on (service) orderwright_breaker_state{state="closed"} == 0
          unless on (service) orderwright_outage_jobs > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "More than 10% of the calls to the {{ $labels.service }} service fail"
          runbook: docs/operations/runbook.md#orderwrightcallsfailing
      - alert: OrderwrightJobsDelayed
        expr: |
          max by (step, service) (orderwright_oldest_due_job_age_seconds) > 300
          unless on (step) orderwright_step_paused == 1
          unless on (service) orderwright_breaker_state{state=~"open|half_open"} == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "A {{ $labels.step }} job has waited for {{ $value | humanizeDuration }}"
          runbook: docs/operations/runbook.md#orderwrightjobsdelayed
      - alert: OrderwrightOverrideActive
        expr: max by (step) (orderwright_step_paused) == 1 or max by (service) (orderwright_breaker_forced) == 1
        for: 4h
        labels: {severity: warning}
        annotations:
          summary: "An operator paused or overrode {{ $labels.step }}{{ $labels.service }} more than four hours ago"
          runbook: docs/operations/runbook.md#orderwrightoverrideactive
      - alert: OrderwrightDeadLetters
        expr: max(orderwright_dead_letters) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Open dead letters: {{ $value }}"
          runbook: docs/operations/runbook.md#orderwrightdeadletters
      - alert: OrderwrightOrdersNeedAttention
        expr: max by (kind) (orderwright_attention_items{kind!~"dead_letter|breaker"}) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "Items of the kind {{ $labels.kind }} that need attention: {{ $value }}"
          runbook: docs/operations/runbook.md#orderwrightordersneedattention
      - alert: OrderwrightProjectionStopped
        expr: max by (projection) (orderwright_projection_stopped) == 1
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: "An error stopped the projection {{ $labels.projection }}"
          runbook: docs/operations/runbook.md#orderwrightprojectionstopped
      - alert: OrderwrightProjectionLagging
        expr: |
          max by (projection) (orderwright_projection_lag_seconds) > 60
          unless on (projection) orderwright_projection_stopped == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The projection {{ $labels.projection }} is {{ $value | humanizeDuration }} behind"
          runbook: docs/operations/runbook.md#orderwrightprojectionlagging
      - alert: OrderwrightSubscriptionFailing
        expr: max by (subscription) (orderwright_subscription_failing) == 1
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: "The handler of the subscription {{ $labels.subscription }} fails on an event"
          runbook: docs/operations/runbook.md#orderwrightsubscriptionfailing
      - alert: OrderwrightSubscriptionLagging
        expr: |
          max by (subscription) (orderwright_subscription_lag_seconds > orderwright_subscription_max_lag_seconds)
          unless on (subscription) orderwright_subscription_failing == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The subscription {{ $labels.subscription }} is {{ $value | humanizeDuration }} behind"
          runbook: docs/operations/runbook.md#orderwrightsubscriptionlagging
      - alert: OrderwrightOutboxDelayed
        expr: max(orderwright_outbox_lag_seconds) > 60
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "An order has waited in the outbox for {{ $value | humanizeDuration }}"
          runbook: docs/operations/runbook.md#orderwrightoutboxdelayed
      - alert: OrderwrightOutboxUnreadable
        expr: orderwright_outbox_up == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The metrics process at {{ $labels.instance }} cannot read the outbox"
          runbook: docs/operations/runbook.md#orderwrightoutboxunreadable
      - alert: OrderwrightIncomingWebhooksDelayed
        expr: max(orderwright_incoming_webhook_lag_seconds) > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "An incoming webhook has been unprocessed for {{ $value | humanizeDuration }}"
          runbook: docs/operations/runbook.md#orderwrightincomingwebhooksdelayed
      - alert: OrderwrightOutgoingWebhooksDelayed
        expr: |
          max by (endpoint_id) (orderwright_outgoing_webhook_lag_seconds) > 600
          unless on (endpoint_id) orderwright_outgoing_webhook_enabled == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Webhook endpoint {{ $labels.endpoint_id }} is {{ $value | humanizeDuration }} behind"
          runbook: docs/operations/runbook.md#orderwrightoutgoingwebhooksdelayed
      - alert: OrderwrightWebhookEndpointDisabled
        expr: max by (endpoint_id) (orderwright_outgoing_webhook_enabled) == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Webhook endpoint {{ $labels.endpoint_id }} is disabled"
          runbook: docs/operations/runbook.md#orderwrightwebhookendpointdisabled
      - alert: OrderwrightShopNotSynchronized
        expr: |
          (max by (shop) (orderwright_shop_lag_seconds) > 600 or max by (shop) (orderwright_shop_failing) == 1)
          unless on (shop) label_replace(
            orderwright_breaker_state{state=~"open|half_open"} == 1, "shop", "$1", "service", "shop:(.+)"
          )
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "The synchronization with the shop {{ $labels.shop }} is failing or over ten minutes behind"
          runbook: docs/operations/runbook.md#orderwrightshopnotsynchronized
