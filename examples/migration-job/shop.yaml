# Each pod waits until the Job in migrate.yaml has succeeded. Put in your own image and probe.
# See docs/services/migration-job.md.
apiVersion: distlock.dev/v1alpha1
kind: DistLock
metadata:
  name: migrations
spec:
  remember: 100   # the number of records to keep
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: shop
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: read-migrations
rules:
- apiGroups: [distlock.dev]
  resources: [distlocks]
  resourceNames: [migrations]
  verbs: [get, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: shop-reads-migrations
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: read-migrations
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
      automountServiceAccountToken: false   # only the init container gets a token
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532   # omit on OpenShift
        seccompProfile:
          type: RuntimeDefault
      initContainers:
      - name: wait-for-schema
        image: DISTLOCK_IMAGE
        command: [kubectl-distlock, wait, migrations, --done=schema-42]
        terminationMessagePolicy: FallbackToLogsOnError
        resources:
          requests:
            cpu: 10m
            memory: 48Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop: [ALL]
        volumeMounts:
        - name: api-access
          mountPath: /var/run/secrets/kubernetes.io/serviceaccount
          readOnly: true
      containers:
      - name: main
        image: example.com/shop:1
        readinessProbe:
          httpGet:
            path: /ready
            port: 8080
          periodSeconds: 1
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop: [ALL]
      volumes:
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
