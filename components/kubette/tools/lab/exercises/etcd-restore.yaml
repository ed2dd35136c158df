title: Restore a deleted object from a snapshot
topic: architecture
difficulty: hard
vary:
  directory: [/var/lib/etcd-from-backup, /var/lib/etcd-restored, /var/lib/etcd-recovered]
  file: [/opt/snapshot-yesterday.db, /opt/etcd-monday.db, /opt/before-cleanup.db]
  object: [treasure, prices, recipes]
alone: true
stacked: true
creates: [namespace/lab, ((file)), ((directory))]
task: |
  Somebody deleted the ConfigMap ((object)) in the namespace lab, but ((file)) still has it. Restore
  the snapshot into ((directory)), and make etcd use that directory.
hints:
- A restore needs no running etcd and no certificates. It creates a new data directory.
- In etcd's manifest, change the hostPath of the volume etcd-data. In a unit, change --data-dir.
- Every component has a cache. Stop the control plane before you switch etcd's data, and restore with --bump-revision and --mark-compacted.
- The kubelet rereads a manifest by itself. A unit needs daemon-reload and a restart. Then give the API server a moment. With kubeadm, also put the new directory into the ConfigMap kubeadm-config, as etcd.local.dataDir.
setup:
  kubeadm: |
    fresh_namespace
    kubectl -n lab create configmap ((object)) --from-literal=gold=yes
    ETCDCTL_API=3 etcdctl --endpoints=https://127.0.0.1:2379 --cacert=/etc/kubernetes/pki/etcd/ca.crt --cert=/etc/kubernetes/pki/etcd/server.crt --key=/etc/kubernetes/pki/etcd/server.key snapshot save ((file))
    kubectl -n lab delete configmap ((object))
  systemd: |
    fresh_namespace
    kubectl -n lab create configmap ((object)) --from-literal=gold=yes
    ETCDCTL_API=3 etcdctl --endpoints=https://127.0.0.1:2379 --cacert=/etc/etcd/ca.crt --cert=/etc/etcd/etcd-server.crt --key=/etc/etcd/etcd-server.key snapshot save ((file))
    kubectl -n lab delete configmap ((object))
check:
- run: test -d ((directory))/member
  missing: nothing was restored into ((directory))
- run: test "$(etcd_data)" = ((directory))
  missing: the running etcd does not use ((directory))
- run: test "$(timeout 5 kubectl -n lab get configmap ((object)) -o jsonpath={.data.gold})" = yes
  missing: the ConfigMap ((object)) is not there
- run: notices_changes
  missing: new pods are not created or scheduled, because a component still has its cache from before the restore
solve:
  kubeadm: |
    PEER=$(ps -o args= -C etcd | grep -o 'initial-advertise-peer-urls[= ][^ ]*' | cut -c 29-)
    mv /etc/kubernetes/manifests/{etcd,kube-apiserver,kube-controller-manager,kube-scheduler}.yaml /opt/
    until [ -z "$(crictl ps -q --name 'etcd|kube-apiserver|kube-controller-manager|kube-scheduler')" ]; do sleep 0.2; done
    etcdutl snapshot restore ((file)) --data-dir=((directory)) --name=$(hostname) --initial-cluster=$(hostname)=$PEER --initial-advertise-peer-urls=$PEER --bump-revision=1000000000 --mark-compacted
    sed -i 's#path: /var/lib/etcd$#path: ((directory))#' /opt/etcd.yaml
    mv /opt/{etcd,kube-apiserver,kube-controller-manager,kube-scheduler}.yaml /etc/kubernetes/manifests/
    until kubectl -n kube-system get configmap kubeadm-config -o yaml | sed 's#dataDir: /var/lib/etcd$#dataDir: ((directory))#' | kubectl replace -f -; do sleep 1; done
  systemd: |
    PEER=$(ps -o args= -C etcd | grep -o 'initial-advertise-peer-urls[= ][^ ]*' | cut -c 29-)
    systemctl stop kube-apiserver
    etcdutl snapshot restore ((file)) --data-dir=((directory)) --name=$(hostname) --initial-cluster=$(hostname)=$PEER --initial-advertise-peer-urls=$PEER --bump-revision=1000000000 --mark-compacted
    sed -i 's#--data-dir=/var/lib/etcd\b#--data-dir=((directory))#' /etc/systemd/system/etcd.service
    systemctl daemon-reload
    systemctl restart etcd
    systemctl restart kube-apiserver kube-controller-manager kube-scheduler
explanation:
  approach: >
    Find where etcd's manifest or unit names its data. Then stop the control plane, restore the snapshot, point etcd at
    the new directory, and start everything again. Since etcd 3.6, the restore is a command of etcdutl.
  reason: >
    The snapshot replaces the whole database, so everything returns to that time, and not only the ConfigMap. The
    components still remember the newer state. A restart empties their caches, and the bumped revision makes the
    kubelets and all other clients list again.
  mistake: >
    The restore alone changes nothing, because etcd goes on using its old directory. In a static pod, change the
    volume's hostPath, and not only --data-dir. Change dataDir in kubeadm-config too, because an upgrade writes the
    manifest from it. Without the bump or the restarts, the data is back but new pods stay Pending.
  manual: https://kubernetes.io/docs/tasks/administer-cluster/configure-upgrade-etcd/
