# Deny ingress, because orders arrive through the broker or database. Allow egress to DNS and the ports below.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: orderwright
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/part-of: orderwright}
  policyTypes: [Ingress, Egress]
  ingress: []
  egress:
    - ports:
        - {protocol: UDP, port: 53}
        - {protocol: TCP, port: 53}
    - ports:
        - {protocol: TCP, port: 5432} # PostgreSQL
        - {protocol: TCP, port: 6432} # pgbouncer
        - {protocol: TCP, port: 5671} # RabbitMQ over TLS
        - {protocol: TCP, port: 5672} # RabbitMQ without TLS
        - {protocol: TCP, port: 2379} # etcd
        - {protocol: TCP, port: 443} # gateways, shops and outgoing webhooks
