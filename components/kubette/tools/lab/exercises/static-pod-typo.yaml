title: A manifest that nobody can read
rows: [K06]
styles: [kubeadm]
needs: [node01]
doctor: manifest-unparsable
task: |
  /etc/kubernetes/manifests/status-page.yaml on node01 should be a static pod, and no such pod appears. Repair the
  file; the pod status-page-node01 must become Ready.
hints:
- Who reads that folder, and where does it write what it thinks of a file?
- "`journalctl -u kubelet | grep manifest` on node01 names the line."
- The line with `containers:` is not indented like its neighbours.
setup:
- node01: |
    printf '%s\n' 'apiVersion: v1' 'kind: Pod' 'metadata:' '  name: status-page' 'spec:' ' hostNetwork: false' '  containers:' '  - name: page' '    image: nginx' > /etc/kubernetes/manifests/status-page.yaml
check:
- run: kubectl wait --for=condition=Ready --timeout=1s pod/status-page-node01
  missing: there is no pod status-page-node01 that is Ready
solve:
- node01: |
    journalctl -u kubelet -n 50 --no-pager | grep manifest
    sed -i 's/^ hostNetwork/  hostNetwork/' /etc/kubernetes/manifests/status-page.yaml
reset:
- node01: rm -f /etc/kubernetes/manifests/status-page.yaml
