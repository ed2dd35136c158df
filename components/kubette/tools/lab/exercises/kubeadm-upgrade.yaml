title: Upgrade a cluster with kubeadm
topic: architecture
difficulty: hard
vary:
  version: [1.37.1, 1.37.0]
styles: [kubeadm]
needs: [node01]
alone: true
stacked: true
requires:
- run: "! hostname -i | grep -q :"
  missing: it needs a cluster that uses IPv4
task: |
  For this task, the control plane and node01 form a new cluster of Kubernetes v1.36. Upgrade it to v((version)),
  including both kubelets. Both nodes must take pods again afterwards. Use kubectl on the control plane.
hints:
- Each minor release has its own repository, in /etc/apt/sources.list.d/kubernetes.list. Upgrade the package kubeadm first.
- The control plane needs `kubeadm upgrade apply`, and a worker needs `kubeadm upgrade node`.
- Drain each node, upgrade and restart its kubelet, and uncordon it. The new kubelet restarts its static pods, so the API is away for a moment.
setup: |
  # kubeadm cannot downgrade a cluster, and the learner's probably has the newest release.
  tear_down
  older="sed -i 's#/v1\.[0-9]*/deb#/v1.36/deb#' /etc/apt/sources.list.d/kubernetes.list && apt-get update"
  older="$older && apt-get install -y --allow-downgrades --allow-change-held-packages kubeadm=1.36.5-1.1 kubelet=1.36.5-1.1"
  sh -c "$older"
  ssh node01 "$older"
  kubeadm init --kubernetes-version=v1.36.5 --pod-network-cidr=10.244.0.0/16
  mkdir -p ~/.kube && cp /etc/kubernetes/admin.conf ~/.kube/config
  ssh node01 $(kubeadm token create --print-join-command)
  kubectl wait --for=condition=Ready --timeout=120s nodes --all
check:
- run: test "$(kubeadm version -o short)" = v((version))
  missing: the control plane does not have kubeadm v((version))
- run: timeout 10 kubectl get --raw=/version | grep -q '"v((version))"'
  missing: the API server does not run v((version))
- run: test "$(kubectl -n kube-system get pods -o 'jsonpath={.items[*].spec.containers[*].image}' | grep -o '/kube-[a-z-]*:[^ ]*' | cut -d ':' -f 2 | sort -u)" = v((version))
  missing: the controller manager, the scheduler or kube-proxy does not run v((version))
- run: kubectl get node "$(hostname)" | grep -q ' Ready .* v((version))$'
  missing: the control plane is not Ready and uncordoned with a kubelet of v((version))
- run: kubectl get node node01 | grep -q ' Ready .* v((version))$'
  missing: node01 is not Ready and uncordoned with a kubelet of v((version))
solve:
- |
  sed -i s/v1.36/v1.37/ /etc/apt/sources.list.d/kubernetes.list
  apt-get update && apt-get install -y --allow-change-held-packages kubeadm=((version))-1.1
  kubeadm upgrade apply v((version)) --yes
  kubectl drain $(hostname) --ignore-daemonsets
  apt-get install -y --allow-change-held-packages kubelet=((version))-1.1
  systemctl daemon-reload && systemctl restart kubelet
  until kubectl get node $(hostname) | grep v((version)); do sleep 1; done
  kubectl uncordon $(hostname)
  kubectl drain node01 --ignore-daemonsets
- node01: |
    sed -i s/v1.36/v1.37/ /etc/apt/sources.list.d/kubernetes.list
    apt-get update && apt-get install -y --allow-change-held-packages kubeadm=((version))-1.1
    kubeadm upgrade node
    apt-get install -y --allow-change-held-packages kubelet=((version))-1.1
    systemctl daemon-reload && systemctl restart kubelet
- kubectl uncordon node01
explanation:
  approach: >
    Switch the package repository to v1.37, and find the package's version with `apt-cache madison kubeadm`. With the
    new kubeadm, `kubeadm upgrade plan` shows what will change.
  reason: >
    kubeadm replaces the static pods and the add-ons, but the kubelets are packages that you upgrade yourself. The
    control plane goes first, because a kubelet must not be newer than the API server.
  mistake: >
    `kubectl get nodes` shows the kubelets' versions, so it does not change after `kubeadm upgrade apply`. People also
    forget to restart a kubelet, or to uncordon its node.
  manual: https://kubernetes.io/docs/tasks/administer-cluster/kubeadm/kubeadm-upgrade/
