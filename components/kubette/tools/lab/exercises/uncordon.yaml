title: A node that gets nothing
rows: [O06, O07, O08]
needs: [node01]
doctor: node-cordoned
task: |
  node01 was serviced last night and is back, but no new pod is put on it. Put it into service again.
hints:
- "`kubectl get nodes`: what stands beside Ready?"
- A drained node stays cordoned until somebody takes that back.
- kubectl uncordon node01
setup: kubectl cordon node01
check:
- run: kubectl get node node01 --no-headers | grep -v SchedulingDisabled
  missing: node01 is still SchedulingDisabled
solve: kubectl uncordon node01
reset: kubectl uncordon node01
