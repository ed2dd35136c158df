"""Turns off a network device's offloads, as `ethtool --features` does."""

import array
import fcntl
import socket
import struct
from collections.abc import Collection

_SIOCETHTOOL = 0x8946
_GSTRINGS = 0x1B
_GSSET_INFO = 0x37
_SFEATURES = 0x3B
_FEATURE_NAMES = 4  # ETH_SS_FEATURES
_NAME_BYTES = 32
_BLOCK_BITS = 32
_REQUEST = struct.Struct("16sP24x")  # ifreq
_SET_INFO = struct.Struct("=I4xQI")  # ethtool_sset_info, with the size of one set
_STRINGS = struct.Struct("=III")  # ethtool_gstrings


def disable(device: str, features: Collection[str]) -> None:
    """Turn these features off, in the calling thread's network. Raises OSError."""
    names = _feature_names(device)
    blocks = [names[first : first + _BLOCK_BITS] for first in range(0, len(names), _BLOCK_BITS)]
    request = struct.pack("=II", _SFEATURES, len(blocks))
    for block in blocks:
        changed = sum(1 << bit for bit, name in enumerate(block) if name in features)
        enabled = 0
        request += struct.pack("=II", changed, enabled)
    _call(device, request)


def _feature_names(device: str) -> list[str]:
    """Return the features in the order of their bits, which differs between kernels."""
    _, _, count = _SET_INFO.unpack(_call(device, _SET_INFO.pack(_GSSET_INFO, 1 << _FEATURE_NAMES, 0)))
    response = _call(device, _STRINGS.pack(_GSTRINGS, _FEATURE_NAMES, count) + bytes(count * _NAME_BYTES))
    padded = struct.iter_unpack(f"{_NAME_BYTES}s", response[_STRINGS.size :])
    return [name.rstrip(b"\0").decode() for (name,) in padded]


def _call(device: str, request: bytes) -> bytes:
    buffer = array.array("B", request)
    address, _ = buffer.buffer_info()
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sock:
        fcntl.ioctl(sock, _SIOCETHTOOL, _REQUEST.pack(device.encode(), address))
    return buffer.tobytes()
