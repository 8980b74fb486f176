# Relays: two replicas for availability, sending wake-ups for due jobs.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: orderwright-relay
  labels: {app.kubernetes.io/component: relay}
spec:
  replicas: 2
  selector:
    matchLabels: {app.kubernetes.io/component: relay}
  template:
    metadata:
      labels: {app.kubernetes.io/component: relay}
    spec:
      containers:
        - name: role
          args: [relay]
      volumes:
        - name: secrets
          secret: {secretName: orderwright-relay, defaultMode: 0440}
