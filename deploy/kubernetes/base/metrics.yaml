# Pipeline metrics endpoint. The component ../components/monitoring starts it. It needs only a reader login.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: orderwright-metrics
  labels: {app.kubernetes.io/component: metrics}
spec:
  replicas: 0
  selector:
    matchLabels: {app.kubernetes.io/component: metrics}
  template:
    metadata:
      labels: {app.kubernetes.io/component: metrics}
    spec:
      containers:
        - name: role
          args: [web, --serve, metrics, --host, 0.0.0.0, --port, "9460"]
          # To monitor the outbox, add outbox_url to the Secret and uncomment the next line.
          # env: [{name: ORDERWRIGHT_OUTBOX_URL_FILE, value: /run/secrets/orderwright/outbox_url}]
      volumes:
        - name: secrets
          secret: {secretName: orderwright-metrics, defaultMode: 0440}
