apiVersion: apps/v1
kind: Deployment
metadata:
  name: distlock-controller-manager
  namespace: distlock-system
  labels:
    app.kubernetes.io/name: distlock
    app.kubernetes.io/component: controller-manager
  annotations:
    downscaler/exclude: "true" # no Job gets its lock while the controller is scaled to zero
spec:
  # Both replicas track every lease, so failover does not delay expiry.
  replicas: 2
  selector:
    matchLabels:
      app.kubernetes.io/name: distlock
      app.kubernetes.io/component: controller-manager
  template:
    metadata:
      labels:
        app.kubernetes.io/name: distlock
        app.kubernetes.io/component: controller-manager
      annotations:
        kubectl.kubernetes.io/default-container: manager
    spec:
      serviceAccountName: distlock-controller-manager
      priorityClassName: distlock-controller
      nodeSelector:
        kubernetes.io/os: linux
      terminationGracePeriodSeconds: 10
      securityContext:
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
      - topologyKey: kubernetes.io/hostname
        maxSkew: 1
        whenUnsatisfiable: ScheduleAnyway
        matchLabelKeys: [pod-template-hash] # in a rollout, the old pods must not count
        labelSelector:
          matchLabels:
            app.kubernetes.io/name: distlock
            app.kubernetes.io/component: controller-manager
      containers:
      - name: manager
        image: ghcr.io/distlock-dev/distlock:latest
        args:
        - --leader-elect
        - --health-probe-bind-address=:8081
        - --metrics-bind-address=:8443
        ports:
        - name: metrics
          containerPort: 8443
        - name: health
          containerPort: 8081
        # Liveness ignores the API server, because a restart does not fix an outage. The generous timeout keeps a busy
        # node from restarting both replicas at once.
        livenessProbe:
          httpGet:
            path: /healthz
            port: health
          periodSeconds: 20
          timeoutSeconds: 20
        # A replica is ready when its caches have synced and the policies are in effect.
        readinessProbe:
          httpGet:
            path: /readyz
            port: health
          periodSeconds: 5
          timeoutSeconds: 5
        # The controller idles at about 10m. The request reserves CPU on a busy node, and a limit would make it miss
        # deadlines. See docs/reference/performance.md for memory use in large clusters.
        resources:
          requests:
            cpu: 100m
            memory: 96Mi
          limits:
            memory: 512Mi
        env:
        - name: GOMEMLIMIT # collect garbage before reaching the memory limit
          valueFrom:
            resourceFieldRef:
              resource: limits.memory
              divisor: "1"
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities:
            drop: [ALL]
        volumeMounts:
        - name: hubs
          mountPath: /etc/distlock/hubs
          readOnly: true
      volumes:
      - name: hubs # one kubeconfig per hub cluster
        secret:
          secretName: distlock-hubs
          optional: true
