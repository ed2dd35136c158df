# Ways to break a cluster, by the component that they hit. breakages.py explains the keys.

kubelet:
- name: kubelet-stopped
  script: systemctl stop kubelet
  line: Stopped
  cause: kubelet-not-running
  lasts: false
  restarts: false
  cure: kubelet-not-running start-unit
- name: kubelet-binary-path
  script: drop_in kubelet ExecStart= ExecStart=/usr/local/bin/kubelet
  line: status=203
  cause: /usr/local/bin/kubelet
- name: kubelet-not-executable
  script: write /opt/kubelet text; drop_in kubelet ExecStart= ExecStart=/opt/kubelet
  line: status=203
  cause: /opt/kubelet
- name: kubelet-as-nobody
  script: drop_in kubelet User=nobody
  line: command failed
  cause: User=nobody
- name: kubelet-unknown-flag
  script: kubelet_flag --node-lables=a=b
  line: unknown flag
  cause: node-lables
- name: kubelet-removed-flag
  script: kubelet_flag --network-plugin=cni
  line: unknown flag
  cause: network-plugin
- name: kubelet-forbidden-label
  script: kubelet_flag --node-labels=node-role.kubernetes.io/worker=
  line: command failed
  cause: node-role.kubernetes.io/worker
- name: kubelet-other-name
  script: kubelet_flag --hostname-override=stranger
  line: Unable to register node
  cause: stranger
- name: kubelet-config-path
  script: drop_in kubelet Environment=KUBELET_CONFIG_ARGS=--config=/var/lib/kubelet/conf.yaml
  line: command failed
  cause: conf.yaml
- name: kubelet-config-syntax
  script: |
    edit $config '1a maxPods: 1: 2'
  line: command failed
  cause: config.yaml
- name: kubelet-config-type
  script: setting maxPods many
  line: command failed
  cause: maxPods
- name: kubelet-config-version
  script: setting apiVersion kubelet.config.k8s.io/v2
  line: command failed
  cause: kubelet.config.k8s.io/v2
- name: kubelet-config-range
  script: setting imageGCHighThresholdPercent 150
  line: command failed
  cause: imageGCHighThresholdPercent
- name: kubelet-feature-gate
  script: |
    setting featureGates '{Teleport: true}'
  line: Teleport
  cause: Teleport
- name: kubelet-client-ca-path
  script: edit $config s/ca.crt/WRONG-CA.crt/
  line: command failed
  cause: WRONG-CA.crt
- name: kubelet-client-ca-other
  script: write $pki/other.crt "$(cat /root/judge/front-proxy-ca.crt)"; edit $config s/ca.crt/other.crt/
  line: Unable to authenticate
  cause: other.crt
- name: kubelet-runtime-socket
  script: setting containerRuntimeEndpoint unix:///run/wrong.sock
  line: command failed
  cause: wrong.sock
- name: kubelet-port-taken
  script: setting port 10256
  line: Failed to listen
  cause: '10256'
- name: kubelet-on-loopback
  script: setting address 127.0.0.1
  line: Starting to listen
  cause: 127.0.0.1
- name: kubelet-serving-unapproved
  script: setting serverTLSBootstrap true
  line: no serving certificate
  cause: serverTLSBootstrap
  undo: kubectl delete csr --field-selector=spec.signerName=kubernetes.io/kubelet-serving
  cure: kubelet-certificate-pending approve-serving-request
- name: kubelet-serving-path
  script: setting tlsCertFile $pki/none.crt; setting tlsPrivateKeyFile $pki/none.key
  line: ^E.*none.crt
  cause: none.crt
- name: kubelet-no-debugging
  script: setting enableDebuggingHandlers false
  line: Started kubelet"
  cause: enableDebuggingHandlers
- name: kubelet-server-port
  script: edit $kubeconfig s/:6443/:6553/
  line: Unable to register node
  cause: '6553'
  cure: kubeconfig-server-wrong set-server
  works: kubelet_works
