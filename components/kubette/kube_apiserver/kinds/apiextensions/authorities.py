"""Pure: whether the `caBundle` of a conversion webhook can be used.

Manifests often hold a placeholder until an injector fills it in.
"""

import base64

from kubette.apimachinery import k8s


def fault(crd: k8s.CustomResourceDefinition) -> str:
    """Return why the conversion webhook's CA bundle is invalid, or "" if it is valid, blank or absent."""
    client_config = crd["spec"].get("conversion", {}).get("webhook", {}).get("clientConfig", {})
    bundle = base64.b64decode(client_config.get("caBundle", ""))
    if not bundle.strip():
        return ""
    from cryptography import x509

    try:
        x509.load_pem_x509_certificates(bundle)
    except (ValueError, x509.InvalidVersion):
        why = (
            "no valid certificate authority data seen"
            if b"-----BEGIN" in bundle
            else "unable to parse bytes as PEM block"
        )
        return f"unable to load root certificates: {why}"
    return ""
