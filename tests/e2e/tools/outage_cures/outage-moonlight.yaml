- what: The engineer runs one replica, which no node crashes from.
  run: |
    kubectl -n lab scale deployment shop --replicas=1
  complaint: two ready replicas
- what: The replicas must be apart, and a release finds no node for its extra pod.
  run: |
    kubectl -n lab scale deployment shop --replicas=0
    kubectl -n lab patch deployment shop --patch '{"spec": {"template": {"spec": {"affinity": {"podAntiAffinity": {
      "requiredDuringSchedulingIgnoredDuringExecution": [
        {"labelSelector": {"matchLabels": {"app": "shop"}}, "topologyKey": "kubernetes.io/hostname"}]}}}}}}'
    kubectl -n lab scale deployment shop --replicas=2
    kubectl -n lab rollout status deployment shop
  complaint: a new release does not finish
- what: The engineer separates the replicas by hand.
  run: |
    kubectl -n lab scale deployment shop --replicas=0
    kubectl -n lab wait pods -l app=shop --for=delete --timeout=200s
    kubectl wait nodes node01 --for=condition=Ready
    kubectl -n lab scale deployment shop --replicas=1
    kubectl -n lab rollout status deployment shop
    kubectl cordon node01
    kubectl -n lab scale deployment shop --replicas=2
    kubectl -n lab rollout status deployment shop
    kubectl uncordon node01
  complaint: takes the shop down
- what: A topology spread constraint counts the pods of all releases, and an update adds no extra pod.
  run: |
    kubectl -n lab patch deployment shop --patch '{"spec": {
      "strategy": {"rollingUpdate": {"maxSurge": 0, "maxUnavailable": 1}},
      "template": {"spec": {"topologySpreadConstraints": [{
        "maxSkew": 1, "topologyKey": "kubernetes.io/hostname", "whenUnsatisfiable": "DoNotSchedule",
        "labelSelector": {"matchLabels": {"app": "shop"}}}]}}}}'
    kubectl -n lab rollout status deployment shop