- name: kubelet-server-ca
  script: trust_stranger $kubeconfig
  line: Unable to register node
  cause: kubeconfig-ca-mismatch
  cure: kubeconfig-ca-mismatch sign-worker-kubelet
  works: kubelet_works
- name: kubelet-kubeconfig-missing
  script: remove $kubeconfig
  line: command failed
  cause: /kubelet.conf
  cure: node-not-joined sign-worker-kubelet
  works: kubelet_works
- name: kubelet-kubeconfig-syntax
  script: |
    edit $kubeconfig '1a a: b: c'
  line: command failed
  cause: /kubelet.conf
- name: kubelet-standalone
  script: drop_in kubelet Environment=KUBELET_KUBECONFIG_ARGS=
  line: command failed
  cause: --kubeconfig
- name: kubelet-certificate-expired
  script: sign /var/lib/kubelet/pki/kubelet-client-current.pem /root/judge/ca -1
  line: is expired
  cause: certificate-expired
  cure: certificate-expired sign-worker-kubelet
  works: kubelet_works
- name: kubelet-certificate-missing
  script: remove /var/lib/kubelet/pki/kubelet-client-current.pem
  line: unable to read client-cert
  cause: kubelet-client-current.pem
- name: kubelet-certificate-stranger
  script: sign /var/lib/kubelet/pki/kubelet-client-current.pem /root/judge/front-proxy-ca 300
  line: Unable to register node
  cause: kubelet-client
  cure: certificate-signer-wrong sign-worker-kubelet
  works: kubelet_works
- name: kubelet-reserves-too-much
  script: |
    setting systemReserved '{memory: 900Ti}'
  line: invalid Node Allocatable
  cause: reservation
- name: kubelet-foreign-address
  script: kubelet_flag --node-ip=192.0.2.7
  line: Failed to set some node status
  cause: 192.0.2.7
- name: kubelet-eviction-signal
  script: edit $config s/memory.available/memory.free/
  line: command failed
  cause: memory.free
- name: static-pod-undefined-volume
  script: |
    write /etc/kubernetes/manifests/web.yaml 'apiVersion: v1' 'kind: Pod' 'metadata: {name: web}' \
      'spec: {containers: [{name: web, image: nginx, volumeMounts: [{name: pages, mountPath: /pages}]}]}'
  line: Could not process manifest
  cause: pages
  restarts: false
- name: static-pod-number-argument
  script: |
    write /etc/kubernetes/manifests/nap.yaml 'apiVersion: v1' 'kind: Pod' 'metadata: {name: nap}' \
      'spec: {containers: [{name: nap, image: busybox, command: [sleep, 1000]}]}'
  line: Could not process manifest
  cause: cannot unmarshal number
  restarts: false
- name: kubelet-resolv-conf
  script: setting resolvConf /etc/none.conf; systemctl restart kubelet; new_pod new
  line: Error syncing pod.*new-
  cause: none.conf
  restarts: false
- name: own-kubelet-certificate-expired
  machine: controlplane
  script: sign /var/lib/kubelet/pki/kubelet-client-current.pem /root/judge/ca -1
  cure: certificate-expired sign-own-kubelet
  works: kubelet_works
- name: own-kubelet-kubeconfig-missing
  machine: controlplane
  script: remove $kubeconfig
  cure: node-not-joined sign-own-kubelet
  works: kubelet_works
- name: kubelet-as-administrator
  machine: controlplane
  script: keep $kubeconfig; cp /etc/kubernetes/admin.conf $kubeconfig
- name: swap-on
  script: |
    fallocate -l 2M /swapfile; chmod 600 /swapfile; mkswap /swapfile
    edit /etc/fstab '$a /swapfile none swap sw 0 0'
    systemctl restart kubette-fstab
  cure: kubelet-not-running turn-swap-off
  works: swapon -a; test -z "$(swapon)"; kubelet_works
