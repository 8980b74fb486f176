# Worker autoscaling with KEDA. Without KEDA, omit this file and set the worker's `replicas`.
# orderwright_load(step) counts due and running jobs; the scaler's role needs only EXECUTE on it.
# The target is the number of three-second calls that a worker's 16 threads finish in 15 seconds.
# To choose your own target and maximum, see docs/operations/scaling.md.
# The minimum is two workers; with none, due retries would wait for KEDA's next poll.
apiVersion: keda.sh/v1alpha1
kind: TriggerAuthentication
metadata:
  name: orderwright-scaler
spec:
  secretTargetRef:
    - parameter: connection
      name: orderwright-scaler
      key: scaler_url
---
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata:
  name: orderwright-worker
spec:
  scaleTargetRef:
    name: orderwright-worker
  minReplicaCount: 2
  maxReplicaCount: 20
  fallback:
    failureThreshold: 4
    replicas: 4
  triggers:
    - type: postgresql
      authenticationRef:
        name: orderwright-scaler
      metadata:
        query: SELECT orderwright_load()
        targetQueryValue: "80"
        activationTargetQueryValue: "0"
