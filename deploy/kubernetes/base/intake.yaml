# Intake: accepts orders from the broker and, optionally, from the application's outbox.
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
            # For transactional submit, add outbox_url to the Secret and uncomment the next line.
            # - {name: ORDERWRIGHT_OUTBOX_URL_FILE, value: /run/secrets/orderwright/outbox_url}
      volumes:
        - name: secrets
          secret: {secretName: orderwright-intake, defaultMode: 0440}