- name: kubelet-not-reloaded
  script: write /etc/systemd/system/kubelet.service.d/80-mine.conf '[Service]' Environment=MINE=yes
  cure: unit-file-changed reload-unit
  works: systemctl show kubelet -p Environment | grep MINE=yes; kubelet_works
- name: kubelet-disabled
  script: systemctl disable kubelet
  restarts: false
  cure: unit-disabled enable-unit
  works: systemctl is-enabled kubelet
- name: kubelet-masked
  script: systemctl mask --now kubelet
  restarts: false
  cure: unit-disabled unmask-unit
- name: node-cordoned
  script: kubectl cordon $node
  restarts: false
  cure: node-cordoned uncordon
  works: schedules
- name: node-deleted
  script: kubectl drain $node --force --ignore-daemonsets --grace-period=1; kubectl delete node $node
  restarts: false
  cure: node-missing register-node
  works: schedules
  undo: new_pod witness
- name: node-reset
  script: kubeadm reset --force
  restarts: false
  cure: node-not-joined join-worker
  works: kubelet_works

containerd:
- name: runtime-stopped
  script: systemctl stop containerd
  line: Skipping pod synchronization
  cause: container-runtime-not-running
  lasts: false
  log: kubelet
  restarts: false
  cure: container-runtime-not-running start-unit
  works: kubectl exec witness-$node -- true
- name: runtime-binary-path
  script: |
    drop_in containerd ExecStart= ExecStart=/opt/containerd
    systemctl restart containerd || systemctl restart kubelet
  line: command failed
  cause: /opt/containerd
  log: kubelet
  restarts: false
- name: runtime-config-syntax
  script: edit /etc/containerd/config.toml '1i [oops'; systemctl restart containerd || systemctl restart kubelet
  line: failed to load TOML
  cause: config.toml
  restarts: false
- name: runtime-cri-disabled
  script: |
    edit /etc/containerd/config.toml $'1i disabled_plugins = ["io.containerd.grpc.v1.cri"]\n/^disabled_plugins/d'
    systemctl restart containerd
    systemctl restart kubelet
  line: command failed
  cause: disabled_plugins
  log: kubelet
  restarts: false
- name: cni-config-missing
  script: remove /etc/cni/net.d/*
  line: Container runtime network not ready
  cause: cni-broken
  log: kubelet
  restarts: false
  lasts: false  # The runtime writes its own file again when the kubelet tells it the pod CIDR.
- name: cni-plugin-missing
  script: |
    write /etc/cni/net.d/00-old.conflist '{"cniVersion":"0.4.0","name":"old","plugins":[{"type":"weave-net"}]}'
    new_pod new
  line: Error syncing pod.*CreatePodSandbox
  cause: weave-net
  log: kubelet
  restarts: false

kube-scheduler:
- name: scheduler-command
  script: edit $manifest 's/- kube-scheduler$/- kube-schedulerrr/'
  line: Error syncing pod.*executable file
  cause: kube-schedulerrr
  log: kubelet
- name: scheduler-image
  script: |
    edit $manifest 's/(image: .*):v.*/\1:v9.9.9/; s/IfNotPresent/Never/'
  line: Error syncing pod.*ErrImage
  cause: v9.9.9
  log: kubelet
- name: scheduler-unknown-flag
  script: flag --leader-elct=true
  line: unknown flag
  cause: leader-elct
- name: scheduler-kubeconfig-path
  script: flag --kubeconfig=/etc/kubernetes/sched.conf
  line: sched.conf
  cause: sched.conf
- name: scheduler-config-path
  script: flag --config=/etc/kubernetes/none.yaml
  line: none.yaml
  cause: none.yaml
- name: scheduler-port-taken
  script: flag --secure-port=10257
  line: already in use
  cause: '10257'
