# Dead-letter consumer: stores the broker's dead letters in PostgreSQL. They stay queued while it is down.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: orderwright-keeper
  labels: {app.kubernetes.io/component: keeper}
spec:
  replicas: 1
  selector:
    matchLabels: {app.kubernetes.io/component: keeper}
  template:
    metadata:
      labels: {app.kubernetes.io/component: keeper}
    spec:
      containers:
        - name: role
          args: [keeper]
          env:
            - {name: ORDERWRIGHT_MASTER_KEY_FILE, value: /run/secrets/orderwright/master_key}
      volumes:
        - name: secrets
          secret: {secretName: orderwright-keeper, defaultMode: 0440}
