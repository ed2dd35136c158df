"""Pure: takes a certificate chain and its key from two PEM texts, as Go's tls.X509KeyPair does."""

from kubette.component_base.crypto.go_x509 import certificates, der
from kubette.stdx import go_pem

_KEY = "PRIVATE KEY"
# The second field of a key tells its format: PKCS #8, PKCS #1 or SEC 1. Go ignores what the label says.
_KEY_LABELS = {der.SEQUENCE: _KEY, der.INTEGER: f"RSA {_KEY}", der.OCTET_STRING: f"EC {_KEY}"}


def plain_pem(certificate: bytes, key: bytes) -> bytes:
    """Return the chain and the key in one text, which OpenSSL reads as Go reads the two. Raises ValueError."""
    chain = _chain(list(go_pem.blocks(certificate)))
    key_block = _key(list(go_pem.blocks(key)))
    certificates.parse(chain[0].content)
    labelled = labelled_key(key_block)
    if labelled is None:
        raise ValueError("tls: failed to parse private key")
    return b"".join(block.encoded() for block in (*chain, labelled))


def labelled_key(block: go_pem.Block) -> go_pem.Block | None:
    """Return a private key with the label that fits its content, or None if it is encrypted or no key at all."""
    try:
        fields = der.Reader(block.content, "").enter()
        fields.take_integer()
        label = _KEY_LABELS.get(fields.take_any()[0])
    except ValueError:
        return None
    return go_pem.Block(label, block.content) if label else None


def _chain(blocks: list[go_pem.Block]) -> list[go_pem.Block]:
    if chain := [block for block in blocks if block.type == certificates.PEM_TYPE]:
        return chain
    if len(blocks) == 1 and blocks[0].type.endswith(_KEY):
        raise ValueError(
            "tls: failed to find certificate PEM data in certificate input, but did find a private key; PEM inputs may "
            "have been switched"
        )
    raise _missing('"CERTIFICATE" PEM block', "certificate", blocks)


def _key(blocks: list[go_pem.Block]) -> go_pem.Block:
    for block in blocks:
        if block.type == _KEY or block.type.endswith(f" {_KEY}"):
            return block
    if len(blocks) == 1 and blocks[0].type == certificates.PEM_TYPE:
        raise ValueError("tls: found a certificate rather than a key in the PEM for the private key")
    raise _missing('PEM block with type ending in "PRIVATE KEY"', "key", blocks)


def _missing(what: str, where: str, blocks: list[go_pem.Block]) -> ValueError:
    if not blocks:
        return ValueError(f"tls: failed to find any PEM data in {where} input")
    skipped = f"PEM blocks of the following types: [{' '.join(block.type for block in blocks)}]"
    return ValueError(f"tls: failed to find {what} in {where} input after skipping {skipped}")
