# All Orderwright roles, without PostgreSQL, RabbitMQ or etcd.
# Set the image, addresses and sizes in an overlay; see ../overlays/example.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
labels:
  - pairs:
      app.kubernetes.io/name: orderwright
      app.kubernetes.io/part-of: orderwright
    includeSelectors: true
    includeTemplates: true
resources:
  - account.yaml
  - config.yaml
  - setup.yaml
  - cli.yaml
  - api.yaml
  - dashboard.yaml
  - webhooks.yaml
  - customer.yaml
  - alerts.yaml
  - worker.yaml
  - relay.yaml
  - projector.yaml
  - intake.yaml
  - keeper.yaml
  - webhook-sender.yaml
  - shop-sync.yaml
  - metrics.yaml
  - disruption.yaml
  - network.yaml
  - scaling.yaml
patches:
  - path: role.yaml # shared by all roles
    target:
      kind: Deployment
