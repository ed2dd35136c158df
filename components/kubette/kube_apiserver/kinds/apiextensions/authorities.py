"""Pure: whether the `caBundle` of a conversion webhook can be used.

Manifests often hold a placeholder until an injector fills it in.
"""

import base64

from kubette.apimachinery import k8s
from kubette.component_base.crypto.go_x509 import certificates


def fault(crd: k8s.CustomResourceDefinition) -> str:
    """Return why the conversion webhook's CA bundle is invalid, or "" if it is valid, blank or absent."""
    client_config = crd["spec"].get("conversion", {}).get("webhook", {}).get("clientConfig", {})
    bundle = base64.b64decode(client_config.get("caBundle", ""))
    return certificates.roots_problem(bundle) if bundle.strip() else ""
