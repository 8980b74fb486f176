# Service account. The pods do not use the Kubernetes API.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: orderwright
automountServiceAccountToken: false
