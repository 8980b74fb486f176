# The optional HTTP API. To enable it, create the secret orderwright-api and set `replicas` in your overlay.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: orderwright-api
  labels: {app.kubernetes.io/component: api}
spec:
  replicas: 0
  selector:
    matchLabels: {app.kubernetes.io/component: api}
  template:
    metadata:
      labels: {app.kubernetes.io/component: api}
    spec:
      containers:
        - name: role
          args: [web, --serve, api, --host, 0.0.0.0, --port, "8081"]
          ports:
            - {name: api, containerPort: 8081}
          env:
            - {name: ORDERWRIGHT_MASTER_KEY_FILE, value: /run/secrets/orderwright/master_key}
          lifecycle:
            preStop: # keeps serving until the Service has stopped routing to this pod
              exec: {command: [sleep, "5"]}
      volumes:
        - name: secrets
          secret: {secretName: orderwright-api, defaultMode: 0440}
---
apiVersion: v1
kind: Service
metadata:
  name: orderwright-api
spec:
  selector: {app.kubernetes.io/component: api}
  ports:
    - {name: api, port: 8081, targetPort: api}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: orderwright-api
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/component: api}
---
# Allows requests from the namespaces that have the label orderwright-api-client=true.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: orderwright-api
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/component: api}
  policyTypes: [Ingress]
  ingress:
    - from:
        - namespaceSelector:
            matchLabels: {orderwright-api-client: "true"}
      ports:
        - {protocol: TCP, port: 8081}
