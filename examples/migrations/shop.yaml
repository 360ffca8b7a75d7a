# Each pod migrates under a lock before it starts. Put in your own image and command.
# See docs/services/migrations.md.
apiVersion: distlock.dev/v1alpha1
kind: DistLock
metadata:
  name: migrations
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: shop
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: shop-holds-locks
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: distlock-holder-role
subjects:
- kind: ServiceAccount
  name: shop
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: shop
spec:
  replicas: 3
  selector:
    matchLabels:
      app: shop
  template:
    metadata:
      labels:
        app: shop
    spec:
      serviceAccountName: shop
      automountServiceAccountToken: false   # only the migration gets a token
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532   # omit on OpenShift
        seccompProfile:
          type: RuntimeDefault
      initContainers:
      - name: copy-plugin
        image: DISTLOCK_IMAGE
        command: [kubectl-distlock, copy, /distlock]
        resources:
          requests:
            cpu: 10m
            memory: 48Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop: [ALL]
        volumeMounts:
        - name: distlock
          mountPath: /distlock
      - name: migrate
        image: example.com/shop:1
        # With this lease, a migration survives an API server outage of a minute.
        command: [/distlock/kubectl-distlock, run, migrations, --lease=4m, --, /shop, migrate]
        resources:
          requests:   # for the plugin; add what your migration needs
            cpu: 10m
            memory: 48Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop: [ALL]
        volumeMounts:
        - name: distlock
          mountPath: /distlock
          readOnly: true
        - name: api-access
          mountPath: /var/run/secrets/kubernetes.io/serviceaccount
          readOnly: true
      containers:
      - name: main
        image: example.com/shop:1
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop: [ALL]
      volumes:
      - name: distlock
        emptyDir: {}
      - name: api-access
        projected:
          sources:
          - serviceAccountToken:
              path: token
          - configMap:
              name: kube-root-ca.crt
              items:
              - key: ca.crt
                path: ca.crt
          - downwardAPI:
              items:
              - path: namespace
                fieldRef:
                  fieldPath: metadata.namespace
