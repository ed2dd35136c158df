# The tests of upstream's end-to-end suite (v1.36) that kubette is known to fail, grouped by reason.
# scripts/conformance reports a listed test that passes, so remove a test here when you fix it.
# The last groups depend on the host, and may pass on yours.

- reason: These tests need resource.k8s.io/v1beta1 or v1beta2. kubette does not serve them, and upstream does so only with --runtime-config.
  tests:
    - "[sig-node] [DRA] kubelet [Feature:DynamicResourceAllocation] with v1beta1 API supports requests with alternatives [FeatureGate:DRAPrioritizedList]"
    - "[sig-node] [DRA] kubelet [Feature:DynamicResourceAllocation] with v1beta1 API supports simple ResourceClaim"
    - "[sig-node] [DRA] kubelet [Feature:DynamicResourceAllocation] with v1beta2 API supports requests with alternatives [FeatureGate:DRAPrioritizedList]"
    - "[sig-node] [DRA] kubelet [Feature:DynamicResourceAllocation] with v1beta2 API supports simple ResourceClaim"

- reason: These tests log in to a control plane at its ExternalIP, which only a cloud provider gives a node. They run only with --provider=aws.
  tests:
    - "[sig-api-machinery] Etcd failure [Disruptive] should recover from SIGKILL"
    - "[sig-api-machinery] Etcd failure [Disruptive] should recover from network partition with master"
    - "[sig-apps] DaemonRestart [Disruptive] Controller Manager should not create/delete replicas across restart"
    - "[sig-apps] DaemonRestart [Disruptive] Scheduler should continue assigning pods to nodes across restart"

- reason: These tests need a default StorageClass of cloud disks. Ours makes local volumes, which are not attached or measured, and are no block devices. They run only with --provider=aws.
  tests:
    - "[sig-storage] [Serial] Volume metrics Ephemeral should create metrics for total number of volumes in A/D Controller"
    - "[sig-storage] [Serial] Volume metrics Ephemeral should create prometheus metrics for volume provisioning and attach/detach"
    - "[sig-storage] [Serial] Volume metrics Ephemeral should create prometheus metrics for volume provisioning errors [Slow]"
    - "[sig-storage] [Serial] Volume metrics Ephemeral should create volume metrics with the correct BlockMode PVC ref"
    - "[sig-storage] [Serial] Volume metrics Ephemeral should create volume metrics with the correct FilesystemMode PVC ref"
    - "[sig-storage] [Serial] Volume metrics PVC should create metrics for total number of volumes in A/D Controller"
    - "[sig-storage] [Serial] Volume metrics PVC should create prometheus metrics for volume provisioning and attach/detach"
    - "[sig-storage] [Serial] Volume metrics PVC should create prometheus metrics for volume provisioning errors [Slow]"
    - "[sig-storage] [Serial] Volume metrics PVC should create volume metrics with the correct BlockMode PVC ref"
    - "[sig-storage] [Serial] Volume metrics PVC should create volume metrics with the correct FilesystemMode PVC ref"

- reason: This test looks up the name of 8.8.8.8, and the cluster is offline.
  tests:
    - "[sig-network] DNS configMap nameserver Forward PTR lookup should forward PTR records lookup to upstream nameserver [Slow] [Serial]"

- reason: This test needs the image nfs-provisioner, which scripts/conformance does not ask you to load.
  tests:
    - "[sig-storage] Dynamic Provisioning DynamicProvisioner External should let an external dynamic provisioner create and delete persistent volumes [Slow]"

