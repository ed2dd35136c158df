# The functions that the setup and the checks of an exercise may call.
KEPT=/var/lib/kubette-lab

# keep FILE…: save files of this machine; put_back restores them.
keep() {
  local each
  for each in "$@"; do mkdir -p "$KEPT$(dirname "$each")" && cp -a "$each" "$KEPT$each"; done
}

# A quick learner starts units too often: that is forgotten too.
put_back() {
  if [ -d $KEPT ]; then cp -a $KEPT/. / && rm -rf $KEPT; fi
  systemctl reset-failed
}

# fresh_namespace: create the namespace lab. It fails if the learner has one.
fresh_namespace() {
  kubectl create namespace lab
  until kubectl -n lab get serviceaccount default; do sleep 0.1; done
}

# field OBJECT JSONPATH: print a field of an object in the namespace lab.
field() {
  kubectl -n lab get "$1" -o "jsonpath={$2}"
}

# has_ready DEPLOYMENT COUNT: it has this many pods, and all are ready and from its current template.
has_ready() {
  test "$(kubectl -n lab get deployment "$1" -o 'jsonpath={.status.replicas} {.status.updatedReplicas} {.status.readyReplicas}')" = "$2 $2 $2"
}

# node_names SELECTOR: print the nodes with these labels, one on each line.
node_names() {
  kubectl get nodes -l "$1" -o name | cut -d / -f 2
}

# pod_nodes SELECTOR: print each node that has a pod of the namespace lab with these labels.
pod_nodes() {
  kubectl -n lab get pods -l "$1" -o 'jsonpath={range .items[*]}{.spec.nodeName}{"\n"}{end}' | sort -u
}

# may WHO VERB RESOURCE [FLAGS…]: RBAC allows this in the namespace lab. WHO is NAMESPACE:SERVICEACCOUNT or @GROUP.
may() {
  can_i "$@" | grep -q ^yes
}

# may_not WHO VERB RESOURCE [FLAGS…]: unlike `! may`, this fails if the API server does not respond.
may_not() {
  can_i "$@" | grep -q ^no
}

can_i() {
  case $1 in
  @*) kubectl -n lab auth can-i --as=anyone --as-group="${1#@}" "${@:2}" ;;
  *) kubectl -n lab auth can-i --as="system:serviceaccount:$1" "${@:2}" ;;
  esac
}

# token_user FILE: print the user whom the API server sees in this token.
token_user() {
  printf 'apiVersion: authentication.k8s.io/v1\nkind: TokenReview\nspec: {token: "%s"}\n' "$(cat "$1")" |
    kubectl create --validate=false -o 'jsonpath={.status.user.username}' -f -
}

