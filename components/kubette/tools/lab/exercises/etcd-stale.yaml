title: Nothing happens after a restore
topic: troubleshooting
difficulty: hard
vary:
  app: [shop, ledger, tickets]
doctor: apiserver-stale-after-restore
alone: true
stacked: true
requires:
- run: test "$(etcd_data)" = /var/lib/etcd
  missing: it needs a running etcd whose data is in /var/lib/etcd
creates: [namespace/lab]
task: |
  A colleague has restored etcd from a snapshot, and then created the Deployment ((app)) in the namespace lab. It gets
  no pods, and kubectl lists ConfigMaps there that it cannot get by name. Make the cluster work again without
  another restore, and scale ((app)) to two pods.
hints:
- Compare `kubectl -n lab get deployments` with `kubectl -n lab get deployment ((app))`. A single object comes from etcd, and a list from the API server's cache.
- The restore has taken etcd's revision back. Every component waits for the revision that it saw last.
- Restart the API server first. Then restart the controller manager, the scheduler, and on every node the kubelet, kube-proxy and CoreDNS.
- "`crictl stop` restarts a container, because the kubelet starts it again. A unit needs `systemctl restart`."
setup:
  kubeadm: |
    fresh_namespace
    local_etcd snapshot save /var/lib/snapshot.db
    many_config_maps
    restore_in_place /var/lib/snapshot.db mv /etc/kubernetes/manifests/etcd.yaml /var/lib/
    mv /var/lib/etcd.yaml /etc/kubernetes/manifests/
    within 90 kubectl -n lab create deployment ((app)) --image=nginx
  systemd: |
    fresh_namespace
    ETCDCTL_API=3 etcdctl --cacert=/etc/etcd/ca.crt --cert=/etc/etcd/etcd-server.crt --key=/etc/etcd/etcd-server.key snapshot save /var/lib/snapshot.db
    many_config_maps
    restore_in_place /var/lib/snapshot.db systemctl stop etcd
    systemctl start etcd
    within 90 kubectl -n lab create deployment ((app)) --image=nginx
check:
- run: timeout 5 kubectl -n lab get deployments -o name | grep -q ((app))
  missing: the API server does not list the deployment ((app))
- run: has_ready ((app)) 2
  missing: ((app)) does not have two ready pods yet
solve: |
  restart() {
    for unit in "$@"; do systemctl try-restart "$unit" 2>/dev/null || true; done
    for name in "$@"; do crictl ps -q --name "^$name$" | xargs -r crictl stop --timeout 5; done
  }
  restart kube-apiserver
  until kubectl get --raw=/readyz; do sleep 1; done
  restart kube-controller-manager kube-scheduler
  for node in $(kubectl get nodes -o 'jsonpath={.items[*].metadata.name}'); do
    ssh "$node" "$(declare -f restart); restart kubelet kube-proxy coredns" || true  # A hollow node has no machine.
  done
  kubectl -n lab scale deployment ((app)) --replicas=2
explanation:
  approach: >
    A list and a single object disagree, so the API server's cache differs from etcd. After a restore, that means that
    the revision was not bumped. Restart the API server, and then everything that watches it.
  reason: >
    A watch asks for the changes after the last revision that it has seen. The restored etcd uses those numbers again,
    so the watch misses all changes until etcd is past them. A component that starts anew lists everything first.
  mistake: >
    Waiting seems to help once etcd has caught up, but the missed changes never arrive. Restore with --bump-revision
    and --mark-compacted, which makes every watcher list again, including operators that you do not know of.
  manual: https://kubernetes.io/docs/tasks/administer-cluster/configure-upgrade-etcd/
