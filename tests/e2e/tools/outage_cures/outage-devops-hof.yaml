- what: The engineer only deletes the pods, so that they move to the new node.
  run: |
    kubectl -n lab delete pods -l app=shop
    until /opt/lab/balancer-status; do sleep 1; done
  complaint: does not retire a node without an interruption
- what: The engineer only mends the budget, and lets the drain finish.
  run: |
    kubectl -n lab patch poddisruptionbudget shop -p '{"spec": {"minAvailable": 1}}'
    /opt/lab/retire-node node01
  complaint: does not retire a node without an interruption
- what: The engineer mends the budget, and lets every node forward to every pod.
  run: |
    kubectl -n lab patch poddisruptionbudget shop -p '{"spec": {"minAvailable": 1}}'
    kubectl -n lab patch service shop -p '{"spec": {"externalTrafficPolicy": "Cluster"}}'
    until /opt/lab/balancer-status; do sleep 1; done
