"""Pure: the identity of an API server, and the hashes by which metrics show identities."""

import base64
import hashlib


def api_server_id(hostname: str) -> str:
    """Return the ID, `apiserver-…`, by which upstream tells its API servers apart."""
    parts = (hostname.encode(), b"kube-apiserver")
    digest = hashlib.sha256(b"".join(len(part).to_bytes(2, "big") + part for part in parts)).digest()
    return "apiserver-" + base64.b32encode(digest[:16]).decode().rstrip("=").lower()


def hashed(identity: str) -> str:
    return f"sha256:{hashlib.sha256(identity.encode()).hexdigest()}" if identity else ""
