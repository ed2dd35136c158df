# The words that breakages.yaml uses. The labs' helpers come first, and $target and $node are set.
KEPT=/root/judge/kept-$target
added=/root/judge/added-$target
pki=/etc/kubernetes/pki
config=/var/lib/kubelet/config.yaml
kubeconfig=/etc/kubernetes/kubelet.conf
# A breakage edits this draft, which then replaces the manifest in one step.
manifest=/root/judge/draft-$target.yaml
export KUBECONFIG=/root/judge/admin.conf

# edit FILE EXPRESSION: change a file with sed. It is an error if nothing changes.
edit() {
  local before
  before=$(cat "$1")
  [ "$1" = "$manifest" ] || [ -e "$KEPT$1" ] || keep "$1"
  sed -i -E "$2" "$1"
  [ "$before" != "$(cat "$1")" ]
}

# write FILE LINE…: create or replace a file.
write() {
  if [ -e "$1" ]; then keep "$1"; else echo "$1" >>"$added"; fi
  mkdir -p "$(dirname "$1")"
  printf '%s\n' "${@:2}" >"$1"
}

remove() { keep "$@" && rm -r "$@"; }
setting() { edit $config "1i $1: $2"$'\n'"/^$1:/d"; }
kubelet_flag() { write /etc/default/kubelet "KUBELET_EXTRA_ARGS=$*"; }
flag() { edit "$manifest" "/- ${1%%=*}=/d; s#^    - $target\$#&\n    - $1#"; }

# drop_in UNIT LINE…
drop_in() {
  write "/etc/systemd/system/$1.service.d/90-broken.conf" '[Service]' "${@:2}"
  systemctl daemon-reload
}

# signed PEM CA DAYS: print the certificate with the same names and key, but with this issuer and lifetime.
signed() {
  openssl x509 -x509toreq -copy_extensions copy -key "$2.key" <<<"$1" |
    openssl x509 -req -copy_extensions copy -CA "$2.crt" -CAkey "$2.key" -days "$3" \
      -force_pubkey <(openssl x509 -pubkey -noout <<<"$1")
}

# sign FILE CA DAYS: a key in the same file stays.
sign() {
  local new
  new=$(signed "$(cat "$1")" "$2" "$3")
  write "$(realpath "$1")" "$new" "$(sed -n '/BEGIN.*KEY/,/END.*KEY/p' "$1")"
}

# sign_embedded KUBECONFIG CA DAYS
sign_embedded() {
  local new
  new=$(signed "$(awk '/client-certificate-data/ {print $2}' "$1" | base64 -d)" "$2" "$3")
  edit "$1" "s#(client-certificate-data:).*#\1 $(base64 -w0 <<<"$new")#"
}

# near_its_end STEM CA: sign a certificate again, so that it has 3 of its 303 days left.
near_its_end() {
  cd "$(mktemp -d)" && touch index
  printf '%s\n' '[own]' database=index serial=serial new_certs_dir=. copy_extensions=copy policy=any '[any]' commonName=supplied >config
  openssl x509 -x509toreq -copy_extensions copy -in "$1.crt" -key "$1.key" -out request
  openssl ca -batch -notext -config config -name own -md sha256 -rand_serial -cert "$2.crt" -keyfile "$2.key" -in request \
    -startdate "$(date -ud '-300 days' +%Y%m%d%H%M%SZ)" -enddate "$(date -ud '3 days' +%Y%m%d%H%M%SZ)" -out "$1.crt"
}

trust_stranger() { edit "$1" "s#(certificate-authority-data:).*#\1 $(base64 -w0 /root/judge/front-proxy-ca.crt)#"; }

# new_pod NAME: run the pod NAME-NODE on this machine. It needs no scheduler, and is never evicted.
new_pod() {
  kubectl run "$1-$node" --image=busybox --image-pull-policy=IfNotPresent --overrides='{"spec": {"nodeName": "'"$node"'",
    "terminationGracePeriodSeconds": 1, "tolerations": [{"operator": "Exists"}]}}' -- sh -c 'echo hello; sleep 86400'
}

# The annotation makes it a new pod, which inherits no back-off and reads its files again.
draft_manifest() {
  sed "s/^    judged: .*/    judged: at-$(date +%s%N)/" "/root/judge/manifests/$target.yaml" >"$manifest"
}

install_manifest() {
  cp "$manifest" "/etc/kubernetes/.$target"
  mv "/etc/kubernetes/.$target" "/etc/kubernetes/manifests/$target.yaml"
}

# proxy_config EXPRESSION: change kube-proxy's ConfigMap, and replace its pod on this machine.
proxy_config() {
  local saved=/root/judge/kube-proxy.yaml
  [ -s $saved ] || kubectl -n kube-system get configmap kube-proxy -o yaml | grep -v resourceVersion: >$saved
  sed -E "$1" $saved | kubectl replace -f -
  kubectl -n kube-system delete pod -l k8s-app=kube-proxy --field-selector="spec.nodeName=$node" --grace-period=1
}

save_unit_etcd() {
  etcdctl --cacert=/etc/etcd/ca.crt --cert=/etc/etcd/etcd-server.crt --key=/etc/etcd/etcd-server.key \
    snapshot save /root/judge/snapshot.db
}

restore_unit_etcd() {
  restore_in_place /root/judge/snapshot.db systemctl stop etcd
  systemctl start etcd
}

undo_files() {
  if [ -f "$added" ]; then xargs rm -f "$added" <"$added"; fi
  put_back
}

responds() { until curl -fsk --noproxy '*' --max-time 3 "$1"; do sleep 0.5; done; }

# The rest is what a user needs of a cluster. Each fails while that does not work.

schedules() {
  local pod
  pod=$(kubectl run "try-$RANDOM" --image=nginx --labels=try=yes -o name)
  trap 'kubectl delete pods -l try=yes --now --wait=false' EXIT
  kubectl wait "$pod" --for=condition=PodScheduled --timeout=5s
}

reconciles() {
  kubectl -n kube-public delete serviceaccount default --ignore-not-found --wait=false
  kubectl -n kube-public wait serviceaccount/default --for=create --timeout=5s
}

resolves() { kubectl exec "witness-$node" -- timeout 5 getent hosts kubernetes.default; }

# Old rules and names keep working, so only a new Service shows that kube-proxy and DNS follow the API.
serves_new_service() {
  local name=try-$RANDOM
  kubectl -n kube-system expose deployment coredns --name=$name --port=8080 --protocol=TCP --labels=try=yes
  trap 'kubectl -n kube-system delete services -l try=yes' EXIT
  curl -fsS --noproxy '*' -m 2 --retry 2 --retry-all-errors \
    "http://$(kubectl -n kube-system get service $name -o 'jsonpath={.spec.clusterIP}'):8080/health"
  kubectl exec "witness-$node" -- timeout 5 getent hosts $name.kube-system
}

# The kubelet works, and will go on working after it has rotated its certificate.
kubelet_works() {
  grep kubelet-client-current.pem $kubeconfig
  kubectl --kubeconfig=$kubeconfig get node "$node"
  kubectl logs "witness-$node"
}
