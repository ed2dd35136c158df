# A cluster whose metrics a pod can scrape. kubeadm lets these four components listen only on loopback.
apiVersion: kubette.io/v1alpha1
kind: Cluster
name: monitored
extraArgs:
  etcd: {listen-metrics-urls: "http://0.0.0.0:2381", metrics: extensive}
  kube-controller-manager: {bind-address: 0.0.0.0}
  kube-scheduler: {bind-address: 0.0.0.0}
kubeadmPatches:
- kind: KubeProxyConfiguration
  metricsBindAddress: 0.0.0.0:10249
