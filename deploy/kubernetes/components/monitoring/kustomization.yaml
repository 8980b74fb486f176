# Prometheus metrics for all roles. Requires the Prometheus Operator and the Secret orderwright-metrics.
# Add it to your overlay with `components: [../../components/monitoring]`. See docs/operations/monitoring.md.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - network.yaml
  - pod-monitor.yaml
replicas:
  - {name: orderwright-metrics, count: 1}
patches:
  - target: {kind: ConfigMap, name: orderwright}
    patch: |
      - {op: add, path: /data/ORDERWRIGHT_METRICS_ADDRESS, value: "0.0.0.0:9461"}
  - target: {kind: Deployment, labelSelector: app.kubernetes.io/part-of=orderwright}
    patch: |
      apiVersion: apps/v1
      kind: Deployment
      metadata: {name: any}
      spec: {template: {spec: {containers: [{name: role, ports: [{name: metrics, containerPort: 9461}]}]}}}
  - target: {kind: Deployment, name: orderwright-metrics}
    patch: |
      - {op: add, path: /spec/template/spec/containers/0/ports/-, value: {name: pipeline, containerPort: 9460}}