# token_lasts FILE SECONDS: this token was issued for at least that long. A token from a Secret never expires.
token_lasts() {
  local claims issued
  claims=$(cut -d . -f 2 "$1" | tr _- /+ | sed 's/$/==/' | base64 -d | tr -d ' ')
  [[ $claims = *'"sub":'* ]] || return 1
  [[ $claims =~ \"iat\":([0-9]+) ]] && issued=${BASH_REMATCH[1]}
  [[ $claims =~ \"exp\":([0-9]+) ]] || return 0
  test $((BASH_REMATCH[1] - issued)) -ge "$2"
}

# connection NAMESPACE CLIENT SERVER: print open or closed for a request to a pod of the namespace lab.
connection() {
  local address
  address=$(field "pod/$3" .status.podIP | sed 's/.*:.*/[&]/')
  test -n "$address" &&
    kubectl -n "$1" exec "$2" -- sh -c "wget -T 2 -qO /dev/null http://$address && echo open || echo closed"
}

# same_quantity A B: compare two quantities by value, so that 1Gi equals 1024Mi.
same_quantity() {
  awk -v a="$1" -v b="$2" '
    function value(text, unit) {
      unit = text
      sub(/^[+-]?[0-9.]+([eE][+-]?[0-9]+)?/, "", unit)
      if (unit == "") return text + 0
      if (unit ~ /i$/) return text * 1024 ^ index("KMGTPE", substr(unit, 1, 1))
      return text * 1000 ^ (index("num kMGTPE", unit) - 4)
    }
    BEGIN { exit !(a ~ /[0-9]/ && b ~ /[0-9]/ && sprintf("%.14e", value(a)) == sprintf("%.14e", value(b))) }'
}

# reports NODE: its kubelet has renewed its lease lately. A node stays Ready for a while after that has ended.
reports() {
  local renewed
  renewed=$(kubectl -n kube-node-lease get lease "$1" -o 'jsonpath={.spec.renewTime}') &&
    test $(($(date +%s) - $(date -d "$renewed" +%s))) -lt 20
}

# tear_down: take Kubernetes off all nodes, and leave its packages.
tear_down() {
  local each
  for each in $(kubectl get nodes -l '!node-role.kubernetes.io/control-plane' -o 'jsonpath={.items[*].metadata.name}'); do
    ssh "$each" kubeadm reset --force || true  # A hollow node has no machine.
  done
  kubeadm reset --force
  rm -f ~/.kube/config
}

# backends NAME…: create Deployments whose pods respond to every path with their own name, and Services with port 8080.
backends() {
  local each
  for each in "$@"; do
    # The server outlasts SIGTERM, so the usual grace period would delay the next exercise.
    kubectl create deployment "$each" --image=registry.k8s.io/e2e-test-images/agnhost:2.53 --dry-run=client -o yaml -- /agnhost serve-hostname |
      sed 's/^      containers:/      terminationGracePeriodSeconds: 1\n&/' | kubectl -n lab create -f -
    kubectl -n lab expose deployment "$each" --port=8080 --target-port=9376
  done
  kubectl -n lab wait deployment "$@" --for=condition=Available --timeout=120s
}

# through_ingress HOST PATH [CURL FLAGS…]: print the response of the add-on ingress.
through_ingress() {
  local address
  address=$(kubectl -n kubette-ingress get service traefik -o 'jsonpath={.spec.clusterIP}' | sed 's/.*:.*/[&]/')
  curl -s -m 2 -H "Host: $1" "${@:3}" "http://$address$2"
}

# within SECONDS COMMAND…: repeat the command until it succeeds, and fail if the time runs out first.
within() {
  local end=$((SECONDS + $1))
  until "${@:2}"; do
    [ $SECONDS -lt $end ] || return 1
    sleep 1
  done
}

# throughout SECONDS COMMAND…: repeat the command for that long, and fail as soon as it fails.
throughout() {
  local end=$((SECONDS + $1))
  while [ $SECONDS -lt $end ]; do
    "${@:2}" || return 1
    sleep 0.5
  done
}

# service_url SERVICE: print the URL of the first port of a Service in the namespace lab. It needs no DNS.
service_url() {
  local address port
  read -r address port < <(kubectl -n lab get service "$1" -o 'jsonpath={.spec.clusterIP} {.spec.ports[0].port}')
  case $address in
  "") return 1 ;;
  *:*) echo "http://[$address]:$port/" ;;
  *) echo "http://$address:$port/" ;;
  esac
}

# responds URL: a request from this machine succeeds.
responds() {
  curl -fsS -g -m 2 -o /dev/null "$1"
}

# fails COMMAND…: the command fails. Unlike `!`, this can be an argument of `within`.
fails() {
  ! "$@"
}

# customers URL: start the pod customers on a control plane, which requests the URL every second and logs each result.
customers() {
  kubectl -n lab create -f - <<EOF
apiVersion: v1
kind: Pod
metadata: {name: customers}
spec:
  nodeName: $(kubectl get nodes -l node-role.kubernetes.io/control-plane -o 'jsonpath={.items[0].metadata.name}')
  tolerations: [{operator: Exists}]
  terminationGracePeriodSeconds: 0
  containers:
  - name: customers
    image: python:3.13-alpine
    command: [python3, -u, -c]
    args:
    - |
      import time, urllib.request
      while True:
          try:
              result = urllib.request.urlopen("$1", timeout=2).status
          except Exception as error:
              result = f"FAILED {error}"
          print(time.strftime("%T"), "GET $1", result)
          time.sleep(1)
EOF
  kubectl -n lab wait pod customers --for=condition=Ready --timeout=120s
}

# try_backup SPEC: print what the API server makes of a Backup with this spec, or why it refuses it.
try_backup() {
  printf 'apiVersion: lab.example/v1\nkind: Backup\nmetadata: {generateName: try-}\nspec: %s\n' "$1" |
    kubectl -n lab create --dry-run=server -o yaml -f - 2>&1
}

# shop_chart: write the Helm chart /opt/lab/shop.
shop_chart() {
  mkdir -p /opt/lab/shop/templates
  printf 'apiVersion: v2\nname: shop\nversion: 1.0.0\n' >/opt/lab/shop/Chart.yaml
  printf 'replicaCount: 1\nimage: nginx:1.27\nbanner:\n  text: Welcome\n' >/opt/lab/shop/values.yaml
  cat >/opt/lab/shop/templates/deployment.yaml <<'EOF'
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ .Release.Name }}
spec:
  replicas: {{ .Values.replicaCount }}
  selector:
    matchLabels: {app: {{ .Release.Name }}}
  template:
    metadata:
      labels: {app: {{ .Release.Name }}}
    spec:
      containers:
      - name: shop
        image: {{ .Values.image }}
        env:
        - {name: BANNER, value: {{ .Values.banner.text | quote }}}
