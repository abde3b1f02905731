# A pod in which chaos runs as the coordinator, for brokers that are reachable only inside the Kubernetes cluster.
# Replace IMAGE by your image of chaos. See docs/kubernetes.md.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: chaos
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: chaos-workers
rules:
  - { apiGroups: [batch], resources: [jobs], verbs: [create, delete] }
  - { apiGroups: [""], resources: [secrets], verbs: [create] }
  - { apiGroups: [""], resources: [pods], verbs: [list] }
  - { apiGroups: [""], resources: [pods/portforward], verbs: [create, get] }
  - { apiGroups: [""], resources: [events], verbs: [list] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: chaos-workers
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: chaos-workers }
subjects:
  - { kind: ServiceAccount, name: chaos }
---
apiVersion: v1
kind: Pod
metadata:
  name: chaos
spec:
  serviceAccountName: chaos
  restartPolicy: Never
  terminationGracePeriodSeconds: 1
  securityContext: { runAsNonRoot: true, seccompProfile: { type: RuntimeDefault } }
  containers:
    - name: chaos
      image: &image IMAGE
      # It keeps the results for a day.
      command: [sleep, "86400"]
      env:
        - { name: CHAOS_WORKER_IMAGE, value: *image }
      resources: { requests: { cpu: 500m, memory: 1Gi } }
      securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
