"""Pure: what the API server and the kubelet both know about a `podCertificate` in a projected volume."""

# The values of keyType, and their algorithms.
KEY_TYPES = {
    "RSA3072": "RSA-3072",
    "RSA4096": "RSA-4096",
    "ECDSAP256": "ECDSA-P256",
    "ECDSAP384": "ECDSA-P384",
    "ECDSAP521": "ECDSA-P521",
    "ED25519": "ED25519",
}
PATH_FIELDS = ("credentialBundlePath", "keyPath", "certificateChainPath")
LIFE_S_MIN = 3600
_DAY_S = 86400


def life_s_max(signer: str) -> int:
    domain = signer.partition("/")[0]
    return _DAY_S if f".{domain}".endswith(".kubernetes.io") else 91 * _DAY_S
