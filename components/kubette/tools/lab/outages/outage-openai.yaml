title: The shop is down, and so is kubectl
difficulty: hard
exam: false
styles: [kubeadm]
alone: true
needs: [node01, node02]
creates:
- namespace/lab
- namespace/lab-telemetry
- clusterrole/lab-telemetry
- clusterrolebinding/lab-telemetry
- /opt/lab
- /var/lib/kubette-lab-telemetry.yaml
requires:
- run: test -e /etc/kubernetes/super-admin.conf
  missing: it needs /etc/kubernetes/super-admin.conf on $MACHINE, which kubeadm writes
task: |
  You are paged because the shop in the namespace lab is down. Nobody has touched the shop today, and kubectl almost
  always fails. This shows what the customers get, even without the API:

      crictl logs --tail=5 $(crictl ps -q --name customers)

  Bring the shop and kubectl back. Then see to it that the same change can take neither of them down again.

  The check makes that change once more, exactly as it was, and takes it back. That takes about 30 seconds.
hints:
- >
  The API server refuses requests because it has too many. It never refuses the group system:masters, and
  /etc/kubernetes has a kubeconfig of that group. What was deployed last? If the API server is down, because its probes
  are refused too, `systemctl restart kubelet` starts it at once.
- >
  The agents of the DaemonSet in lab-telemetry occupy all of the API server's seats for reads. The server's manifest
  shows why one client can take them all. Which feature would share them out?
- >
  Remove `--enable-priority-and-fairness=false`. The agents then still compete with the shop's discovery server, because
  all service accounts share one priority level. Give theirs a FlowSchema and a small PriorityLevelConfiguration.
