- what: The engineer lets the webhook fail open.
  run: |
    systemctl restart kubelet
    until kubectl patch validatingwebhookconfiguration lab-policy --type=json \
      --patch '[{op: replace, path: /webhooks/0/failurePolicy, value: Ignore}]'; do sleep 1; done
  complaint: even while the policy's server is down
- what: The engineer takes the webhook out until the cluster is back, and then restores it as it was.
  run: |
    set_operations() {
      kubectl patch validatingwebhookconfiguration lab-policy --type=json \
        --patch "[{op: replace, path: /webhooks/0/rules/0/operations, value: $1}]"
    }
    systemctl restart kubelet
    until set_operations '[CONNECT]'; do sleep 1; done
    ssh node01 systemctl restart kubelet
    ssh node02 systemctl restart kubelet
    # A request to a Service reaches its pod only after the controller manager has published the new address.
    for service in lab-policy/policy lab/shop; do
      until kubectl -n "${service%/*}" get service "${service#*/}" \
        -o 'jsonpath={.spec.clusterIP} {.spec.ports[0].port}' |
        xargs timeout 2 bash -c 'exec 3<>/dev/tcp/$0/$1'; do sleep 1; done
    done
    until kubectl get --raw=/readyz; do sleep 1; done
    set_operations '[CREATE, UPDATE]'
  complaint: does not come back by itself
- what: The engineer replaces the webhook by a ValidatingAdmissionPolicy, which needs no server.
  run: |
    systemctl restart kubelet
    until kubectl delete validatingwebhookconfiguration lab-policy; do sleep 1; done
    cat >/tmp/policy.yaml <<'END'
    apiVersion: admissionregistration.k8s.io/v1
    kind: ValidatingAdmissionPolicy
    metadata: {name: no-load-balancers}
    spec:
      matchConstraints:
        resourceRules:
        - {operations: [CREATE, UPDATE], apiGroups: [""], apiVersions: [v1], resources: [services]}
      validations:
      - expression: request.namespace != "lab" || object.spec.type != "LoadBalancer"
    ---
    apiVersion: admissionregistration.k8s.io/v1
    kind: ValidatingAdmissionPolicyBinding
    metadata: {name: no-load-balancers}
    spec: {policyName: no-load-balancers, validationActions: [Deny]}
    END
    until kubectl apply -f /tmp/policy.yaml; do sleep 1; done
    ssh node01 systemctl restart kubelet
    ssh node02 systemctl restart kubelet
    until kubectl -n lab get service shop -o 'jsonpath={.spec.clusterIP}' |
      xargs timeout 2 bash -c 'exec 3<>/dev/tcp/$0/8080'; do sleep 1; done
    until kubectl get --raw=/readyz; do sleep 1; done
