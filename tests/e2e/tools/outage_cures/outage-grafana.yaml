- what: The engineer only loads the catalog.
  run: |
    until kubectl -n lab rollout status deployment/shop --timeout=3s; do
      /opt/lab/load-catalog || true
    done
  complaint: does not survive a higher default priority
- what: The engineer takes the default class away from the platform team.
  run: kubectl delete priorityclass lab-medium
  complaint: the other teams need their default class
- what: The engineer forbids the pods of the default class to preempt.
  run: |
    kubectl delete priorityclass lab-medium
    kubectl create priorityclass lab-medium --value=2000 --global-default --preemption-policy=Never
    until kubectl -n lab rollout status deployment/shop --timeout=3s; do
      /opt/lab/load-catalog || true
    done
