apiVersion: v1
kind: ConfigMap
metadata:
  name: orderwright
data:
  ORDERWRIGHT_COORDINATION_URL: null
