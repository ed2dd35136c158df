- what: The engineer only puts the label back.
  run: |
    kubectl label node controlplane node-role.kubernetes.io/master=
    until kubectl -n lab logs customers --tail=1 | grep ' 200$'; do sleep 1; done
  complaint: does not survive another upgrade
- what: The engineer removes the agents, and lets the default route carry the pods' traffic.
  run: |
    kubectl -n route-system delete daemonset route-agent --cascade=foreground
    until kubectl -n lab logs customers --tail=1 | grep ' 200$'; do sleep 1; done
  complaint: a part of the cluster's network is not running
- what: The engineer gives the reflectors a label of their own.
  run: |
    kubectl label nodes node01 node02 lab.example/route-reflector=
    kubectl -n route-system patch daemonset route-reflector --type=json \
      -p '[{"op": "replace", "path": "/spec/template/spec/nodeSelector", "value": {"lab.example/route-reflector": ""}}]'
    until kubectl -n lab logs customers --tail=1 | grep ' 200$'; do sleep 1; done
