# Prometheus configuration for one server. See docs/operations/monitoring.md.
global:
  scrape_interval: 15s
  evaluation_interval: 15s
rule_files:
  - alerts.yml
scrape_configs:
  # orderwright web --serve metrics --port 9460
  - job_name: orderwright-pipeline
    static_configs:
      - targets: ["127.0.0.1:9460"]
  # metrics_address = "127.0.0.1:9461-9480". Unused ports appear as down, which the alert rules ignore.
  - job_name: orderwright-processes
    static_configs:
      - targets: ["127.0.0.1:9461", "127.0.0.1:9462", "127.0.0.1:9463", "127.0.0.1:9464", "127.0.0.1:9465",
                  "127.0.0.1:9466", "127.0.0.1:9467", "127.0.0.1:9468", "127.0.0.1:9469", "127.0.0.1:9470",
                  "127.0.0.1:9471", "127.0.0.1:9472", "127.0.0.1:9473", "127.0.0.1:9474", "127.0.0.1:9475",
                  "127.0.0.1:9476", "127.0.0.1:9477", "127.0.0.1:9478", "127.0.0.1:9479", "127.0.0.1:9480"]
