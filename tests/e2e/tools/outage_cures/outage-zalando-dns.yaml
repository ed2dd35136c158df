- what: The partner recovers by itself, and nothing else changes.
  run: |
    kubectl -n lab exec deployment/partner -- rm /tmp/down
    kubectl -n kube-system rollout restart deployment coredns
    kubectl -n kube-system rollout status deployment coredns
  complaint: must stay up while it does not
- what: The engineer sends the visitors away.
  run: |
    kubectl -n lab scale deployment visitors --replicas=0
    kubectl -n kube-system rollout restart deployment coredns
    kubectl -n kube-system rollout status deployment coredns
  complaint: the visitors or the partner are gone
- what: CoreDNS keeps its limit, and refuses the queries for the partner that it cannot hold.
  run: |
    kubectl -n kube-system get configmap coredns -o 'jsonpath={.data.Corefile}' |
      sed -E 's/^    forward \. [0-9a-f.:]+$/& {\n        max_concurrent 20\n    }/' >/tmp/Corefile
    kubectl -n kube-system create configmap coredns --from-file=/tmp/Corefile --dry-run=client -o yaml | kubectl replace -f -
    kubectl -n kube-system rollout restart deployment coredns
    kubectl -n kube-system rollout status deployment coredns
