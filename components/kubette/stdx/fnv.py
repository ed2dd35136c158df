"""Pure: the FNV-1a hash, with which Kubernetes names revisions and guards checkpoints."""


def hash32(data: bytes) -> int:
    value = 0x811C9DC5
    for byte in data:
        value = ((value ^ byte) * 0x01000193) & 0xFFFFFFFF
    return value
