# A Prometheus that scrapes every component of manifests/clusters/monitored.yaml, with one alert (docs/monitoring.md).
# It finds its targets through these headless Services, because Debian's build cannot ask the API for them.
apiVersion: v1
kind: Service
metadata: {name: all-nodes, namespace: kube-system}
spec: {clusterIP: None, publishNotReadyAddresses: true, selector: {k8s-app: kube-proxy}}
---
apiVersion: v1
kind: Service
metadata: {name: control-planes, namespace: kube-system}
spec: {clusterIP: None, publishNotReadyAddresses: true, selector: {component: kube-apiserver}}
---
apiVersion: v1
kind: Service
metadata: {name: dns-servers, namespace: kube-system}
spec: {clusterIP: None, publishNotReadyAddresses: true, selector: {k8s-app: kube-dns}}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: prometheus, namespace: default}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: prometheus}
rules:
- {apiGroups: [""], resources: [nodes/metrics], verbs: [get]}
- {nonResourceURLs: [/metrics, /metrics/*], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: prometheus}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: prometheus}
subjects: [{kind: ServiceAccount, name: prometheus, namespace: default}]
---
apiVersion: v1
kind: ConfigMap
metadata: {name: prometheus, namespace: default}
data:
  rules.yaml: |
    groups:
    - name: example
      rules:
      - alert: PodFitsNowhere
        expr: sum(scheduler_pending_pods{queue!="gated"}) > 0
        for: 15m
  prometheus.yaml: |
    global: {scrape_interval: 5s, evaluation_interval: 5s}
    rule_files: [rules.yaml]
    scrape_configs:
    - job_name: kubelet
      <<: &secure
        scheme: https
        # The kubelets, the scheduler and the controller manager sign their own certificates.
        tls_config: {insecure_skip_verify: true}
        authorization: {credentials_file: /var/run/secrets/kubernetes.io/serviceaccount/token}
      dns_sd_configs: [{names: [all-nodes.kube-system.svc.cluster.local], type: A, port: 10250}]
    - job_name: kubelet-cadvisor
      <<: *secure
      metrics_path: /metrics/cadvisor
      dns_sd_configs: [{names: [all-nodes.kube-system.svc.cluster.local], type: A, port: 10250}]
    - job_name: kubelet-probes
      <<: *secure
      metrics_path: /metrics/probes
      dns_sd_configs: [{names: [all-nodes.kube-system.svc.cluster.local], type: A, port: 10250}]
    - job_name: kubelet-resource
      <<: *secure
      metrics_path: /metrics/resource
      dns_sd_configs: [{names: [all-nodes.kube-system.svc.cluster.local], type: A, port: 10250}]
    - job_name: kubelet-slis
      <<: *secure
      metrics_path: /metrics/slis
      dns_sd_configs: [{names: [all-nodes.kube-system.svc.cluster.local], type: A, port: 10250}]
    - job_name: apiserver
      <<: *secure
      dns_sd_configs: [{names: [control-planes.kube-system.svc.cluster.local], type: A, port: 6443}]
    - job_name: kube-controller-manager
      <<: *secure
      dns_sd_configs: [{names: [control-planes.kube-system.svc.cluster.local], type: A, port: 10257}]
    - job_name: kube-scheduler
      <<: *secure
      dns_sd_configs: [{names: [control-planes.kube-system.svc.cluster.local], type: A, port: 10259}]
    - job_name: pod-resources
      <<: *secure
      metrics_path: /metrics/resources
      dns_sd_configs: [{names: [control-planes.kube-system.svc.cluster.local], type: A, port: 10259}]
    - job_name: etcd
      dns_sd_configs: [{names: [control-planes.kube-system.svc.cluster.local], type: A, port: 2381}]
    - job_name: kube-proxy
      dns_sd_configs: [{names: [all-nodes.kube-system.svc.cluster.local], type: A, port: 10249}]
    - job_name: kube-dns
      dns_sd_configs: [{names: [dns-servers.kube-system.svc.cluster.local], type: A, port: 9153}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: prometheus, namespace: default}
spec:
  selector:
    matchLabels: {app: prometheus}
  template:
    metadata:
      labels: {app: prometheus}
    spec:
      serviceAccountName: prometheus
      containers:
      - name: prometheus
        image: quay.io/prometheus/prometheus:v3.13.2
        command: [prometheus, --config.file=/config/prometheus.yaml, --storage.tsdb.path=/data]
        volumeMounts: [{name: config, mountPath: /config}, {name: data, mountPath: /data}]
      volumes: [{name: config, configMap: {name: prometheus}}, {name: data, emptyDir: {}}]
---
apiVersion: v1
kind: Service
metadata: {name: prometheus, namespace: default}
spec:
  type: NodePort
  selector: {app: prometheus}
  ports: [{port: 9090, nodePort: 30090}]
