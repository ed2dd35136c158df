"""The manifests and unit files that come with the package, wherever it is installed.

In the repository they are the directories `manifests/` and `systemd/` at the top, where people look for them; links
beside this package lead there, and a wheel has the files themselves in the place of the links.
"""

from pathlib import Path

from kubette.stdx import package

_PACKAGE = Path(package.real_directory())
MANIFESTS = _PACKAGE / "manifests"
UNITS = _PACKAGE / "systemd"