- name: scheduler-server-port
  script: edit /etc/kubernetes/scheduler.conf s/:6443/:6444/
  line: 'failed to list .v1.Node:'
  cause: '6444'
  cure: kubeconfig-server-wrong set-server
  works: schedules
- name: scheduler-certificate-expired
  script: sign_embedded /etc/kubernetes/scheduler.conf $pki/ca -1
  line: 'failed to list .v1.Node:'
  cause: certificate-expired
- name: scheduler-manifest-syntax
  script: |
    edit $manifest '1a a: b: c'
  line: Could not process manifest
  cause: manifest-unparsable
  log: kubelet
- name: scheduler-volume-type
  script: edit $manifest s/FileOrCreate/Directory/
  line: hostPath type check failed
  cause: not a directory
  log: kubelet
- name: scheduler-certificate-stranger
  script: sign_embedded /etc/kubernetes/scheduler.conf $pki/front-proxy-ca 300
  cure: kubeconfig-client-unknown renew-kubeconfig
  works: schedules
- name: scheduler-renewed-without-restart
  script: |
    sign_embedded /etc/kubernetes/scheduler.conf $pki/ca -1
    draft_manifest; install_manifest
    until crictl logs --tail=5 "$(crictl ps -q --name $target)" 2>&1 | grep Unauthorized; do sleep 1; done
    kubeadm certs renew scheduler.conf
  restarts: false
  cure: certificate-not-loaded restart-components
  works: schedules
- name: scheduler-manifest-copy
  script: sed 's/--leader-elect=/--leader-elct=/' $manifest >/etc/kubernetes/manifests/kube-scheduler.yaml.bak
  cure: manifest-duplicate move-manifests-aside
  works: schedules
- name: scheduler-unit-stopped
  style: systemd
  script: systemctl stop kube-scheduler
  restarts: false
  cure: unit-not-running start-unit
  works: schedules

kube-proxy:
- name: proxy-kubeconfig-path
  script: proxy_config s,/kubeconfig.conf,/none.conf,
  line: command failed
  cause: none.conf
- name: proxy-config-name
  script: proxy_config 's/^  config.conf:/  configuration.conf:/'
  line: command failed
  cause: config.conf
- name: proxy-deleted
  script: |
    proxy_config 's/oomScoreAdj: .*/oomScoreAdj: -998/'
    kubectl -n kube-system delete daemonset kube-proxy --cascade=foreground
  cure: kube-proxy-missing install-proxy
  works: serves_new_service; kubectl -n kube-system get configmap kube-proxy -o yaml | grep 'oomScoreAdj. -998'

kube-controller-manager:
- name: manager-kubeconfig-path
  script: flag --kubeconfig=/etc/kubernetes/manager-XXXX.conf
  line: XXXX
  cause: XXXX
- name: manager-volume-path
  script: |
    edit $manifest 's,path: /etc/kubernetes/pki,path: /etc/kubernetes/WRONG-PKI,'
  line: no such file
  cause: WRONG-PKI
- name: manager-unknown-controller
  script: flag --controllers=deploymnt
  line: deploymnt
  cause: deploymnt
- name: manager-server-ca
  script: trust_stranger /etc/kubernetes/controller-manager.conf
  line: unknown authority
  cause: kubeconfig-ca-mismatch
  cure: kubeconfig-ca-mismatch renew-kubeconfig
  works: reconciles
- name: manager-certificate-expired
  script: sign_embedded /etc/kubernetes/controller-manager.conf $pki/ca -1
  line: Unauthorized
  cause: certificate-expired
- name: manager-signing-key
  script: flag --cluster-signing-key-file=$pki/none.key
  line: ^E.*none.key
  cause: none.key
- name: manager-cluster-cidr
  script: flag --cluster-cidr=10.99.0.0/16
  line: ^E.*out the range
  cause: 10.99.0.0
