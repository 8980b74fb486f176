# Synchronizes the connected shops, and is idle without any. It shares the Secret of the worker and the CLI pod.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: orderwright-shop-sync
  labels: {app.kubernetes.io/component: shop-sync}
spec:
  replicas: 1
  selector:
    matchLabels: {app.kubernetes.io/component: shop-sync}
  template:
    metadata:
      labels: {app.kubernetes.io/component: shop-sync}
    spec:
      containers:
        - name: role
          args: [shop-sync]
          env:
            - {name: ORDERWRIGHT_MASTER_KEY_FILE, value: /run/secrets/orderwright/master_key}
            # Add each credential of a shop to the Secret, and name its file here and in cli.yaml:
            # - {name: ORDERWRIGHT_SHOP_MAIN_KEY_FILE, value: /run/secrets/orderwright/shop_main_key}
      volumes:
        - name: secrets
          secret: {secretName: orderwright-worker, defaultMode: 0440}
