"""The kubelet's side of the Container Storage Interface (pkg/volume/csi).

Only `support` and `node_info` are loaded on a node that has no driver and no CSI volume.
"""