- name: manager-manifest-missing
  script: remove /etc/kubernetes/manifests/$target.yaml
  restarts: false
  cure: manifest-missing write-manifest
  works: reconciles; diff <(grep -e '- --' /etc/kubernetes/manifests/$target.yaml) <(grep -e '- --' /root/judge/manifests/$target.yaml)

kube-apiserver:
- name: apiserver-unknown-flag
  script: flag --this-is-wrong=1
  line: unknown flag
  cause: this-is-wrong
- name: apiserver-authorization-mode
  script: flag --authorization-mode=Node,RBCA
  line: RBCA
  cause: RBCA
- name: apiserver-admission-plugin
  script: flag --enable-admission-plugins=PodSecurityPolicy
  line: PodSecurityPolicy
  cause: PodSecurityPolicy
- name: apiserver-certificate-path
  script: flag --tls-cert-file=$pki/none.crt
  line: none.crt
  cause: none.crt
- name: apiserver-key-mismatch
  script: flag --tls-private-key-file=$pki/sa.key
  line: does not match
  cause: sa.key
- name: apiserver-audit-policy
  script: |
    write /etc/kubernetes/audit-policy.yaml 'apiVersion: audit.k8s.io/v1beta1' 'kind: Policy'
  line: command failed
  cause: audit-policy
- name: apiserver-etcd-port
  script: flag --etcd-servers=https://127.0.0.1:2399
  line: createTransport.*refused
  cause: '2399'
  hold_s: 30
- name: apiserver-etcd-ca
  script: flag --etcd-cafile=$pki/ca.crt
  line: createTransport.*x509
  cause: etcd-cafile
  hold_s: 30
- name: apiserver-certificate-expired
  script: sign $pki/apiserver.crt $pki/ca -1
  line: Failed to ensure lease.*expired
  cause: certificate-expired
  log: kubelet
  cure: certificate-expired renew-certificates
- name: apiserver-client-ca
  script: flag --client-ca-file=$pki/etcd/ca.crt
  line: Unable to authenticate
  cause: client-ca-file
- name: apiserver-kubelet-client-expired
  script: sign $pki/apiserver-kubelet-client.crt $pki/ca -1
  line: Unable to authenticate
  cause: certificate-expired
  log: kubelet
- name: admin-certificate-expired
  script: sign_embedded /etc/kubernetes/admin.conf $pki/ca -1
  line: Unable to authenticate
  cause: certificate-expired
  restarts: false
  ask: kubectl --kubeconfig=/etc/kubernetes/admin.conf get nodes
- name: apiserver-certificate-without-endpoint
  script: remove $pki/apiserver.{crt,key}; kubeadm init phase certs apiserver --apiserver-cert-extra-sans=kept.example
  cure: apiserver-certificate-names add-serving-names
  works: kubectl get nodes; kubectl get nodes --tls-server-name=kept.example
- name: service-account-key-replaced
  script: remove $pki/sa.{key,pub}; kubeadm init phase certs sa
  cure: client-refused restart-system-pods
  works: serves_new_service

# The judge may be etcd 3.4, which needs --logger=zap to log as later releases do.
etcd:
- name: etcd-unknown-flag
  script: flag --data-dri=/var/lib/etcd
  line: not defined
  cause: data-dri
- name: etcd-certificate-path
  script: flag --logger=zap; flag --peer-cert-file=$pki/etcd/none.crt
  line: 'none.crt: no such'
  cause: none.crt
- name: etcd-listen-address
  script: flag --logger=zap; flag --listen-peer-urls=https://192.0.2.1:2380
  line: cannot assign
  cause: 192.0.2.1
- name: etcd-data-readable
  script: chmod 755 /var/lib/etcd
  restarts: false
  cure: etcd-data-dir-open make-private
  works: test "$(stat -c %a /var/lib/etcd)" = 700
