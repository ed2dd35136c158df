"""Our client of etcd says at which step a connection has failed, as Go's does."""

import socket
import ssl

import pytest

from kubette.etcd_client import EtcdError, channels


async def test_a_handshake_that_hangs_is_not_called_a_failed_dial():
    with socket.create_server(("127.0.0.1", 0)) as silent:
        channel = channels.Channel(f"127.0.0.1:{silent.getsockname()[1]}", ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT))
        with pytest.raises(EtcdError, match="authentication handshake failed: context deadline exceeded"):
            await channel.connected(0.2)
