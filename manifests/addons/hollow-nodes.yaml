# What the process of `kubette up --hollow-nodes` may do. It speaks for many nodes, so the Node authorizer cannot decide for it. It reads no Secret.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: ${user}
rules:
- {apiGroups: [""], resources: [nodes], verbs: [create, get, list, watch, patch]}
- {apiGroups: [""], resources: [pods], verbs: [list, watch, delete]}
- {apiGroups: [""], resources: [nodes/status, pods/status], verbs: [patch]}
- {apiGroups: [""], resources: [events], verbs: [create, patch]}
- {apiGroups: [resource.k8s.io], resources: [resourceslices], verbs: [create, list, watch, delete]}
- {apiGroups: [authentication.k8s.io], resources: [tokenreviews], verbs: [create]}
- {apiGroups: [authorization.k8s.io], resources: [subjectaccessreviews], verbs: [create]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: ${user}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "${user}"}
subjects:
- {apiGroup: rbac.authorization.k8s.io, kind: User, name: "${user}"}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: ${user}
  namespace: kube-node-lease
rules:
- {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [create, get, update]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: ${user}
  namespace: kube-node-lease
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: "${user}"}
subjects:
- {apiGroup: rbac.authorization.k8s.io, kind: User, name: "${user}"}