- name: etcd-full
  script: |
    draft_manifest; flag --quota-backend-bytes=16000000; install_manifest
    until pgrep -f '^etcd.*quota-backend' && local_etcd endpoint health; do sleep 1; done
    until local_etcd alarm list | grep NOSPACE; do head -c 1000000 /dev/zero | local_etcd put filler || true; done
  restarts: false
  cure: etcd-alarm free-etcd-space
  works: kubectl annotate namespace default --overwrite tried=$RANDOM
- name: etcd-restored-under-api-server
  style: systemd
  script: |
    save_unit_etcd
    kubectl create configmap lost
    restore_unit_etcd
  restarts: false
  cure: apiserver-stale-after-restore restart-components
  works: kubectl get configmaps -o name >/root/judge/listed; ! grep lost /root/judge/listed
- name: etcd-restored-under-clients
  style: systemd
  script: |
    save_unit_etcd
    printf -- '---\n{apiVersion: v1, kind: ConfigMap, metadata: {name: later-%s}}\n' $(seq 600) | kubectl create -f -
    systemctl stop kube-apiserver
    restore_unit_etcd
    systemctl start kube-apiserver
  restarts: false
  cure: clients-stale-after-restore restart-api-clients
  works: schedules && reconciles
- name: etcd-data-of-root
  style: systemd
  script: |
    id etcd || useradd --system etcd
    systemctl stop etcd
    chown -R etcd /etc/etcd
    drop_in etcd User=etcd StateDirectory=
    systemctl start --no-block etcd
  restarts: false
  cure: etcd-data-dir-wrong give-data-to-etcd
  works: kubectl get --raw=/readyz --request-timeout=5s

cluster:
- name: key-readable
  script: chmod 644 $pki/ca.key
  cure: key-permissions make-private
  works: test "$(stat -c %a $pki/ca.key)" = 600
- name: certificate-near-its-end
  script: near_its_end $pki/front-proxy-client $pki/front-proxy-ca
  cure: certificate-expiring renew-certificates
  works: openssl x509 -checkend 8640000 -in $pki/front-proxy-client.crt; schedules
- name: admin-copy-expired
  script: sign_embedded /root/.kube/config $pki/ca -1
  cure: certificate-expired copy-admin-kubeconfig
  works: KUBECONFIG= kubectl get nodes
- name: admin-copy-of-earlier-cluster
  script: trust_stranger /root/.kube/config
  cure: kubeconfig-ca-mismatch copy-admin-kubeconfig
  works: KUBECONFIG= kubectl get nodes
- name: admin-binding-deleted
  script: kubectl delete clusterrolebinding kubeadm:cluster-admins --wait=false
  cure: administrator-forbidden bind-administrators
- name: dns-scaled-down
  script: kubectl -n kube-system scale deployment coredns --replicas=0
  cure: dns-down scale-dns
  works: resolves
- name: dns-deleted
  script: kubectl -n kube-system delete deployment/coredns service/kube-dns
  cure: dns-down install-dns
  works: resolves
- name: two-bad-rollouts
  script: |
    kubectl create deployment web --image=nginx
    kubectl rollout status deployment/web
    for image in ngnix ngixn; do
      kubectl set image deployment/web nginx=$image
      until kubectl get replicasets -o wide | grep $image; do sleep 1; done
    done
    kubectl patch deployment web -p '{"spec": {"progressDeadlineSeconds": 2}}'
  cure: rollout-stuck undo-rollout
  works: kubectl rollout status deployment/web --timeout=5s
  undo: kubectl delete deployment web

host:
- name: machine-stopped
  machine: node01
  script: kubette machine stop node01 --name $cluster
  cure: machine-off start-machine
- name: machine-paused
  machine: node01
  script: kubette machine pause node01 --name $cluster
  cure: machine-off resume-machine
- name: fault-unhealed
  machine: node01
  script: kubette chaos pause kubelet node01 --name $cluster
  cure: fault-injected heal-faults
- name: cluster-stopped
  script: kubette down --name $cluster
  cure: cluster-stopped start-cluster
