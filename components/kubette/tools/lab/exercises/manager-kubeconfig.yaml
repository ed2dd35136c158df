title: Replicas that are never made
rows: [C07, C09]
doctor: component-file-missing
alone: true
task: |
  A deployment was scaled and nothing happened. kube-controller-manager does not stay up. Find out which file it
  misses, and repair its command line.
hints:
- "`crictl ps -a` shows a container that has ended; a unit's last words are in its journal."
- A path on its command line has a typo. Look at what really is in that folder.
- On a kubeadm cluster it is /etc/kubernetes/controller-manager.conf, else /var/lib/kubernetes/kube-controller-manager.kubeconfig.
setup:
  kubeadm: |
    keep /etc/kubernetes/manifests/kube-controller-manager.yaml
    sed -i 's#--kubeconfig=/etc/kubernetes/controller-manager.conf#--kubeconfig=/etc/kubernetes/controler-manager.conf#' /etc/kubernetes/manifests/kube-controller-manager.yaml
    until [ -z "$(crictl ps -q --name kube-controller-manager)" ]; do sleep 0.2; done
  systemd: |
    keep /etc/systemd/system/kube-controller-manager.service
    sed -i 's#/kube-controller-manager.kubeconfig#/kube-controler-manager.kubeconfig#' /etc/systemd/system/kube-controller-manager.service
    systemctl daemon-reload
    systemctl restart kube-controller-manager
check:
- run: ps -eo args | grep '^kube-controller-manager\|^/usr/[a-z/]*bin/kube-controller-manager' | grep -v controler | grep -q kubeconfig
  missing: kube-controller-manager does not run with the right kubeconfig
- run: |
    test "$(kubectl -n kube-system get pods -l component=kube-controller-manager -o jsonpath='{.items[*].status.phase}')" = Running ||
    systemctl is-active kube-controller-manager
  missing: kube-controller-manager is not reported as running
solve:
  kubeadm: sed -i 's/controler-manager.conf/controller-manager.conf/' /etc/kubernetes/manifests/kube-controller-manager.yaml
  systemd: |
    sed -i 's/kube-controler-manager/kube-controller-manager/' /etc/systemd/system/kube-controller-manager.service
    systemctl daemon-reload
    systemctl restart kube-controller-manager
reset:
  kubeadm: |
    put_back
    until crictl ps -q --name kube-controller-manager | grep -q .; do sleep 0.2; done
  systemd: |
    put_back
    systemctl daemon-reload
    systemctl restart kube-controller-manager
