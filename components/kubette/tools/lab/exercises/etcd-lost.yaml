title: The control plane lost etcd's data
topic: architecture
difficulty: hard
vary:
  directory: [/var/lib/etcd-from-backup, /var/lib/etcd-restored, /var/lib/etcd-recovered]
  file: [/opt/snapshot-last-night.db, /opt/etcd-nightly.db, /opt/before-reboot.db]
  app: [shop, ledger, tickets]
doctor: etcd-emptied
needs: [node01]
alone: true
stacked: true
requires:
- run: test "$(etcd_data)" = /var/lib/etcd
  missing: it needs a running etcd whose data is in /var/lib/etcd
creates: [namespace/lab, ((file)), ((directory))]
task: |
  The control plane was rebooted, and came back without /var/lib/etcd. All Deployments, Services and pods are gone,
  and so is node01. Somebody saved ((file)) before the reboot. Restore it into
  ((directory)), and make etcd use that directory. The Deployment ((app)) in the namespace lab must run
  again.
hints:
- The administrator gets Forbidden, because the RBAC rules were in etcd too. With kubeadm, /etc/kubernetes/super-admin.conf works without them.
- "`etcdutl snapshot restore FILE --data-dir DIRECTORY` needs no running etcd and no certificates. Add --bump-revision and --mark-compacted, so that all components drop their caches."
- Point etcd at the new directory. In its manifest, change the hostPath of the volume etcd-data. In its unit, change --data-dir.
- The kubelet rereads a manifest by itself. A unit needs `systemctl daemon-reload` and `systemctl restart etcd`. Restart the rest of the control plane too. With kubeadm, also put the new directory into the ConfigMap kubeadm-config, as etcd.local.dataDir.
setup:
  kubeadm:
  - |
    fresh_namespace
    kubectl -n lab create deployment ((app)) --image=nginx --replicas=2
    kubectl -n lab rollout status deployment/((app)) --timeout=60s
    ETCDCTL_API=3 etcdctl --endpoints=https://127.0.0.1:2379 --cacert=/etc/kubernetes/pki/etcd/ca.crt --cert=/etc/kubernetes/pki/etcd/server.crt --key=/etc/kubernetes/pki/etcd/server.key snapshot save ((file))
    rm -rf /var/lib/etcd
  - reboot
  - api_answers
  systemd:
  - |
    fresh_namespace
    kubectl -n lab create deployment ((app)) --image=nginx --replicas=2
    kubectl -n lab rollout status deployment/((app)) --timeout=60s
    ETCDCTL_API=3 etcdctl --endpoints=https://127.0.0.1:2379 --cacert=/etc/etcd/ca.crt --cert=/etc/etcd/etcd-server.crt --key=/etc/etcd/etcd-server.key snapshot save ((file))
    rm -rf /var/lib/etcd
  - reboot
  - api_answers
check:
- run: test -d ((directory))/member
  missing: nothing was restored into ((directory))
- run: test "$(etcd_data)" = ((directory))
  missing: the running etcd does not use ((directory))
- run: uid=$(timeout 5 kubectl -n lab get deployment ((app)) -o jsonpath={.metadata.uid}) && grep -q "$uid" ((file))
  missing: the deployment ((app)) that was saved is not there
- run: kubectl -n lab rollout status deployment/((app)) --timeout=1s && kubectl wait --for=condition=Ready --timeout=1s node --all
  missing: ((app)) does not have its pods yet, or a node is not Ready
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
    The API responds, but your objects are gone, and even the administrator may be forbidden. That means that etcd has
    started with an empty directory. Its manifest or unit says which directory it uses.
  reason: >
    A restore builds a new data directory from the file alone. When etcd serves it, the objects are back, and the
    kubelets and controllers make the cluster match them again. The bumped revision makes them drop their caches.
  mistake: >
    In a static pod, --data-dir is a path inside the container. If you change only that flag, etcd starts empty again.
    Change the volume's hostPath instead. Change dataDir in kubeadm-config too, because an upgrade writes the manifest
    from it. Without the bump or the restarts, you may stay forbidden, because the API server keeps its caches.
  manual: https://kubernetes.io/docs/tasks/administer-cluster/configure-upgrade-etcd/
