apiVersion: apps/v1
kind: Deployment
metadata:
  name: distlock-controller-manager
  namespace: distlock-system
  labels:
    app.kubernetes.io/name: distlock
    app.kubernetes.io/component: controller-manager
spec:
  # The second watches too, so that its own observation of each lease has begun when it takes over.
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
      terminationGracePeriodSeconds: 10
      securityContext:
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
      - topologyKey: kubernetes.io/hostname
        maxSkew: 1
        whenUnsatisfiable: ScheduleAnyway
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
        # Alive is a process that answers: one that lost the API server does, and a restart would not help it. On a
        # node that is busy both replicas answer late, and must not be killed at a time.
        livenessProbe:
          httpGet:
            path: /healthz
            port: health
          periodSeconds: 20
          timeoutSeconds: 20
        # Ready is one that has seen the whole cluster and finds the policies in effect.
        readinessProbe:
          httpGet:
            path: /readyz
            port: health
          periodSeconds: 5
          timeoutSeconds: 5
        # It uses a hundredth of a CPU, but asks for its share of a busy node, and has no limit: a controller without
        # CPU is late at its deadlines. docs/reference/performance.md says how much memory large clusters need.
        resources:
          requests:
            cpu: 100m
            memory: 96Mi
          limits:
            memory: 512Mi
        env:
        - name: GOMEMLIMIT # it collects garbage before it would be killed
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
      - name: hubs # kubeconfigs of the clusters in which locks live that several clusters share
        secret:
          secretName: distlock-hubs
          optional: true
