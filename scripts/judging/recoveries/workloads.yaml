# What runs on the cluster during every failure. All but the bare pod leave a lost node after 20 seconds.
apiVersion: v1
kind: List
items:
- apiVersion: v1
  kind: Service
  metadata: {name: web}
  spec: {clusterIP: 10.96.0.80, selector: {app: web}, ports: [{port: 80}]}
- apiVersion: apps/v1
  kind: Deployment
  metadata: {name: web}
  spec:
    selector: {matchLabels: {app: web}}
    template:
      metadata: {labels: {app: web}}
      spec:
        <<: &movable
          terminationGracePeriodSeconds: 5
          affinity: &at-home
            nodeAffinity:
              preferredDuringSchedulingIgnoredDuringExecution:
              - {weight: 100, preference: {matchExpressions: [{key: home, operator: Exists}]}}
          tolerations:
          - {key: node.kubernetes.io/not-ready, effect: NoExecute, tolerationSeconds: 20}
          - {key: node.kubernetes.io/unreachable, effect: NoExecute, tolerationSeconds: 20}
        initContainers:
        - {name: prepare, image: &image example.test/busybox:1, command: ["true"]}
        containers:
        - name: main
          image: *image
          command: [sh, -c, 'mkdir /tmp/web; touch /tmp/web/index.html; trap exit TERM; httpd -f -h /tmp/web & wait $!']
          readinessProbe: {httpGet: {port: 80}, periodSeconds: 3}
- apiVersion: apps/v1
  kind: Deployment
  metadata: {name: spare}
  spec:
    replicas: 0
    selector: {matchLabels: {app: spare}}
    template:
      metadata: {labels: {app: spare}}
      spec:
        <<: *movable
        containers: &idle
        - {name: main, image: *image, command: [sh, -c, 'trap "exit 143" TERM; sleep 86400 & wait']}
- apiVersion: apps/v1
  kind: StatefulSet
  metadata: {name: db}
  spec:
    selector: {matchLabels: {app: db}}
    template:
      metadata: {labels: {app: db}}
      spec: {<<: *movable, containers: *idle}
- apiVersion: batch/v1
  kind: Job
  metadata: {name: batch}
  spec:
    template:
      metadata: {labels: {app: batch}}
      spec: {<<: *movable, containers: *idle, restartPolicy: Never}
- apiVersion: v1
  kind: Pod
  metadata: {name: bare, labels: {app: bare}}
  spec: {affinity: *at-home, containers: *idle}
# This pod is ready while the Service responds to it.
- apiVersion: v1
  kind: Pod
  metadata: {name: client, labels: {app: client}}
  spec:
    nodeSelector: {client: "yes"}
    containers:
    - name: main
      image: *image
      command:
      - sh
      - -c
      - |
        trap exit TERM
        httpd -h /tmp
        while sleep 2; do
          if timeout 2 wget -qO /dev/null 10.96.0.80; then touch /tmp/index.html; else rm -f /tmp/index.html; fi
        done
      readinessProbe: {httpGet: {port: 80}, periodSeconds: 2, failureThreshold: 1}
