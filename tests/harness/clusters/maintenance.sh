# The words that maintenance.py uses on a machine.
set -e
pki=/etc/kubernetes/pki
manifests=/etc/kubernetes/manifests

api_responds() { until kubectl --request-timeout=5s get --raw=/readyz >/dev/null 2>&1; do sleep 1; done; }
process_of() { pgrep --exact --newest "${1:0:15}" || true; }

# replaced COMPONENT COMMAND…: run a command, and wait until a new container of the static pod runs.
replaced() {
  local old new
  old=$(process_of "$1")
  "${@:2}"
  until new=$(process_of "$1") && [ -n "$new" ] && [ "$new" != "$old" ]; do sleep 0.5; done
}

# A component that has just lost its lease is not running anyway.
stop() { pkill --exact "${1:0:15}" || true; }

restart() {
  local each
  for each in "$@"; do replaced "$each" stop "$each"; done
  api_responds
}

# edit COMPONENT EXPRESSION: change a manifest in one step, so that the kubelet never sees half of it.
edit() {
  sed -E "$2" "$manifests/$1.yaml" >"/etc/kubernetes/$1.draft"
  replaced "$1" mv "/etc/kubernetes/$1.draft" "$manifests/$1.yaml"
}

add_flag() { edit "$1" "s#^    - $1\$#&\n    - $2#"; }

restart_pods() {
  kubectl -n kube-system delete pods -l 'k8s-app in (kube-dns,kube-proxy)' --now
  kubectl -n kube-system rollout status daemonset/kube-proxy
  kubectl -n kube-system rollout status deployment/coredns
}

# edit_config_map NAMESPACE NAME EXPRESSION
edit_config_map() { kubectl -n "$1" get configmap "$2" -o yaml | sed -E "$3" | kubectl replace -f -; }

# trust FILE KUBECONFIG…: make kubeconfigs trust the CAs of this file.
trust() { sed -i -E "s#(certificate-authority-data:).*#\1 $(base64 -w0 "$1")#" "${@:2}"; }

# new_authority STEM PHASE: put a new CA before the old one in its file. kubeadm signs with the first.
new_authority() {
  mv "$pki/$1.crt" /root/old-ca.crt
  rm "$pki/$1.key"
  kubeadm init phase certs "$2"
  cp "$pki/$1.crt" /root/new-ca.crt
  cat /root/new-ca.crt /root/old-ca.crt >"$pki/$1.crt"
}

renew() {
  local each
  for each in "$@"; do kubeadm certs renew "$each"; done
}

# move_to ADDRESS
move_to() {
  local gateway
  gateway=$(ip route show default | cut -d ' ' -f 3)
  ip address flush dev eth0 scope global
  ip address add "$1/24" dev eth0
  ip route replace default via "$gateway"
}
