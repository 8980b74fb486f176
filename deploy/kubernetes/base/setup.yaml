# Apply migrations and grants. Create the database roles first; see docs/operations/kubernetes.md.
# Jobs are immutable, so delete them before applying a new version. Rerunning them is safe.
apiVersion: batch/v1
kind: Job
metadata:
  name: orderwright-migrate
  labels: {app.kubernetes.io/component: migrate}
spec:
  backoffLimit: 10
  activeDeadlineSeconds: 3600
  ttlSecondsAfterFinished: 86400
  template:
    metadata:
      labels: {app.kubernetes.io/component: migrate}
    spec:
      serviceAccountName: orderwright
      automountServiceAccountToken: false
      restartPolicy: OnFailure
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        seccompProfile: {type: RuntimeDefault}
      initContainers:
        - name: migrate
          image: orderwright
          args: [migrate, up]
          envFrom: &settings
            - configMapRef: {name: orderwright}
          securityContext: &unprivileged
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          resources: &resources
            requests: {cpu: 100m, memory: 96Mi}
            limits: {memory: 256Mi}
          volumeMounts: &mounts
            - {name: data, mountPath: /var/lib/orderwright}
            - {name: secrets, mountPath: /run/secrets/orderwright, readOnly: true}
      containers:
        - name: grants
          image: orderwright
          args: [migrate, grants, --writer, ow_writer, --projector, ow_projector]
          envFrom: *settings
          securityContext: *unprivileged
          resources: *resources
          volumeMounts: *mounts
      volumes:
        - name: data
          emptyDir: {sizeLimit: 64Mi}
        - name: secrets
          secret: {secretName: orderwright-setup, defaultMode: 0440}
---
# Declare the queues. Required when the other RabbitMQ users lack the configure permission.
apiVersion: batch/v1
kind: Job
metadata:
  name: orderwright-broker
  labels: {app.kubernetes.io/component: broker}
spec:
  backoffLimit: 10
  activeDeadlineSeconds: 3600
  ttlSecondsAfterFinished: 86400
  template:
    metadata:
      labels: {app.kubernetes.io/component: broker}
    spec:
      serviceAccountName: orderwright
      automountServiceAccountToken: false
      restartPolicy: OnFailure
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: broker
          image: orderwright
          args: [broker, setup, --wait, "120"]
          envFrom:
            - configMapRef: {name: orderwright}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          resources:
            requests: {cpu: 100m, memory: 96Mi}
            limits: {memory: 256Mi}
          volumeMounts:
            - {name: data, mountPath: /var/lib/orderwright}
            - {name: secrets, mountPath: /run/secrets/orderwright, readOnly: true}
      volumes:
        - name: data
          emptyDir: {sizeLimit: 64Mi}
        - name: secrets
          secret: {secretName: orderwright-setup, defaultMode: 0440}
