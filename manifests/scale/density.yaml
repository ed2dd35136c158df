# For 1,000 hollow nodes: fill the cluster as fast as it goes, then see how long single pods take in the full one.
objects:
  web:
    apiVersion: apps/v1
    kind: Deployment
    spec:
      replicas: 1000
      selector: {matchLabels: {app: "${name}"}}
      template:
        metadata: {labels: {app: "${name}"}}
        spec: &pod
          nodeSelector: {kubette.io/hollow: "true"}
          containers:
          - {name: main, image: nginx, resources: {requests: {cpu: 100m, memory: 128Mi}}}
  single: {apiVersion: v1, kind: Pod, spec: *pod}
steps:
- {name: first, object: web, count: 1, pods: 1000, burst: true}
- {name: fill, object: web, count: 10, pods: 10000, burst: true}
- {name: singles, object: single, count: 100, perSecond: 5, pods: 10100}
