title: A drain that is refused
rows: [O12, O13]
needs: [node01, node02]
task: |
  node01 must be drained, but kubectl refuses: hr-app, in namespace lab, belongs to no controller and would be lost for
  ever. Turn it into a deployment hr-app with one pod (image nginx, label app=hr-app), and drain node01.
hints:
- What a drain evicts is made again elsewhere only if a controller does so.
- Make the deployment first, then delete the bare pod, then drain.
- The flag --ignore-daemonsets is needed too; --force would have lost the pod.
setup: |
  fresh_namespace
  kubectl -n lab run hr-app --image=nginx --labels=app=bare-hr-app --overrides='{"spec":{"nodeName":"node01"}}'
  kubectl -n lab wait --for=condition=Ready --timeout=60s pod/hr-app
check:
- run: test "$(kubectl get node node01 -o jsonpath={.spec.unschedulable})" = true
  missing: node01 still takes new pods
- run: test "$(kubectl -n lab get deployment hr-app -o jsonpath={.status.readyReplicas})" = 1
  missing: there is no deployment hr-app with a ready pod
- run: left=$(kubectl -n lab get pods --field-selector=spec.nodeName=node01 -o name) && test -z "$left"
  missing: pods of namespace lab are still on node01
solve: |
  kubectl -n lab create deployment hr-app --image=nginx
  kubectl -n lab delete pod hr-app --now
  kubectl drain node01 --ignore-daemonsets
reset: |
  kubectl uncordon node01
  drop_namespace
