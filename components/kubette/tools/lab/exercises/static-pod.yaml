title: A pod of one machine's own
rows: [K06]
styles: [kubeadm]
needs: [node01]
task: |
  Make a static pod named static-web with the image nginx on node01. The API server shall only mirror it.
hints:
- The kubelet runs what it finds in a folder of its machine. Its configuration (/var/lib/kubelet/config.yaml) says which.
- "On the control plane, `kubectl run static-web --image=nginx --dry-run=client -o yaml` writes a manifest to begin with."
- Put that manifest into /etc/kubernetes/manifests on node01 (`kubette ssh node01`).
setup: kubectl delete pod static-web-node01 --ignore-not-found
check:
- run: kubectl wait --for=condition=Ready --timeout=1s pod/static-web-node01
  missing: there is no pod static-web-node01 that is Ready
- run: kubectl get pod static-web-node01 -o jsonpath='{.metadata.ownerReferences[0].kind}' | grep -q Node
  missing: static-web-node01 is no mirror of a static pod
- run: kubectl get pod static-web-node01 -o jsonpath='{.spec.containers[0].image}' | grep -Eq '(^|/)nginx([:@]|$)'
  missing: its image is not nginx
solve:
- node01: |
    cat > /etc/kubernetes/manifests/static-web.yaml <<EOF
    apiVersion: v1
    kind: Pod
    metadata:
      name: static-web
    spec:
      containers:
      - name: web
        image: nginx
    EOF
reset:
- node01: rm -f /etc/kubernetes/manifests/*web*.yaml
