"""A program for machines and pods that sends and hears every kind of frame. It needs only the standard library.

`listen` prints each text that arrives, with its delay. `send TEXT ADDRESS…` sends the text and the address to each one.
"""

import contextlib
import select
import socket
import struct
import sys
import time

PORT = 7000
GROUP = "224.0.0.18"
# The frames come from VRRP's virtual MAC address. This has their receivers and their types.
FRAMES = {
    "arp": "ffffffffffff 00005e000163 0806",
    "other-type": "ffffffffffff 00005e000163 88b6",
    "other-mac": "020000000099 00005e000163 88b6",
    "vlan-7": "ffffffffffff 00005e000163 8100 0007 88b6",
}
TO_ALL = (GROUP, "255.255.255.255", "ff02::1%eth0", *FRAMES)
SOL_PACKET = 263
PACKET_AUXDATA = 8


def listen():
    udp = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM)
    udp.bind(("::", PORT))
    membership = socket.inet_aton(GROUP) + struct.pack("4xi", socket.if_nametoindex("eth0"))
    udp.setsockopt(socket.IPPROTO_IP, socket.IP_ADD_MEMBERSHIP, membership)
    raw = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM)
    raw.setsockopt(SOL_PACKET, PACKET_AUXDATA, 1)
    raw.bind(("eth0", 3))
    print("listening", flush=True)
    while True:
        for source in select.select([udp, raw], [], [])[0]:
            data, notes, _, _ = source.recvmsg(200, 100)
            if data.startswith(b"station "):
                _, text, address, sent_at = data.decode().split()
                if address != "vlan-7" or struct.unpack("16xH2x", notes[0][2]) == (7,):
                    print(text, address, time.time() - float(sent_at), flush=True)


def send(text, *addresses):
    for address in addresses:
        data = f"station {text} {address} {time.time()}".encode()
        if address in FRAMES:
            with socket.socket(socket.AF_PACKET, socket.SOCK_RAW) as raw:
                raw.sendto(bytes.fromhex(FRAMES[address]) + data, ("eth0", 0))
            continue
        family, *_, target = socket.getaddrinfo(address, PORT)[0]
        with socket.socket(family, socket.SOCK_DGRAM) as udp, contextlib.suppress(OSError):
            udp.setsockopt(socket.SOL_SOCKET, socket.SO_BROADCAST, 1)
            udp.sendto(data, target)


if __name__ == "__main__":
    {"listen": listen, "send": send}[sys.argv[1]](*sys.argv[2:])
