# Each kind of step once, on a few hollow nodes. The limits are wide: it shows that things work, not how fast.
objects:
  web:
    apiVersion: apps/v1
    kind: Deployment
    spec:
      replicas: 10
      selector: {matchLabels: {app: "${name}"}}
      template:
        metadata: {labels: {app: "${name}"}}
        spec: &pod
          nodeSelector: {kubette.io/hollow: "true"}
          containers:
          - {name: main, image: nginx, resources: {requests: {cpu: 100m, memory: 128Mi}}}
  single: {apiVersion: v1, kind: Pod, spec: *pod}
steps:
- {name: fill, object: web, count: 3, pods: 30, burst: true}
- {name: shrink, object: web, count: 1, pods: 10}
- {name: roll, object: web, patch: {spec: {template: {metadata: {labels: {version: "2"}}}}}, pods: 10}
- {name: singles, object: single, count: 10, perSecond: 20, pods: 20}
limits: {mutatingCalls: 1m, readCalls: 1m, podStartup: 1m, newClient: 25s}
