title: A deployment without pods
rows: [C06, C08]
doctor: controllers-disabled
alone: true
task: |
  In namespace lab the deployment blue exists, and no pod of it was made. kube-controller-manager runs, but not all
  its controllers do. Find the one that was switched off, switch it on again, and blue has its two pods.
hints:
- Read the command line of kube-controller-manager; which flag says what runs?
- A name with a minus in front is switched off. `*` means all that are on by default.
- Take -replicaset-controller out of --controllers.
setup:
  kubeadm: |
    keep /etc/kubernetes/manifests/kube-controller-manager.yaml
    sed -i 's/--controllers=\(.*\)/--controllers=\1,-replicaset-controller/' /etc/kubernetes/manifests/kube-controller-manager.yaml
    fresh_namespace
    until ps -eo args | grep '^kube-controller-manager' | grep -q -- -replicaset-controller; do sleep 0.2; done
    kubectl -n lab create deployment blue --image=nginx --replicas=2
  systemd: |
    keep /etc/systemd/system/kube-controller-manager.service
    sed -i 's/--v=2/--controllers=*,-replicaset-controller --v=2/' /etc/systemd/system/kube-controller-manager.service
    systemctl daemon-reload
    systemctl restart kube-controller-manager
    fresh_namespace
    kubectl -n lab create deployment blue --image=nginx --replicas=2
check:
- run: ps -eo args | grep '^kube-controller-manager\|^/usr/[a-z/]*bin/kube-controller-manager' | grep -vq -- -replicaset-controller
  missing: the replicaset controller is switched off
- run: test "$(kubectl -n lab get deployment blue -o jsonpath={.status.readyReplicas})" = 2
  missing: blue has not two ready pods
solve:
  kubeadm: sed -i 's/,-replicaset-controller//' /etc/kubernetes/manifests/kube-controller-manager.yaml
  systemd: |
    sed -i 's/--controllers=\S* //' /etc/systemd/system/kube-controller-manager.service
    systemctl daemon-reload
    systemctl restart kube-controller-manager
reset:
  kubeadm: |
    put_back
    drop_namespace
    until ps -eo args | grep '^kube-controller-manager' | grep -vq -- -replicaset-controller; do sleep 0.2; done
  systemd: |
    put_back
    systemctl daemon-reload
    systemctl restart kube-controller-manager
    drop_namespace
