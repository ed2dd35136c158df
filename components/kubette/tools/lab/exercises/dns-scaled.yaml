title: Names that nobody knows
rows: [P05]
doctor: dns-down
styles: [kubeadm]
task: |
  Pods reach each other by address, but no longer by name. Find out what became of the cluster's DNS, and bring it
  back with two replicas.
hints:
- "`kubectl -n kube-system get deployments`"
- It was scaled to nothing.
setup: kubectl -n kube-system scale deployment coredns --replicas=0
check:
- run: test "$(kubectl -n kube-system get deployment coredns -o jsonpath={.spec.replicas})" = 2
  missing: coredns does not have two replicas
- run: test "$(kubectl -n kube-system get deployment coredns -o jsonpath={.status.readyReplicas})" = 2
  missing: coredns has not two ready pods
solve: kubectl -n kube-system scale deployment coredns --replicas=2
reset: kubectl -n kube-system scale deployment coredns --replicas=2
