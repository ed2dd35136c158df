title: A pod is never scheduled
topic: troubleshooting
difficulty: medium
vary:
  cause:
  - manifest: /opt/aside/kube-scheduler.yaml
    stop_unit: systemctl disable --now kube-scheduler
    start_unit: systemctl enable --now kube-scheduler
  - manifest: /etc/kubernetes/manifests/.kube-scheduler.yaml
    stop_unit: |-
      systemctl disable --now kube-scheduler
      mv /etc/systemd/system/kube-scheduler.service{,.off}
      systemctl daemon-reload
    start_unit: |-
      mv /etc/systemd/system/kube-scheduler.service{.off,}
      systemctl daemon-reload
      systemctl enable --now kube-scheduler
  pod: [web, portal]
doctor: manifest-missing
alone: true
creates: [namespace/lab, ((cause.manifest))]
task: |
  The pod ((pod)) in the namespace lab stays Pending, without a node and without events. Find the component that should
  have chosen a node, and bring it back.
hints:
- Compare `kubectl get pods -n kube-system`, or the control plane's units, with the components that you expect.
- The scheduler is missing. Its manifest was moved away, or its unit was stopped.
- Move ((cause.manifest)) back to /etc/kubernetes/manifests/kube-scheduler.yaml. In a cluster of units, look for the unit's file in /etc/systemd/system, and enable it.
setup:
  kubeadm: |
    mkdir -p "$(dirname ((cause.manifest)))" && mv /etc/kubernetes/manifests/kube-scheduler.yaml ((cause.manifest))
    until [ -z "$(crictl ps -q --name kube-scheduler)" ]; do sleep 0.2; done
    fresh_namespace
    kubectl -n lab run ((pod)) --image=nginx
  systemd: |
    ((cause.stop_unit))
    fresh_namespace
    kubectl -n lab run ((pod)) --image=nginx
check:
- run: test -n "$(kubectl -n lab get pod ((pod)) -o jsonpath={.spec.nodeName})"
  missing: the pod ((pod)) of namespace lab has no node yet
- run: kubectl -n lab wait --for=condition=Ready --timeout=1s pod/((pod))
  missing: the pod ((pod)) of namespace lab is not Ready
- run: test "$(ps -eo args | grep -c '^kube-scheduler\|^/usr/[a-z/]*bin/kube-scheduler')" -ge 1
  missing: kube-scheduler does not run on this control plane
solve:
  kubeadm: mv ((cause.manifest)) /etc/kubernetes/manifests/kube-scheduler.yaml
  systemd: ((cause.start_unit))
explanation:
  approach: >
    A scheduler that finds no node writes an event. So a Pending pod without events has not been looked at. Check the
    scheduler's unit, or search for its manifest with `find /etc /opt -name '*kube-scheduler*'`.
  reason: >
    The scheduler handles all pods without a node as soon as it runs. The kubelet runs it only while its manifest is in
    the directory of static pods, under a name without a leading dot.
  mistake: >
    Setting nodeName starts this one pod, and leaves the cluster broken. If the manifest is really lost, `kubeadm init
    phase control-plane scheduler` writes a new one.
  manual: https://kubernetes.io/docs/concepts/scheduling-eviction/kube-scheduler/
