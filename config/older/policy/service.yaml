# The webhook's Service. Firewalls must allow the API servers to reach the target port on the nodes.
apiVersion: v1
kind: Service
metadata:
  name: distlock-gate
  namespace: distlock-system
spec:
  selector:
    app.kubernetes.io/name: distlock
    app.kubernetes.io/component: controller-manager
  ports:
  - name: https
    port: 443
    targetPort: 9443 # must match --webhook-bind-address
