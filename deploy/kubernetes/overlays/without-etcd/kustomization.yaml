# The example overlay for a new installation, in which PostgreSQL holds the leases and live settings.
# Do not apply it to an installation that uses etcd, which holds its live settings. See docs/operations/kubernetes.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - ../example
patches:
  - path: config.yaml
