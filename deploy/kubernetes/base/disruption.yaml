# Disruption budgets: draining a node evicts one pod per role at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: orderwright-worker
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/component: worker}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: orderwright-metrics
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/component: metrics}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: orderwright-relay
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/component: relay}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: orderwright-projector
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/component: projector}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: orderwright-intake
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/component: intake}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: orderwright-keeper
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/component: keeper}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: orderwright-webhook-sender
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/component: webhook-sender}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: orderwright-shop-sync
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/component: shop-sync}