EOF
}

# api_answers [SECONDS]: wait for it.
api_answers() {
  local end=$((SECONDS + ${1:-90}))
  until timeout 5 kubectl get --raw=/readyz; do
    [ $SECONDS -lt $end ] || return 1
    sleep 0.3
  done
}

# etcd_data: the folder of this machine that the running etcd uses, whatever its manifest or unit calls it.
etcd_data() {
  local pid dir used each
  pid=$(pgrep -x etcd | head -n 1)
  dir=$(tr '\0' '\n' </proc/"$pid"/cmdline | sed -n 's#^--data-dir=##p' | tail -n 1)
  used=$(stat -L -c %d:%i "/proc/$pid/root$dir/member") || return 1
  find /var /opt /root /home /srv /tmp -xdev -maxdepth 8 -type d -name member 2>/dev/null | while read -r each; do
    if [ "$(stat -c %d:%i "$each")" = "$used" ]; then dirname "$each"; fi
  done | head -n 1
}

# restart_api: stop the API server's container, so that the kubelet starts it with the files as they are now.
restart_api() {
  crictl ps --name kube-apiserver -q | xargs -r crictl stop --timeout 1
  systemctl restart kubelet  # It would wait longer after each crash.
}

# local_etcd ARGUMENTS…: ask the member of this control plane.
local_etcd() {
  local pki=/etc/kubernetes/pki/etcd
  ETCDCTL_API=3 etcdctl --endpoints=https://127.0.0.1:2379 --cacert=$pki/ca.crt --cert=$pki/server.crt --key=$pki/server.key "$@"
}

# many_config_maps: move etcd's revision on by more than an idle cluster does in several minutes.
many_config_maps() {
  printf -- '---\n{apiVersion: v1, kind: ConfigMap, metadata: {name: later-%s}}\n' $(seq 600) |
    kubectl -n lab create --validate=false -f - >/dev/null
}

# restore_in_place FILE COMMAND…: stop the only etcd with the command, and replace its data. The revision goes back.
restore_in_place() {
  local peer
  peer=$(ps -o args= -C etcd | grep -o 'initial-advertise-peer-urls[= ][^ ]*' | cut -c 29-)
  etcdutl snapshot restore "$1" --data-dir=/var/lib/etcd.next "--name=$HOSTNAME" "--initial-cluster=$HOSTNAME=$peer" \
    "--initial-advertise-peer-urls=$peer"
  chown -R --reference=/var/lib/etcd /var/lib/etcd.next
  "${@:2}"
  within 60 fails pgrep -x etcd
  rm -r /var/lib/etcd "$1"
  mv /var/lib/etcd.next /var/lib/etcd
}

# notices_changes: the controller manager and the scheduler react to new objects, which they may not after a restore.
notices_changes() {
  local name=probe-$RANDOM result=0
  kubectl -n lab create job $name --image=busybox --request-timeout=5s -- true || return 1
  within 8 sh -c "kubectl -n lab get pods -l job-name=$name -o 'jsonpath={.items[*].spec.nodeName}' | grep ." || result=1
  kubectl -n lab delete job $name --wait=false
  return $result
}

# save_secrets: write all Secrets to $SECRETS. The file stays as it is if they cannot be read.
SECRETS=/var/lib/kubette-lab-secrets.json
save_secrets() {
  (umask 077 && timeout 20 kubectl get secrets -A -o json >$SECRETS.next) && mv $SECRETS.next $SECRETS
}

# warn TEXT: tell the learner of a trouble that does not end the setup.
warn() {
  echo "kubette-lab-warning: $*"
}

# start_script NAME TEXT: run a script of a Killercoda scenario in the background.
declare -A SCRIPTS=()
SCRIPT_LOG=/var/log/killercoda/scripts.log
start_script() {
  mkdir -p "${SCRIPT_LOG%/*}"
  setsid bash <(printf %s "$2") >>$SCRIPT_LOG 2>&1 9>&- &
  SCRIPTS[$!]=$1
}

# await_scripts SECONDS: wait for those scripts. One that takes longer goes on running.
await_scripts() {
  local end=$((SECONDS + $1)) pid
  for pid in "${!SCRIPTS[@]}"; do
    while [ -d "/proc/$pid" ] && [ $SECONDS -lt $end ]; do sleep 0.3; done
    if [ -d "/proc/$pid" ]; then
      warn "${SCRIPTS[$pid]} is still running; its output is in $SCRIPT_LOG on $HOSTNAME"
    else
      wait "$pid" || warn "${SCRIPTS[$pid]} has failed with exit code $?; its output is in $SCRIPT_LOG on $HOSTNAME"
    fi
  done
}
