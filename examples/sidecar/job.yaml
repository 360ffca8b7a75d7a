# Runs an application with the agent as its sidecar. Replace the two images. See docs/services/agent.md.
apiVersion: batch/v1
kind: Job
metadata:
  name: invoices
spec:
  template:
    spec:
      restartPolicy: Never
      serviceAccountName: invoices
      automountServiceAccountToken: false   # only the agent gets a token
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532   # omit on OpenShift
        seccompProfile:
          type: RuntimeDefault
      initContainers:
      - name: distlock
        image: DISTLOCK_IMAGE
        command: [kubectl-distlock, agent]
        restartPolicy: Always   # this makes it a sidecar
        startupProbe:
          exec:
            command: [kubectl-distlock, agent, --check]
          periodSeconds: 1
          timeoutSeconds: 5   # the check is slow under a small CPU limit
          failureThreshold: 30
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
        image: APP_IMAGE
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
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: invoices
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: invoices-holds-locks
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: distlock-holder-role
subjects:
- kind: ServiceAccount
  name: invoices
