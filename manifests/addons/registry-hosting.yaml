# Tells tools such as Tilt where the registry add-on is (KEP-1755).
apiVersion: v1
kind: ConfigMap
metadata:
  name: local-registry-hosting
  namespace: kube-public
data:
  localRegistryHosting.v1: |
    host: "$host"
    hostFromClusterNetwork: "registry.kubette-registry.svc.$dns_domain:$port"
