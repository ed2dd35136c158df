"""Tells users of other operating systems that kubette needs Linux, and how to get it.

No dependency is installed on those systems, so this module imports only `sys`.
"""

import sys

from kubette.stdx.printable import printable

_SYSTEMS = {"darwin": "macOS", "win32": "Windows", "cygwin": "Windows", "msys": "Windows"}
_REMEDIES = {
    "macOS": "run it in a Linux virtual machine made by Lima: brew install lima && limactl start {template}",
    "Windows": "run it in WSL 2: type `wsl --install`, then install kubette in the Linux shell that opens.",
}


def is_linux() -> bool:
    return sys.platform == "linux"


def explanation() -> str:
    """Return two lines: what is wrong, and what to do."""
    system = _SYSTEMS.get(sys.platform, sys.platform)
    remedy = _REMEDIES.get(system, "run it in a Linux virtual machine.")
    # A wheel has the manifests in the package, and a checkout has them at its top.
    parent = __file__.removesuffix("stdx/linux_only.py").removesuffix("components/kubette/")
    template = parent + "manifests/hosts/kubette.yaml"
    remedies = f"In a checkout, scripts/up runs it in a container. Or {remedy.format(template=template)}"
    return printable(f"kubette needs Linux, and this computer runs {system}.", remedies)
