title: A pod that fits nowhere
rows: [S02]
doctor: pod-unschedulable
task: |
  The deployment big of namespace lab asks for more processors than any node has left. It needs a tenth of one. Make it run.
hints:
- "`kubectl -n lab describe pod` ends with the scheduler's reasons."
- requests, not limits, decide where a pod fits.
- kubectl -n lab set resources deployment big --requests=cpu=100m
setup: |
  fresh_namespace
  kubectl -n lab create deployment big --image=nginx
  kubectl -n lab set resources deployment big --requests=cpu=900
  until kubectl -n lab get pods -l app=big -o jsonpath='{.items[*].status.conditions[*].reason}' | grep -q Unschedulable; do sleep 0.2; done
check:
- run: test "$(kubectl -n lab get deployment big -o jsonpath='{.spec.template.spec.containers[0].resources.requests.cpu}')" = 100m
  missing: big does not request a tenth of a processor
- run: kubectl -n lab rollout status deployment/big --timeout=1s
  missing: the rollout of big is not finished
solve: kubectl -n lab set resources deployment big --requests=cpu=100m
reset: drop_namespace
