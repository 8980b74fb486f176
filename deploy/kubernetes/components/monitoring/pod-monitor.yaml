# A ServiceMonitor would overwrite the metrics' `service` label.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: orderwright
spec:
  selector:
    matchLabels: {app.kubernetes.io/part-of: orderwright}
  podMetricsEndpoints:
    - port: metrics
    - port: pipeline
