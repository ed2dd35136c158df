# The way from the API server to the resource metrics, which the cluster's gateway serves.
# The names are not metrics-server's, so that applying its manifest takes the APIService over and meets nothing else.
apiVersion: v1
kind: Service
metadata:
  name: metrics-api
  namespace: kube-system
spec:
  ports:
  - {name: https, port: 443, targetPort: $port}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata:
  name: metrics-api
  namespace: kube-system
  labels:
    kubernetes.io/service-name: metrics-api
addressType: $family
ports:
- {name: https, port: $port}
endpoints:
- addresses: ["$address"]
  conditions: {ready: true}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: system:metrics-api-reader
  labels:
    rbac.authorization.k8s.io/aggregate-to-view: "true"
rules:
- apiGroups: [metrics.k8s.io]
  resources: [pods, nodes]
  verbs: [get, list, watch]
---
apiVersion: apiregistration.k8s.io/v1
kind: APIService
metadata:
  name: v1beta1.metrics.k8s.io
spec:
  group: metrics.k8s.io
  version: v1beta1
  groupPriorityMinimum: 100
  versionPriority: 100
  insecureSkipTLSVerify: true
  service: {namespace: kube-system, name: metrics-api}
