"""Which volumes of CSI drivers are to be attached to which node: a VolumeAttachment each, which the driver's attacher
carries out.
"""
