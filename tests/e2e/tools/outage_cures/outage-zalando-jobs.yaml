- what: The engineer only deletes the Jobs.
  run: |
    kubectl -n lab delete jobs --all --cascade=foreground
    kubectl -n lab rollout status deployment shop
  complaint: pods still pile up
- what: The engineer suspends the export.
  run: |
    kubectl -n lab patch cronjob export --patch 'spec: {suspend: true}'
    kubectl -n lab delete jobs --all --cascade=foreground
    kubectl -n lab rollout status deployment shop
  complaint: must still be scheduled
- what: The engineer lets each run replace the one before it.
  run: |
    kubectl -n lab patch cronjob export --patch 'spec: {concurrencyPolicy: Replace}'
    kubectl -n lab delete jobs --all --cascade=foreground
    kubectl -n lab rollout status deployment shop
    until kubectl -n lab logs customers --tail=1 | grep ' 200$'; do sleep 1; done
