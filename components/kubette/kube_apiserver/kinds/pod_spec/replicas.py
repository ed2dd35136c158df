"""Pure: skips a check of a pod if a replica of that pod has already passed it.

The replicas of a workload differ in their names and in the name of their token's volume, which admission generates.
Neither name matters to the checks of a spec, with one exception: the claim of an ephemeral volume is named after its
pod. orjson writes a spec many times faster than Python can check it.
"""

import hashlib
import re
from collections.abc import Callable
from typing import Generic, TypeVar

import orjson

from kubette.apimachinery import k8s, meta

Finding = TypeVar("Finding")

_WORKLOADS_MAX = 256  # A full cache starts again.
_PREFIX = "kube-api-access-"
# Every string of this form is a DNS label, and all have the same length.
_GENERATED_NAME = re.compile(_PREFIX + "[a-z0-9]{5}")


class SharedCheck(Generic[Finding]):
    """A pure check that returns a pod's errors or warnings.

    The check gets only the parts of the pod by which its result is cached, so it cannot depend on any other.
    """

    def __init__(self, check: Callable[[k8s.Pod], list[Finding]]) -> None:
        self._check = check
        # Findings are not cached, because they refer to the values of their own pod.
        self._passed: set[bytes] = set()

    def __call__(self, pod: k8s.Pod) -> list[Finding]:
        shared = _shared_part(pod)
        try:
            digest = _digest(shared)
        except orjson.JSONEncodeError:
            return self._check(shared)
        if digest in self._passed:
            return []
        findings = self._check(shared)
        if not findings:
            if len(self._passed) >= _WORKLOADS_MAX:
                self._passed.clear()
            self._passed.add(digest)
        return findings


def _shared_part(pod: k8s.Pod) -> k8s.Pod:
    spec = pod.get("spec") or {}
    metadata: k8s.ObjectMeta = {"annotations": meta.annotations(pod)}
    for volume in spec.get("volumes") or ():
        if "ephemeral" in volume:
            metadata["name"] = meta.name(pod)
    return {"metadata": metadata, "spec": spec}


def _digest(pod: k8s.Pod) -> bytes:
    text = orjson.dumps(pod)
    # Admission appends the token's volume.
    volumes = pod["spec"].get("volumes")
    name = volumes[-1].get("name") if volumes else None
    if name and _GENERATED_NAME.fullmatch(name):
        # JSON has no null bytes, so the digest still shows which strings are equal to the name.
        nameless = text.replace(b'"%b"' % name.encode(), b"\0")
        # A rule may compare the name with a part of another string, such as a claim's name.
        if _PREFIX.encode() not in nameless:
            text = nameless
    return hashlib.blake2b(text, digest_size=32).digest()
