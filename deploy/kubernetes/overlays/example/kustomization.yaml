# Example overlay. It needs your own etcd, unless you apply it through ../without-etcd. See docs/operations/kubernetes.md.
# First create the Secrets, each from a directory with one file per key:
#
#   kubectl create namespace orderwright
#   for role in setup worker relay projector intake keeper; do
#     kubectl -n orderwright create secret generic orderwright-$role --from-file=$role
#   done
#   kubectl -n orderwright create secret generic orderwright-scaler --from-file=scaler_url
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: orderwright
resources:
  - ../../base
images:
  - name: orderwright
    newName: registry.example/orderwright
    newTag: 0.12.0
patches:
  - path: config.yaml
  - path: worker.yaml
