"""Pure: which shells and tools upstream's images of the cluster's own components have.

Most have none. The facts come from the images' Dockerfiles, in Kubernetes (`cluster/images/etcd`, `build/`), in its
repository `release` (`distroless-iptables`) and in etcd. The list of promoted images in the repository `k8s.io` tells
who has built a tag of etcd.
"""

import re
from dataclasses import dataclass

Tools = tuple[tuple[str, str], ...]  # a path in the image, and the name of the machine's program that is put there

_VERSION = re.compile(r"v?(\d+)\.(\d+)\.(\d+)")
# Kubernetes built the tags such as 3.5.21-0 up to these releases. The later ones are other names of etcd's own images.
_LAST_BUILT_BY_KUBERNETES = {(3, 4): 37, (3, 5): 22, (3, 6): 4}
_FIRST_DISTROLESS_OF_KUBERNETES = (3, 4, 7)
_FIRST_DISTROLESS_OF_ETCD = {(3, 4): 24, (3, 5): 7}
_FIRST_PROXY_WITHOUT_CONNTRACK = (1, 35, 0)

_IPTABLES = [
    f"{family}{backend}{verb}"
    for family in ("iptables", "ip6tables")
    for backend in ("", "-legacy", "-nft")
    for verb in ("", "-restore", "-save")
]
_OF_PROXY = (
    ("/bin/sh", "dash"),
    *((f"/bin/{name}", name) for name in ("dash", "cat", "chmod", "grep", "ln", "rm", "sleep", "kmod", "lsmod")),
    ("/usr/bin/wc", "wc"),
    *((f"/usr/sbin/{name}", name) for name in (*_IPTABLES, "ipset", "nft")),
    *((f"/sbin/{name}", name) for name in ("depmod", "insmod", "modinfo", "modprobe", "rmmod")),
)


@dataclass(frozen=True, slots=True)
class Contents:
    """Says what the image of a tag has. With `tools` None it is a whole Debian. It lacks our programs in `without`."""

    variant: str = ""  # tells the contents of one repository apart
    tools: Tools | None = ()
    without: tuple[str, ...] = ()


_ETCD_WITH_SHELL = Contents("shell", (("/bin/sh", "bash"),), without=("etcdutl",))
_ETCD_3_4 = Contents("without-etcdutl", without=("etcdutl",))
_ETCD_ON_DEBIAN = Contents("debian", None)
_ETCD_3_4_ON_DEBIAN = Contents("debian-without-etcdutl", None, without=("etcdutl",))
_PROXY = Contents(tools=_OF_PROXY)
_PROXY_WITH_CONNTRACK = Contents(
    "conntrack", (*_OF_PROXY, ("/usr/sbin/conntrack", "conntrack"), ("/usr/sbin/ebtables", "ebtables"))
)


def variants(component: str) -> tuple[Contents, ...]:
    """Return everything that `of` can return for a component. The first is that of the newest tags."""
    if component == "etcd":
        return Contents(), _ETCD_WITH_SHELL, _ETCD_3_4, _ETCD_ON_DEBIAN, _ETCD_3_4_ON_DEBIAN
    return (_PROXY, _PROXY_WITH_CONNTRACK) if component == "kube-proxy" else (Contents(),)


def of(component: str, tag: str) -> Contents:
    """Return the contents of a tag. `component` is the last part of the repository's name."""
    found = _VERSION.match(tag)
    if found is not None:
        release = (int(found[1]), int(found[2]), int(found[3]))
        if component == "etcd":
            return _of_etcd(release, has_own_tag=tag.startswith("v"))
        if component == "kube-proxy" and release < _FIRST_PROXY_WITHOUT_CONNTRACK:
            return _PROXY_WITH_CONNTRACK
    return variants(component)[0]


def _of_etcd(release: tuple[int, int, int], has_own_tag: bool) -> Contents:
    line = release[:2]
    patch = release[2]
    if release < _FIRST_DISTROLESS_OF_KUBERNETES:
        return _ETCD_3_4_ON_DEBIAN
    if not has_own_tag and patch <= _LAST_BUILT_BY_KUBERNETES.get(line, -1):
        return _ETCD_WITH_SHELL
    is_distroless = patch >= _FIRST_DISTROLESS_OF_ETCD.get(line, 0)
    if line == (3, 4):
        return _ETCD_3_4 if is_distroless else _ETCD_3_4_ON_DEBIAN
    return Contents() if is_distroless else _ETCD_ON_DEBIAN
