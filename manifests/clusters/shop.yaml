# A configuration for `kubette up --config`. docs/configuration.md explains the settings.
apiVersion: kubette.io/v1alpha1
kind: Cluster
name: shop
kubernetesVersion: v1.36.2
serviceNetwork: 10.100.0.0/16
featureGates:
  ContainerStopSignals: true
extraArgs:
  kube-apiserver: {event-ttl: 6h}
machines:
- role: control-plane
- name: big
  labels: {topology.kubernetes.io/zone: a}
  cpus: 16
  memory: 64Gi
  mounts: ["../examples:/examples:ro"]
