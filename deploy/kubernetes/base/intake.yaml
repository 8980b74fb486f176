# Intake: accepts orders from the broker.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: orderwright-intake
  labels: {app.kubernetes.io/component: intake}
spec:
  replicas: 2
  selector:
    matchLabels: {app.kubernetes.io/component: intake}
  template:
    metadata:
      labels: {app.kubernetes.io/component: intake}
    spec:
      containers:
        - name: role
          args: [intake]
          env:
            - {name: ORDERWRIGHT_MASTER_KEY_FILE, value: /run/secrets/orderwright/master_key}
      volumes:
        - name: secrets
          secret: {secretName: orderwright-intake, defaultMode: 0440}