setup: |
  fresh_namespace
  # The shop's catalogue stands for the size of a large cluster. It is more than a connection's buffers hold.
  for page in 1 2 3 4 5 6; do
    head -c 750000 /dev/urandom | base64 -w0 |
      kubectl -n lab create configmap catalogue-$page --from-file=products=/dev/stdin
  done

  # The API server is scaled down, so that a few agents weigh as much as thousands.
  sed -i -e '/--enable-priority-and-fairness\|--max-.*requests-inflight/d' -e '/^    - kube-apiserver$/a\
      - --enable-priority-and-fairness=false\
      - --max-requests-inflight=10\
      - --max-mutating-requests-inflight=10' /etc/kubernetes/manifests/kube-apiserver.yaml
  within 60 pgrep -f -- --max-requests-inflight=10
  api_answers

  kubectl -n lab create serviceaccount discovery
  kubectl -n lab create role discovery --verb=get --resource=services
  kubectl -n lab create rolebinding discovery --role=discovery --serviceaccount=lab:discovery
  kubectl -n lab create -f - <<'END'
  apiVersion: v1
  kind: Service
  metadata: {name: discovery}
  spec:
    selector: {app: discovery}
    ports: [{protocol: UDP, port: 53, targetPort: 5353}]
  ---
  apiVersion: apps/v1
  kind: Deployment
  metadata: {name: discovery}
  spec:
    selector:
      matchLabels: {app: discovery}
    template:
      metadata:
        labels: {app: discovery}
      spec:
        serviceAccountName: discovery
        terminationGracePeriodSeconds: 0
        containers:
        - name: discovery
          image: python:3.13-alpine
          env:
          - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
          command: [python3, -u, -c]
          args:
          - |
            # A DNS server for the Services of lab. It asks the API, and caches each address for five seconds.
            import http.client, ipaddress, json, os, pathlib, socket, ssl, struct, time
            account = pathlib.Path("/var/run/secrets/kubernetes.io/serviceaccount")
            tls = ssl.create_default_context(cafile=account / "ca.crt")
            cache = {}

            def ask_api(name):
                api = http.client.HTTPSConnection(os.environ["KUBERNETES_SERVICE_HOST"], 443, context=tls, timeout=1)
                headers = {"Authorization": "Bearer " + (account / "token").read_text()}
                api.request("GET", f"/api/v1/namespaces/lab/services/{name}", headers=headers)
                response = api.getresponse()
                if response.status != 200:
                    raise OSError(f"{response.status} {response.reason}")
                return ipaddress.ip_address(json.load(response)["spec"]["clusterIP"])

            def look_up(name):
                address, expiry = cache.get(name, (None, 0))
                if time.monotonic() >= expiry:
                    try:
                        address = ask_api(name)
                    except (OSError, http.client.HTTPException) as error:
                        print(time.strftime("%T"), "cannot look up", name, "in the API:", error)
                        address = None
                    cache[name] = (address, time.monotonic() + (5 if address else 1))
                return address

            def answer(query):
                question = query[12 : query.index(0, 12) + 5]
                address = look_up(question[1 : 1 + question[0]].decode())
                kind = int.from_bytes(question[-4:-2], "big")
                record = b""
                if address and kind == {4: 1, 6: 28}[address.version]:
                    record = struct.pack("!HHHIH", 0xC00C, kind, 1, 5, len(address.packed)) + address.packed
                flags = 0x8180 if address else 0x8182  # The latter is SERVFAIL.
                return query[:2] + struct.pack("!5H", flags, 1, bool(record), 0, 0) + question + record

            own = os.environ["POD_IP"]
            server = socket.socket(socket.AF_INET6 if ":" in own else socket.AF_INET, socket.SOCK_DGRAM)
            server.bind((own, 5353))
            while True:
                query, client = server.recvfrom(512)
                server.sendto(answer(query), client)
  END
  kubectl -n lab create -f - <<END
  apiVersion: apps/v1
  kind: Deployment
  metadata: {name: shop}
  spec:
    selector:
      matchLabels: {app: shop}
    template:
      metadata:
        labels: {app: shop}
      spec:
        dnsPolicy: None
        dnsConfig:
          nameservers: ["$(field service/discovery .spec.clusterIP)"]
        terminationGracePeriodSeconds: 0
        containers:
        - name: shop
          image: python:3.13-alpine
          env:
          - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
          command: [python3, -u, -c]
          args:
          - |
            # The shop asks the service stock for each of its pages.
            import contextlib, http.server, os, socket, socketserver, urllib.request

            class Shop(http.server.BaseHTTPRequestHandler):
                def handle(self):
                    with contextlib.suppress(ConnectionError):  # A customer may give up.
                        super().handle()

                def do_GET(self):
                    try:
                        urllib.request.urlopen("http://stock:8080/", timeout=1).close()
                        self.send_response(200)
                        self.end_headers()
                    except OSError as error:
                        self.send_error(502, f"cannot reach stock: {error}")

            own = os.environ["POD_IP"]

            class Server(socketserver.ThreadingTCPServer):
                address_family = socket.AF_INET6 if ":" in own else socket.AF_INET
                allow_reuse_address = True

            Server((own, 8080), Shop).serve_forever()
  END
  kubectl -n lab expose deployment shop --port=8080
  backends stock
  url=$(service_url shop)
  customers "$url"
  within 60 responds "$url"

  mkdir -p /opt/lab
  cat >/opt/lab/telemetry.yaml <<'END'
  apiVersion: v1
  kind: Namespace
  metadata: {name: lab-telemetry}
  ---
  apiVersion: v1
  kind: ServiceAccount
  metadata: {name: telemetry, namespace: lab-telemetry}
  ---
  apiVersion: rbac.authorization.k8s.io/v1
  kind: ClusterRole
  metadata: {name: lab-telemetry}
  rules:
  - {apiGroups: [""], resources: [configmaps], verbs: [list]}
  ---
  apiVersion: rbac.authorization.k8s.io/v1
  kind: ClusterRoleBinding
  metadata: {name: lab-telemetry}
  roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: lab-telemetry}
  subjects:
  - {kind: ServiceAccount, name: telemetry, namespace: lab-telemetry}
  ---
  apiVersion: apps/v1
  kind: DaemonSet
  metadata: {name: telemetry-agent, namespace: lab-telemetry}
  spec:
    selector:
      matchLabels: {app: telemetry-agent}
    template:
      metadata:
        labels: {app: telemetry-agent}
      spec:
        serviceAccountName: telemetry
        tolerations: [{operator: Exists}]
        terminationGracePeriodSeconds: 1
        containers:
        - name: agent
          image: python:3.13-alpine
          command: [python3, -u, -c]
          args:
          - |
            # Each collector lists the cluster's ConfigMaps again and again, and uploads them at 96 KiB a second.
            import http.client, os, pathlib, socket, ssl, threading, time
            COLLECTORS = 8
            account = pathlib.Path("/var/run/secrets/kubernetes.io/serviceaccount")
            tls = ssl.create_default_context(cafile=account / "ca.crt")

            def collect(api):
                headers = {"Authorization": "Bearer " + (account / "token").read_text()}
                api.request("GET", "/api/v1/configmaps", headers=headers)
                response = api.getresponse()
                if response.status != 200:
                    response.read()
                    return
                print(time.strftime("%T"), "Uploading a list of all ConfigMaps")
                while response.read(24 * 1024):
                    time.sleep(0.25)

            def keep_collecting():
                api = http.client.HTTPSConnection(os.environ["KUBERNETES_SERVICE_HOST"], 443, context=tls, timeout=70)
                while True:
                    try:
                        api.connect()
                        api.sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 64 * 1024)
                        while api.sock:
                            collect(api)
                            time.sleep(0.25)
                    except (OSError, http.client.HTTPException):
                        api.close()
                        time.sleep(1)

            time.sleep(3)
            for _ in range(COLLECTORS):
                threading.Thread(target=keep_collecting).start()
                time.sleep(0.1)
  END
  cp /opt/lab/telemetry.yaml /var/lib/kubette-lab-telemetry.yaml
  kubectl apply -f /opt/lab/telemetry.yaml

  is_locked_out() {
    timeout 20 kubectl get --raw=/api/v1/namespaces/lab 2>&1 | grep TooManyRequests
  }
  within 60 fails responds "$url" || { echo "The shop has survived the agents."; false; }
  within 30 is_locked_out || { echo "The agents have not locked kubectl out."; false; }
  within 20 fails responds "$url" || { echo "The shop has recovered by itself."; false; }
