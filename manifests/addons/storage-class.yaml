# The default StorageClass of a new cluster, kind's by name and behaviour: a folder on the machine of the first pod that uses the claim. Its provisioner is the cluster's
# gateway. Unlike kind's it lets claims grow, and its volumes are `local` ones, which backup tools can save.
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: standard
  annotations:
    storageclass.kubernetes.io/is-default-class: "true"
    kubette.dev/shared-class: shared  # Without this, `kubette up` takes the cluster for an older one and adds that class.
provisioner: rancher.io/local-path
reclaimPolicy: Delete
volumeBindingMode: WaitForFirstConsumer
allowVolumeExpansion: true
---
# Volumes in a directory that all machines share, for claims with ReadWriteMany or ReadOnlyMany. It stands for a file server.
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: shared
  annotations:
    kubette.dev/shared-volumes: "true"
    defaultVolumeType: local
provisioner: rancher.io/local-path
reclaimPolicy: Delete
volumeBindingMode: Immediate
allowVolumeExpansion: true
