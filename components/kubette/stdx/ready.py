"""Waits in the event loop until a descriptor is ready. Only one task may wait for each direction of a descriptor."""

import asyncio
import socket


async def readable(*sources: socket.socket | int) -> None:
    """Wait until one of the sources is readable."""
    loop = asyncio.get_running_loop()
    ready = asyncio.Event()
    for source in sources:
        loop.add_reader(source, ready.set)
    try:
        await ready.wait()
    finally:
        for source in sources:
            loop.remove_reader(source)


async def writable(fd: int) -> None:
    loop = asyncio.get_running_loop()
    ready = asyncio.Event()
    loop.add_writer(fd, ready.set)
    try:
        await ready.wait()
    finally:
        loop.remove_writer(fd)