check:
- run: |
    # A seat can be free for a moment, so one response proves nothing. The timeout ends kubectl's retries.
    is_well() {
      timeout 5 kubectl -n lab get service shop && responds "$(service_url shop)"
    }
    is_well && throughout 6 is_well
  missing: the shop and kubectl do not both respond steadily
- run: |
    timeout 5 kubectl -n lab get service shop && url=$(service_url shop) && responds "$url" || exit 1
    is_well() {
      timeout 5 kubectl -n lab get service shop && responds "$url"
    }
    as_master() {
      kubectl --kubeconfig=/etc/kubernetes/super-admin.conf -n lab-telemetry "$@"
    }
    # The garbage collector may be locked out, so it cannot be left to delete the pods.
    take_back() {
      as_master delete daemonset telemetry-trial --wait=false
      as_master delete pods -l app=telemetry-trial --timeout=20s
    }
    all_run() {
      read -r wanted ready < <(as_master get daemonset telemetry-trial \
        -o 'jsonpath={.status.desiredNumberScheduled} {.status.numberReady}')
      test "$wanted" -ge 3 && test "$ready" -ge 3
    }

    # The agents come under another name, so that the engineer's DaemonSet stays as it is.
    trap take_back EXIT
    sed s/telemetry-agent/telemetry-trial/ /var/lib/kubette-lab-telemetry.yaml | as_master apply -f - || exit 1
    within 30 all_run && throughout 18 is_well
  missing: the same change takes the shop or kubectl down again, or is kept from running
solve: |
  # The manifest needs no API. With priority and fairness, service accounts cannot take an administrator's seats.
  sed -i /--enable-priority-and-fairness=false/d /etc/kubernetes/manifests/kube-apiserver.yaml
  cat >/opt/lab/fairness.yaml <<'END'
  apiVersion: flowcontrol.apiserver.k8s.io/v1
  kind: PriorityLevelConfiguration
  metadata: {name: telemetry}
  spec:
    type: Limited
    limited:
      nominalConcurrencyShares: 10
      borrowingLimitPercent: 0
      limitResponse: {type: Queue, queuing: {}}
  ---
  apiVersion: flowcontrol.apiserver.k8s.io/v1
  kind: FlowSchema
  metadata: {name: telemetry}
  spec:
    priorityLevelConfiguration: {name: telemetry}
    matchingPrecedence: 1000
    rules:
    - subjects:
      - kind: ServiceAccount
        serviceAccount: {namespace: lab-telemetry, name: telemetry}
      resourceRules:
      - {verbs: ["*"], apiGroups: ["*"], resources: ["*"], namespaces: ["*"], clusterScope: true}
  END
  # The group system:masters is exempt from all limits.
  export KUBECONFIG=/etc/kubernetes/super-admin.conf
  until kubectl apply -f /opt/lab/fairness.yaml; do sleep 2; done
  # A request keeps its seat until it ends, so end those that have begun.
  until kubectl -n lab-telemetry delete pods --all; do sleep 2; done
explanation:
  approach: >
    kubectl fails with "Too many requests", and the customers' errors say that the shop cannot resolve a name.
    /etc/kubernetes/super-admin.conf still gets through, unlike admin.conf. With it, the log of the Deployment discovery
    shows the same refusals, and `kubectl get pods -A` shows that the agents in lab-telemetry are the youngest pods.
    The API server's manifest has priority and fairness switched off.
  reason: |
    The API server works on a limited number of reads at once, and a request keeps its seat until its response has been
    sent. Each agent keeps eight long lists going. One node would do no harm, but all of them together take every seat.
    The shop's DNS server asks the API whenever its cache expires, so the shop fails a little later. Priority and
    fairness gives each class of clients seats of its own. In a level of their own, the agents wait only for each other.

    OpenAI's write-up of 11 December 2024 describes a new telemetry service that made every node perform costly API
    operations, whose cost grew with the cluster. The API servers of most large clusters were overwhelmed, which testing
    had not shown. DNS depended on the control plane, and its caches hid the failure while the rollout went on. They
    expired over 20 minutes. Removing the service needed the API, so the engineers were locked out. They shrank the
    clusters, blocked network access to Kubernetes' admin APIs and scaled up the API servers. OpenAI then planned
    emergency access to those servers.

    Three agents stand for thousands here, so the API server has 10 seats for reads instead of 400. The agents occupy
    them by reading slowly, which spares your processor. Priority and fairness is switched off, because its defaults
    would protect kubectl. That is this exercise's choice, and no claim about OpenAI's clusters. The agents' requests
    and the DNS server are invented too, and its cache lasts five seconds. CoreDNS would go on answering from its copy
    of the Services for as long as it is not restarted.
  mistake: >
    Removing the agents ends the outage, but only until the next client behaves like them. Priority and fairness alone
    lets you in again, and leaves the DNS server waiting behind the agents. Keep super-admin.conf for emergencies,
    because no limit and no RBAC rule applies to it.
  manual: https://status.openai.com/incidents/ctrsv3lwd797
