- what: The engineer only removes the agents.
  run: |
    export KUBECONFIG=/etc/kubernetes/super-admin.conf
    systemctl restart kubelet
    until kubectl -n lab-telemetry delete daemonset --all; do sleep 1; done
    until kubectl -n lab-telemetry delete pods --all; do sleep 1; done
    until kubectl -n lab logs customers --tail=1 | grep ' 200$'; do sleep 1; done
  complaint: the same change takes the shop or kubectl down again
- what: The engineer removes the agents and switches priority and fairness on, but gives them no level of their own.
  run: |
    export KUBECONFIG=/etc/kubernetes/super-admin.conf
    until kubectl -n lab-telemetry delete daemonset --all; do sleep 1; done
    until kubectl -n lab-telemetry delete pods --all; do sleep 1; done
    sed -i /--enable-priority-and-fairness=false/d /etc/kubernetes/manifests/kube-apiserver.yaml
    until kubectl get --raw=/version -v=8 2>&1 | grep -i X-Kubernetes-Pf; do sleep 1; done
    until kubectl -n lab logs customers --tail=1 | grep ' 200$'; do sleep 1; done
  complaint: the same change takes the shop or kubectl down again
- what: The engineer scales the API server up.
  run: |
    sed -i '/--max-.*requests-inflight/d' /etc/kubernetes/manifests/kube-apiserver.yaml
    while pgrep -f -- '--max-requests-inflight=[1]0'; do sleep 1; done
    until kubectl get --raw=/readyz; do sleep 1; done
    until kubectl -n lab logs customers --tail=1 | grep ' 200$'; do sleep 1; done
