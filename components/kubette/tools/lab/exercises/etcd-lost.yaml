title: The machine that lost everything
rows: [B15, B16, B17, B18]
needs: [node01]
alone: true
stacked: true
doctor: etcd-emptied
task: |
  The control plane was rebooted, and its disk came back without /var/lib/etcd: no deployment, no service, no pod, no
  node01. Before the reboot somebody saved /opt/snapshot-pre-boot.db. Restore it into /var/lib/etcd-from-backup and let
  etcd use that folder, so that the deployment shop of namespace lab is there again, and served.
hints:
- An administrator is told Forbidden, for the rights were in etcd too. /etc/kubernetes/super-admin.conf needs none (kubeadm).
- "`etcdctl snapshot restore FILE --data-dir FOLDER` needs no running etcd and no certificates."
- What is restored is used when etcd is told so; in its manifest it is the hostPath of the volume etcd-data, in its unit --data-dir.
- The manifest is read again by itself; a unit needs `systemctl daemon-reload` and `systemctl restart etcd`. Everybody else follows.
setup:
  kubeadm:
  - |
    keep /etc/kubernetes/manifests/etcd.yaml /etc/kubernetes/manifests/kube-apiserver.yaml
    fresh_namespace
    kubectl -n lab create deployment shop --image=nginx --replicas=2
    kubectl -n lab rollout status deployment/shop --timeout=60s
    ETCDCTL_API=3 etcdctl --endpoints=https://127.0.0.1:2379 --cacert=/etc/kubernetes/pki/etcd/ca.crt --cert=/etc/kubernetes/pki/etcd/server.crt --key=/etc/kubernetes/pki/etcd/server.key snapshot save /opt/snapshot-pre-boot.db
    rm -rf /var/lib/etcd
  - reboot
  - api_answers
  systemd:
  - |
    keep /etc/systemd/system/etcd.service
    fresh_namespace
    kubectl -n lab create deployment shop --image=nginx --replicas=2
    kubectl -n lab rollout status deployment/shop --timeout=60s
    ETCDCTL_API=3 etcdctl --endpoints=https://127.0.0.1:2379 --cacert=/etc/etcd/ca.crt --cert=/etc/etcd/etcd-server.crt --key=/etc/etcd/etcd-server.key snapshot save /opt/snapshot-pre-boot.db
    rm -rf /var/lib/etcd
  - reboot
  - api_answers
check:
- run: test -d /var/lib/etcd-from-backup/member
  missing: nothing was restored into /var/lib/etcd-from-backup
- run: grep -qs 'path. /var/lib/etcd-from-backup' /etc/kubernetes/manifests/etcd.yaml || grep -qs 'data-dir=/var/lib/etcd-from-backup' /etc/systemd/system/etcd.service
  missing: etcd is not told to use /var/lib/etcd-from-backup
- run: uid=$(timeout 5 kubectl -n lab get deployment shop -o jsonpath={.metadata.uid}) && grep -q "$uid" /opt/snapshot-pre-boot.db
  missing: the deployment shop that was saved is not there
- run: kubectl -n lab rollout status deployment/shop --timeout=1s && kubectl wait --for=condition=Ready --timeout=1s node --all
  missing: shop has not its pods yet, or a node is not Ready
solve:
  kubeadm: |
    PEER=$(ps -o args= -C etcd | grep -o 'initial-advertise-peer-urls[= ][^ ]*' | cut -c 29-)
    ETCDCTL_API=3 etcdctl snapshot restore /opt/snapshot-pre-boot.db --data-dir=/var/lib/etcd-from-backup --name=$(hostname) --initial-cluster=$(hostname)=$PEER --initial-advertise-peer-urls=$PEER
    sed -i 's#path: /var/lib/etcd$#path: /var/lib/etcd-from-backup#' /etc/kubernetes/manifests/etcd.yaml
  systemd: |
    PEER=$(ps -o args= -C etcd | grep -o 'initial-advertise-peer-urls[= ][^ ]*' | cut -c 29-)
    ETCDCTL_API=3 etcdctl snapshot restore /opt/snapshot-pre-boot.db --data-dir=/var/lib/etcd-from-backup --name=$(hostname) --initial-cluster=$(hostname)=$PEER --initial-advertise-peer-urls=$PEER
    sed -i 's#--data-dir=/var/lib/etcd\b#--data-dir=/var/lib/etcd-from-backup#' /etc/systemd/system/etcd.service
    systemctl daemon-reload
    systemctl restart etcd
reset: |
  etcd_home /opt/snapshot-pre-boot.db
  drop_namespace
