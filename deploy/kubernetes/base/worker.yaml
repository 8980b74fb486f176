# Workers: process orders. KEDA sets the replica count (scaling.yaml).
apiVersion: apps/v1
kind: Deployment
metadata:
  name: orderwright-worker
  labels: {app.kubernetes.io/component: worker}
spec:
  selector:
    matchLabels: {app.kubernetes.io/component: worker}
  template:
    metadata:
      labels: {app.kubernetes.io/component: worker}
    spec:
      containers:
        - name: role
          args: [worker]
          env:
            - {name: ORDERWRIGHT_MASTER_KEY_FILE, value: /run/secrets/orderwright/master_key}
      volumes:
        - name: secrets
          secret: {secretName: orderwright-worker, defaultMode: 0440}
