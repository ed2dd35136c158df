"""Decides which CSI volumes to attach to which node. The driver's attacher carries out each VolumeAttachment."""
