# Projectors: two replicas for availability, sharing the read model partitions.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: orderwright-projector
  labels: {app.kubernetes.io/component: projector}
spec:
  replicas: 2
  selector:
    matchLabels: {app.kubernetes.io/component: projector}
  template:
    metadata:
      labels: {app.kubernetes.io/component: projector}
    spec:
      containers:
        - name: role
          args: [projector]
      volumes:
        - name: secrets
          secret: {secretName: orderwright-projector, defaultMode: 0440}
