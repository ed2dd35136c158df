title: A scheduler that ends as soon as it starts
rows: [S03, S04, S05]
doctor: component-flag-invalid
alone: true
task: |
  Somebody edited the scheduler's command line, and since then it does not stay up. Read what it says when it ends,
  and repair the command line. Leader election must stay on.
hints:
- A container that has ended still has its log. `crictl ps -a`, then `crictl logs ID`; for a unit, `journalctl -u`.
- One flag is misspelt. `kube-scheduler --help` has all of them.
- It is --leader-elect=true.
setup:
  kubeadm: |
    keep /etc/kubernetes/manifests/kube-scheduler.yaml
    sed -i 's/--leader-elect=true/--leader-elekt=true/' /etc/kubernetes/manifests/kube-scheduler.yaml
    until [ -z "$(crictl ps -q --name kube-scheduler)" ] && crictl ps -aq --name kube-scheduler --state Exited | grep -q .; do sleep 0.2; done
  systemd: |
    keep /etc/systemd/system/kube-scheduler.service
    sed -i 's/--v=2/--leader-elekt=true --v=2/' /etc/systemd/system/kube-scheduler.service
    systemctl daemon-reload
    systemctl restart kube-scheduler
check:
- run: ps -eo args | grep '^kube-scheduler\|^/usr/[a-z/]*bin/kube-scheduler' | grep -vq -- elekt
  missing: kube-scheduler does not run with a good command line
- run: "! ps -eo args | grep '^kube-scheduler\\|^/usr/[a-z/]*bin/kube-scheduler' | grep -q -- --leader-elect=false"
  missing: leader election is switched off
- run: |
    test "$(kubectl -n kube-system get pods -l component=kube-scheduler -o jsonpath='{.items[*].status.phase}')" = Running ||
    systemctl is-active kube-scheduler
  missing: kube-scheduler is not reported as running
solve:
  kubeadm: |
    crictl logs $(crictl ps -aq --name kube-scheduler | head -1)
    sed -i 's/--leader-elekt/--leader-elect/' /etc/kubernetes/manifests/kube-scheduler.yaml
  systemd: |
    journalctl -u kube-scheduler -n 3 --no-pager
    sed -i 's/--leader-elekt=true //' /etc/systemd/system/kube-scheduler.service
    systemctl daemon-reload
    systemctl restart kube-scheduler
reset:
  kubeadm: |
    put_back
    until crictl ps -q --name kube-scheduler | grep -q .; do sleep 0.2; done
  systemd: |
    put_back
    systemctl daemon-reload
    systemctl restart kube-scheduler
