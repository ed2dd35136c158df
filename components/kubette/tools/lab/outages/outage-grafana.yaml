title: The shop has lost all its replicas at once
difficulty: hard
exam: false
styles: [kubeadm]
needs: [node01, node02]
creates:
- namespace/lab
- priorityclass/lab-high
- priorityclass/lab-medium
- priorityclass/lab-low
- /opt/lab/load-catalog
requires:
- run: classes=$(kubectl get priorityclasses -o 'jsonpath={.items[*].globalDefault}') && [[ $classes != *true* ]]
  missing: it needs a cluster without a default PriorityClass
task: |
  You are on call, and the shop in the namespace lab has stopped responding. Nobody has changed the shop today. See what
  its customers get:

      kubectl -n lab logs customers --tail=5

  The shop keeps its catalog in memory, and a new replica copies it from a running one. If all replicas are lost, run
  /opt/lab/load-catalog on the control plane.

  Bring all four replicas back, find out why they were lost together, and make sure that it cannot happen again. There
  is no money for larger nodes. Keep what other teams have created, but their pods may wait.

  The check repeats what started the outage, which takes about 15 seconds.
hints:
- "`kubectl -n lab get events` shows what ended the old pods. Who did that, and for whom?"
- >
  Only one pod of another team has arrived, but four were preempted. Look at `kubectl get priorityclasses`. Which
  priority did the old pods have, and which one did their replacements get?
- Name the class lab-high in the shop's pod template, and load the catalog into one of the new pods.
setup: |
  fresh_namespace

  # An extended resource makes the nodes equally full on every computer, and keeps the learner's pods out of it.
  for node in node01 node02; do
    kubectl patch node $node --subresource=status \
      -p '{"status": {"capacity": {"lab.example/slots": "2"}, "allocatable": {"lab.example/slots": "2"}}}'
  done

  kubectl -n lab create configmap shop --from-file=shop.py=/dev/stdin <<'EOF'
  import http.server, os, signal, socket, threading, time, urllib.request

  host = os.environ["SHOP_SERVICE_HOST"]
  peers = f"http://[{host}]:8080/" if ":" in host else f"http://{host}:8080/"
  catalog = b""
  is_stopping = False

  class Shop(http.server.BaseHTTPRequestHandler):
      def do_GET(self):
          self.send_response(200 if catalog and not is_stopping else 503)
          self.end_headers()
          self.wfile.write(catalog)

      def do_PUT(self):
          global catalog
          catalog = self.rfile.read(int(self.headers["Content-Length"]))
          self.do_GET()

      def log_message(self, *_):
          pass

  class Server(http.server.ThreadingHTTPServer):
      address_family = socket.AF_INET6 if ":" in host else socket.AF_INET

  def stop(*_):
      global is_stopping
      is_stopping = True

  signal.signal(signal.SIGTERM, stop)
  threading.Thread(target=Server(("", 8080), Shop).serve_forever, daemon=True).start()
  print("Waiting for a replica from which to copy the catalog")
  while not catalog:
      try:
          catalog = urllib.request.urlopen(peers, timeout=1).read()
      except OSError:
          time.sleep(1)
  print("Serving the catalog")
  threading.Event().wait()
  EOF

  mkdir -p /opt/lab
  cat >/opt/lab/load-catalog <<'EOF'
  #!/bin/bash
  # Loads the backup of the catalog into the shop's running pods.
  for address in $(kubectl -n lab get pods -l app=shop -o 'jsonpath={.items[*].status.podIP}'); do
    [[ $address = *:* ]] && address="[$address]"
    curl -fs -g -m 1 -o /dev/null -X PUT -d 'tea, coffee, cocoa' "http://$address:8080/" && loaded=yes
  done
  if [ -z "$loaded" ]; then
    echo "cannot load the catalog: no pod of the shop is running" >&2
    exit 1
  fi
  echo "The catalog is loaded."
  EOF
  chmod +x /opt/lab/load-catalog

  # The Service comes first, because the pods read its address from their environment.
  kubectl -n lab create service clusterip shop --tcp=8080
  kubectl -n lab create -f - <<'EOF'
  apiVersion: apps/v1
  kind: Deployment
  metadata: {name: shop}
  spec:
    replicas: 4
    selector: {matchLabels: {app: shop}}
    template:
      metadata: {labels: {app: shop}}
      spec:
        terminationGracePeriodSeconds: 3
        containers:
        - name: shop
          image: python:3.13-alpine
          command: [python3, -u, /app/shop.py]
          resources: {limits: {lab.example/slots: 1}}
          readinessProbe: {httpGet: {port: 8080}, periodSeconds: 1}
          volumeMounts: [{name: app, mountPath: /app}]
        volumes: [{name: app, configMap: {name: shop}}]
  EOF
  url=$(service_url shop)
  within 120 /opt/lab/load-catalog
  within 60 has_ready shop 4
  within 20 responds "$url"
  customers "$url"

  # The platform team introduces priorities. Nothing happens yet.
  kubectl create priorityclass lab-high --value=3000 --description='For services that customers depend on.'
  kubectl create priorityclass lab-medium --value=2000 --description='For all other pods.' --global-default
  kubectl create priorityclass lab-low --value=1000 --description='For batch jobs.'
  throughout 2 responds "$url"

  # Another team runs one short job, and names no priority.
  kubectl -n lab create -f - <<'EOF'
  apiVersion: batch/v1
  kind: Job
  metadata: {name: search-index, labels: {team: search}}
  spec:
    template:
      spec:
        restartPolicy: Never
        containers:
        - name: index
          image: busybox:1.37
          command: [sleep, "1"]
          resources: {limits: {lab.example/slots: 1}}
  EOF

  has_no_old_pod() {
    test "$(kubectl -n lab get pods -l app=shop -o 'jsonpath={.items[*].spec.priority}')" = '2000 2000 2000 2000'
  }
  if ! within 40 has_no_old_pod || ! throughout 3 fails responds "$url"; then
    echo "the scheduler has not preempted all of the shop's pods" >&2
    exit 1
  fi
