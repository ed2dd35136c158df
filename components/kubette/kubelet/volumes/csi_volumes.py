"""Defines the volume manager's interface to `kubelet/csi`, which implements it and is loaded only when it is used."""

import asyncio
from pathlib import Path
from typing import Protocol

from kubette.apimachinery import k8s
from kubette.kubelet.volumes.persistent import Claimed
from kubette.kubelet.volumes.stats import Usage


class AttachLimitError(Exception):
    """The node cannot attach another volume. The pod has to fail, so that its controller replaces it elsewhere."""

    REASON = "VolumeAttachmentLimitExceeded"


class CsiMounter(Protocol):
    async def set_up(self, pod: k8s.Pod, entry: k8s.Volume, held: Claimed | None) -> Path: ...

    async def grow(self, uid: str, held: Claimed, size_bytes: int) -> None: ...

    def usage(self, uid: str, name: str) -> Usage | None: ...

    def release(self, uid: str, pod: k8s.Pod | None) -> asyncio.Task[None] | None: ...


class CsiVolumes(Protocol):
    @property
    def loaded(self) -> CsiMounter | None:
        """Return the mounter, if anything has needed it yet."""

    def mounter(self) -> CsiMounter:
        """Load the mounter if need be."""