- reason: These tests expect an oom_score_adj of -997 after a restart, and a host without CAP_SYS_RESOURCE lets no process lower it.
  tests:
    - "[sig-node] PLR Pod InPlace Resize [FeatureGate:InPlacePodLevelResourcesVerticalScaling] [Beta] PLR guaranteed qos - 1 container with resize policy cpu & mem restart + resize initContainers resizing cpu"
    - "[sig-node] PLR Pod InPlace Resize [FeatureGate:InPlacePodLevelResourcesVerticalScaling] [Beta] PLR guaranteed qos - 1 container with resize policy cpu & mem restart + resize initContainers resizing cpu & mem in opposite directions"
    - "[sig-node] PLR Pod InPlace Resize [FeatureGate:InPlacePodLevelResourcesVerticalScaling] [Beta] PLR guaranteed qos - 1 container with resize policy cpu & mem restart + resize initContainers resizing cpu & mem in the same direction"
    - "[sig-node] PLR Pod InPlace Resize [FeatureGate:InPlacePodLevelResourcesVerticalScaling] [Beta] PLR guaranteed qos - 1 container with resize policy cpu & mem restart + resize initContainers resizing mem"
    - "[sig-node] PLR Pod InPlace Resize [FeatureGate:InPlacePodLevelResourcesVerticalScaling] [Beta] PLR guaranteed qos - 1 container with resize policy cpu & mem restart + resize initContainers resizing only pod-level cpu"
    - "[sig-node] PLR Pod InPlace Resize [FeatureGate:InPlacePodLevelResourcesVerticalScaling] [Beta] PLR guaranteed qos - 1 container with resize policy cpu & mem restart + resize initContainers resizing only pod-level mem"
    - "[sig-node] PLR Pod InPlace Resize [FeatureGate:InPlacePodLevelResourcesVerticalScaling] [Beta] PLR guaranteed qos - 1 container with resize policy cpu & mem restart resizing cpu"
    - "[sig-node] PLR Pod InPlace Resize [FeatureGate:InPlacePodLevelResourcesVerticalScaling] [Beta] PLR guaranteed qos - 1 container with resize policy cpu & mem restart resizing cpu & mem in opposite directions"
    - "[sig-node] PLR Pod InPlace Resize [FeatureGate:InPlacePodLevelResourcesVerticalScaling] [Beta] PLR guaranteed qos - 1 container with resize policy cpu & mem restart resizing cpu & mem in the same direction"
    - "[sig-node] PLR Pod InPlace Resize [FeatureGate:InPlacePodLevelResourcesVerticalScaling] [Beta] PLR guaranteed qos - 1 container with resize policy cpu & mem restart resizing mem"
    - "[sig-node] PLR Pod InPlace Resize [FeatureGate:InPlacePodLevelResourcesVerticalScaling] [Beta] PLR guaranteed qos - 1 container with resize policy cpu & mem restart resizing only pod-level cpu"
    - "[sig-node] PLR Pod InPlace Resize [FeatureGate:InPlacePodLevelResourcesVerticalScaling] [Beta] PLR guaranteed qos - 1 container with resize policy cpu & mem restart resizing only pod-level mem"
    - "[sig-node] PLR Pod InPlace Resize [FeatureGate:InPlacePodLevelResourcesVerticalScaling] [Beta] PLR guaranteed qos - 1 container with resize policy cpu restart resizing cpu"
    - "[sig-node] PLR Pod InPlace Resize [FeatureGate:InPlacePodLevelResourcesVerticalScaling] [Beta] PLR guaranteed qos - 1 container with resize policy cpu restart resizing cpu & mem in opposite directions"
    - "[sig-node] PLR Pod InPlace Resize [FeatureGate:InPlacePodLevelResourcesVerticalScaling] [Beta] PLR guaranteed qos - 1 container with resize policy cpu restart resizing cpu & mem in the same direction"
    - "[sig-node] PLR Pod InPlace Resize [FeatureGate:InPlacePodLevelResourcesVerticalScaling] [Beta] PLR guaranteed qos - 1 container with resize policy cpu restart resizing only pod-level cpu"
    - "[sig-node] PLR Pod InPlace Resize [FeatureGate:InPlacePodLevelResourcesVerticalScaling] [Beta] PLR guaranteed qos - 1 container with resize policy mem restart resizing cpu & mem in opposite directions"
    - "[sig-node] PLR Pod InPlace Resize [FeatureGate:InPlacePodLevelResourcesVerticalScaling] [Beta] PLR guaranteed qos - 1 container with resize policy mem restart resizing cpu & mem in the same direction"
    - "[sig-node] PLR Pod InPlace Resize [FeatureGate:InPlacePodLevelResourcesVerticalScaling] [Beta] PLR guaranteed qos - 1 container with resize policy mem restart resizing mem"
    - "[sig-node] PLR Pod InPlace Resize [FeatureGate:InPlacePodLevelResourcesVerticalScaling] [Beta] PLR guaranteed qos - 1 container with resize policy mem restart resizing only pod-level mem"

- reason: These tests need a kernel with NFS, and kubette does not mount NFS volumes either.
  tests:
    - "[sig-storage] NFSPersistentVolumes [Disruptive] when kubelet restarts Should test that a file written to the mount before kubelet restart is readable after restart."
    - "[sig-storage] NFSPersistentVolumes [Disruptive] when kubelet restarts Should test that a volume mounted to a pod that is deleted while the kubelet is down unmounts when the kubelet returns."
    - "[sig-storage] NFSPersistentVolumes [Disruptive] when kubelet restarts Should test that a volume mounted to a pod that is force deleted while the kubelet is down unmounts when the kubelet returns."
    - "[sig-storage] PersistentVolumes NFS with multiple PVs and PVCs all in same ns should create 4 PVs and 2 PVCs: test write access [Slow]"
    - "[sig-storage] PersistentVolumes NFS when invoking the Recycle reclaim policy should test that a PV becomes Available and is clean after the PVC is deleted."
    - "[sig-storage] PersistentVolumes NFS with Single PV - PVC pairs create a PV and a pre-bound PVC: test phase transition timestamp is set"
    - "[sig-storage] PersistentVolumes NFS with Single PV - PVC pairs create a PV and a pre-bound PVC: test phase transition timestamp multiple updates"
    - "[sig-storage] PersistentVolumes NFS with Single PV - PVC pairs create a PV and a pre-bound PVC: test write access"
    - "[sig-storage] PersistentVolumes NFS with Single PV - PVC pairs create a PV: test phase transition timestamp is set and phase is Available"
    - "[sig-storage] PersistentVolumes NFS with Single PV - PVC pairs create a PVC and a pre-bound PV: test write access"
    - "[sig-storage] PersistentVolumes NFS with Single PV - PVC pairs create a PVC and non-pre-bound PV: test write access"
    - "[sig-storage] PersistentVolumes NFS with Single PV - PVC pairs create a PVC and use it multiple times in a single pod"
    - "[sig-storage] PersistentVolumes NFS with Single PV - PVC pairs should create a non-pre-bound PV and PVC: test write access"
    - "[sig-storage] PersistentVolumes NFS with multiple PVs and PVCs all in same ns should create 2 PVs and 4 PVCs: test write access"
    - "[sig-storage] PersistentVolumes NFS with multiple PVs and PVCs all in same ns should create 3 PVs and 3 PVCs: test write access"

- reason: This test adds a network interface of the type dummy, which needs a kernel with CONFIG_DUMMY.
  tests:
    - "[sig-node] PrivilegedPod [NodeConformance] should enable privileged commands [LinuxOnly]"

- reason: This test needs a kernel with SCTP.
  tests:
    - "[sig-network] [Feature:IPv6DualStack] Granular Checks: Services Secondary IP Family [LinuxOnly] should function for pod-Service: sctp [Feature:SCTPConnectivity]"