check:
- run: within 5 has_ready shop 4 && responds "$(service_url shop)"
  missing: the shop does not respond with four ready replicas
- run: test "$(field priorityclass/lab-medium .globalDefault)" = true
  missing: the other teams need their default class lab-medium
- run: |
    slots='lab\.example/slots'
    test "$(kubectl get nodes -o "jsonpath={.items[*].status.allocatable.$slots}")" = '2 2' &&
      test "$(field deployment/shop ".spec.template.spec.containers[0].resources.limits.$slots")" = 1
  missing: node01 and node02 have only two slots each, and every pod of the shop needs one
- run: |
    url=$(service_url shop) && has_ready shop 4 && responds "$url" || exit 1
    value=$(field priorityclass/lab-medium .value) || exit 1

    # The value of a class cannot be changed in place.
    set_default_priority() {
      kubectl patch priorityclass lab-medium -p "{\"value\": $1}" --dry-run=client -o yaml | kubectl replace --force -f -
    }
    clean_up() {
      kubectl -n lab delete pod newcomer --now
      set_default_priority "$value"
      has_ready shop 4 || within 20 /opt/lab/load-catalog
    }
    trap clean_up EXIT

    # Again, the default rises above every pod that has relied on it, and a pod without a class arrives.
    given=$(field pods '.items[?(@.spec.priorityClassName=="lab-medium")].spec.priority')
    highest=$(printf '%s\n' $value $given | sort -n | tail -n 1)
    set_default_priority $((highest + 1)) || exit 1
    sleep 1  # The API server reads the classes from a cache.
    kubectl -n lab create -f - <<'EOF' || exit 1
    apiVersion: v1
    kind: Pod
    metadata: {name: newcomer}
    spec:
      containers:
      - name: newcomer
        image: registry.k8s.io/pause:3.10
        resources: {limits: {lab.example/slots: 1}}
    EOF
    throughout 8 responds "$url" && has_ready shop 4
  missing: the shop does not survive a higher default priority and one new pod
solve: |
  kubectl -n lab patch deployment shop -p '{"spec": {"template": {"spec": {"priorityClassName": "lab-high"}}}}'
  # The rollout goes on once a new pod has the catalog.
  until kubectl -n lab rollout status deployment/shop --timeout=3s; do
    /opt/lab/load-catalog || true
  done
explanation:
  approach: >
    The events say that each old pod was preempted, and name the UID of the pod that took its place. Only the first of
    those belongs to the Job search-index. The others are the shop's own new pods. They have the class lab-medium, although their
    template names none, and `kubectl get priorityclasses` shows that this is a new default.
  reason: >
    A pod gets its priority when it is created. So the new default class left the running pods at 0, and gave 2000 to
    every later pod. The nodes were full, and the scheduler preempted one replica for the Job's pod. The ReplicaSet
    replaced that replica with a pod of priority 2000, which preempted the next one, and so on. Nothing waits for a
    ready pod between those steps, so no replica was left to hand the catalog on. With lab-high, the shop outranks every
    pod that gets the default. Such a pod now waits until there is room.


    Grafana Labs' hosted Prometheus service was down for about 30 minutes on 19 July 2019. They had introduced
    priorities so that their large Ingester pods could preempt smaller ones during an upgrade. Their postmortem
    concludes that the medium priority should not have become the default before the high one had been assigned.


    Here, a shop of four replicas stands in for the Ingesters, and the extended resource lab.example/slots for CPU and
    memory. The Job search-index, which sets the cascade off, is invented. So is the catalog, which is lost with the
    last replica and makes the outage last.
  mistake: >
    Once the catalog is loaded, the shop looks safe, because all its pods now have the default priority. The next change
    of that default starts the cascade again. A PodDisruptionBudget does not help either, because the scheduler breaks
    a budget if it finds no other victim.
  manual: https://grafana.com/blog/2019/07/24/how-a-production-outage-was-caused-using-kubernetes-pod-priorities/
