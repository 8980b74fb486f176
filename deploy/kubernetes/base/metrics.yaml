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
      volumes:
        - name: secrets
          secret: {secretName: orderwright-metrics, defaultMode: 0440}
