# The words that failures.yaml uses. They run on real servers too, so they use no program of kubette's own.
export KUBECONFIG=/etc/kubernetes/admin.conf
manifests=/etc/kubernetes/manifests

# Linux keeps only 15 characters of a process's name.
signal() { pkill "-$1" --exact "${2:0:15}"; }
is_running() { pgrep --exact "${1:0:15}" >/dev/null; }
crash() { signal KILL "$1"; }
freeze() { signal STOP "$1"; }
# A liveness probe may have replaced the process meanwhile.
thaw() { signal CONT "$1" || true; }

stop_pods() { for name; do mv "$manifests/$name.yaml" /root; done; }
start_pods() { for name; do mv "/root/$name.yaml" $manifests; done; }
await_end() { for name; do while is_running "$name"; do sleep 0.5; done; done; }
reboot_soon() { setsid sh -c 'sleep 1; systemctl reboot' </dev/null &>/dev/null & }

# These give the control plane and the nodes some work.
grow() { kubectl scale deployment spare --replicas=1 --request-timeout=10s >/dev/null; }
replace_web() { kubectl delete pods --selector=app=web --wait=false --request-timeout=10s >/dev/null; }
crash_web() { pkill -KILL --full '^httpd .*/tmp/web'; }

etcd_pki=/etc/kubernetes/pki/etcd
ask_etcd() { etcdctl --cacert=$etcd_pki/ca.crt --cert=$etcd_pki/peer.crt --key=$etcd_pki/peer.key "$@"; }

# restore FLAG…: put /root/snapshot.db into a new directory, and point etcd's manifest at it.
restore() {
  local peer
  peer=$(grep -o 'initial-advertise-peer-urls=.*' $manifests/etcd.yaml)
  etcdutl snapshot restore /root/snapshot.db --data-dir=/var/lib/restored "--name=$cp1" "--$peer" \
    "--initial-cluster=$cp1=${peer#*=}" "$@" >/dev/null
  sed -i 's#path: /var/lib/etcd$#path: /var/lib/restored#' $manifests/etcd.yaml
}

# The servers have only one release. So the upgrade keeps it, and a patch makes kubeadm replace every static pod.
upgrade() {
  mkdir -p /root/patches
  for name in etcd kube-apiserver kube-controller-manager kube-scheduler; do
    echo 'metadata: {annotations: {upgraded: "yes"}}' >/root/patches/$name.yaml
  done
  kubeadm upgrade apply "$(kubeadm version --output=short)" --yes --patches=/root/patches &>/root/upgrade.log
}

# upgrade_killed_after PATTERN
upgrade_killed_after() {
  upgrade &
  until grep -qs "$1" /root/upgrade.log; do kill -0 $!; sleep 0.2; done
  crash kubeadm
}

outcome_of_upgrade() {
  upgrade || echo "exit code $?"
  grep -oE 'SUCCESS|\[ERROR \w+\]|^error[^:]*: [^:]*' /root/upgrade.log
}

# The rest prepares a cluster.

remove_workloads() {
  kubectl delete deployments,statefulsets,jobs,pods --all --now
  kubectl wait pods --all --for=delete --timeout=2m
}

# The workloads begin on w1, and the client that tries their Service runs on the last worker.
label_nodes() {
  kubectl label --overwrite node "$w1" home=yes
  kubectl label --overwrite node "${w2:-$w1}" client=yes
}

await_pods() {
  until [ "$(kubectl get pods --output=name | wc -l)" = 5 ]; do sleep 2; done
  kubectl wait pods --all --all-namespaces --for=condition=Ready --timeout=5m
}

leads() { kubectl --namespace=kube-system get lease "$1" --output='jsonpath={.spec.holderIdentity}' | grep -q "^${cp1}_"; }
leads_all() { leads kube-controller-manager && leads kube-scheduler; }

lead_etcd() {
  local members
  members=$(ask_etcd member list)
  ask_etcd --endpoints="$(awk -F', ' '{print $5}' <<<"$members" | paste -sd,)" \
    move-leader "$(awk -F', ' -v name="$cp1" '$3 == name {print $1}' <<<"$members")"
}
