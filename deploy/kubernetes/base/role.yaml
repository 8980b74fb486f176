# Patch for every Deployment: security context, probes and graceful shutdown. Secrets are set per role.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: any
spec:
  revisionHistoryLimit: 3
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  template:
    spec:
      serviceAccountName: orderwright
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 40 # more than ORDERWRIGHT_GRACE_S
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        seccompProfile: {type: RuntimeDefault}
      initContainers:
        - name: schema # waits for the Job `orderwright-migrate` to apply migrations and grants
          image: orderwright
          args: [migrate, wait, --timeout, "300"]
          envFrom:
            - configMapRef: {name: orderwright}
          securityContext: &unprivileged
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          resources:
            requests: {cpu: 50m, memory: 96Mi}
            limits: {memory: 256Mi}
          volumeMounts: &mounts
            - {name: runtime, mountPath: /run/orderwright}
            - {name: data, mountPath: /var/lib/orderwright}
            - {name: secrets, mountPath: /run/secrets/orderwright, readOnly: true}
      containers:
        - name: role
          image: orderwright
          envFrom:
            - configMapRef: {name: orderwright}
          startupProbe:
            exec: {command: [orderwright, health, live]}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 60
          livenessProbe:
            exec: {command: [orderwright, health, live]}
            periodSeconds: 15
            timeoutSeconds: 10
            failureThreshold: 3
          readinessProbe:
            exec: {command: [orderwright, health, ready]}
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 2
          securityContext: *unprivileged
          resources:
            requests: {cpu: 100m, memory: 128Mi}
            limits: {memory: 512Mi}
          volumeMounts: *mounts
      volumes:
        - name: runtime # the heartbeat
          emptyDir: {medium: Memory, sizeLimit: 1Mi}
        - name: data # cached live settings
          emptyDir: {sizeLimit: 64Mi}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/part-of: orderwright}
          matchLabelKeys: [app.kubernetes.io/component]
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/part-of: orderwright}
          matchLabelKeys: [app.kubernetes.io/component]
