# Allow scrapes from the namespace `monitoring`, and trace exports to a collector there.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: orderwright-monitoring
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/part-of: orderwright}
  policyTypes: [Ingress, Egress]
  ingress:
    - from:
        - namespaceSelector:
            matchLabels: {kubernetes.io/metadata.name: monitoring}
      ports:
        - {protocol: TCP, port: 9460}
        - {protocol: TCP, port: 9461}
  egress:
    - to:
        - namespaceSelector:
            matchLabels: {kubernetes.io/metadata.name: monitoring}
      ports:
        - {protocol: TCP, port: 4318} # OTLP/HTTP
