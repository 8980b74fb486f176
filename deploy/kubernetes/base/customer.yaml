# The optional customer's page. To enable it, create the secret orderwright-customer and set `replicas` in your overlay.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: orderwright-customer
  labels: {app.kubernetes.io/component: customer}
spec:
  replicas: 0
  selector:
    matchLabels: {app.kubernetes.io/component: customer}
  template:
    metadata:
      labels: {app.kubernetes.io/component: customer}
    spec:
      containers:
        - name: role
          args: [web, --serve, customer, --host, 0.0.0.0, --port, "8083"]
          ports:
            - {name: customer, containerPort: 8083}
          env:
            - {name: ORDERWRIGHT_MASTER_KEY_FILE, value: /run/secrets/orderwright/master_key}
            - {name: ORDERWRIGHT_CONFIG, value: /run/secrets/orderwright/orderwright.toml} # the customer_* settings
          lifecycle:
            preStop: # keeps serving until the Service has stopped routing to this pod
              exec: {command: [sleep, "5"]}
      volumes:
        - name: secrets
          secret: {secretName: orderwright-customer, defaultMode: 0440}
---
apiVersion: v1
kind: Service
metadata:
  name: orderwright-customer
spec:
  selector: {app.kubernetes.io/component: customer}
  ports:
    - {name: customer, port: 8083, targetPort: customer}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: orderwright-customer
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/component: customer}
---
# Allows requests from the namespaces that have the label orderwright-customer-client=true.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: orderwright-customer
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/component: customer}
  policyTypes: [Ingress]
  ingress:
    - from:
        - namespaceSelector:
            matchLabels: {orderwright-customer-client: "true"}
      ports:
        - {protocol: TCP, port: 8083}
