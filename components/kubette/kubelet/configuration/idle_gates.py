"""Pure: feature gates that a kubelet's configuration file may set although another component refuses them.

Earlier versions of this kubelet accepted them in every release, so the files of existing nodes may have them. The log
says that they have no effect, wherever `component_base.feature_gates` would refuse them. A gate that the release has
removed or locked is refused all the same, unless the machine has accepted it (`accepted_settings.py`).
"""

import pkgutil

IDLE_GATES = frozenset((pkgutil.get_data("kubette.kubelet.configuration", "idle_gates.txt") or b"").decode().split())
