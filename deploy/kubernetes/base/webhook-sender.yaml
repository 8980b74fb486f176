# Sends outgoing webhooks. It needs the same database login and master key as the dead-letter consumer.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: orderwright-webhook-sender
  labels: {app.kubernetes.io/component: webhook-sender}
spec:
  replicas: 1
  selector:
    matchLabels: {app.kubernetes.io/component: webhook-sender}
  template:
    metadata:
      labels: {app.kubernetes.io/component: webhook-sender}
    spec:
      containers:
        - name: role
          args: [webhook-sender]
          env:
            - {name: ORDERWRIGHT_MASTER_KEY_FILE, value: /run/secrets/orderwright/master_key}
      volumes:
        - name: secrets
          secret: {secretName: orderwright-keeper, defaultMode: 0440}
