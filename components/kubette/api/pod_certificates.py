"""Pure: what the API server and the kubelet both know about a `podCertificate` in a projected volume."""

KEY_TYPES = ("RSA3072", "RSA4096", "ECDSAP256", "ECDSAP384", "ECDSAP521", "ED25519")
PATH_FIELDS = ("credentialBundlePath", "keyPath", "certificateChainPath")
LIFE_S_MIN = 3600
_DAY_S = 86400


def life_s_max(signer: str) -> int:
    domain = signer.partition("/")[0]
    return _DAY_S if f".{domain}".endswith(".kubernetes.io") else 91 * _DAY_S
