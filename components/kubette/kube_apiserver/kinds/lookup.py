"""Pure: finds the file of a built-in kind by its name, so that no list of them has to be kept.

`CSIDriver` of `storage.k8s.io` is the class `CSIDriverStrategy` in `storage/csi_driver.py`.
"""

import importlib
import re

from kubette.api.kinds import Kind
from kubette.api.releases import NEWEST_MINOR
from kubette.component_base.feature_gates import FeatureGates
from kubette.kube_apiserver.kinds.strategy import Strategy

_BETWEEN_WORDS = re.compile(r"(?<=[a-z])(?=[A-Z])|(?<=[A-Z])(?=[A-Z][a-z])")


def strategy_for(
    kind: Kind, served: Kind | None = None, minor: int = NEWEST_MINOR, features: FeatureGates | None = None
) -> Strategy:
    """Return the strategy of a stored kind; kinds without a file (reviews, bindings) get the common one.

    `served` is the request's kind if it differs, because one group may validate the same objects more strictly.
    """
    named = served or kind
    folder = f"{__package__}.{named.group.partition('.')[0] or 'core'}"
    file = f"{folder}.{_BETWEEN_WORDS.sub('_', named.kind).lower()}"
    try:
        module = importlib.import_module(file)
    except ModuleNotFoundError as error:
        if error.name not in (folder, file):
            raise
        return Strategy(kind, minor)
    found: type[Strategy] = getattr(module, f"{named.kind}Strategy")
    return found(kind, minor, features)
