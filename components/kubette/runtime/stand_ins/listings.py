"""BusyBox's ps, netstat, ifconfig and ip, for a machine that lacks them. They only show, and change nothing."""

import contextlib
import getopt
import ipaddress
import socket
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path

import psutil

from kubette.runtime.stand_ins import applet
from kubette.runtime.stand_ins.applet import AppletError


def _ps(words: Sequence[str]) -> int:
    # BusyBox always lists every process, so `ps aux` and `ps -ef` mean the same.
    if any(set(word) - set("-aAefuwx") for word in words):
        raise getopt.GetoptError(f"cannot use the options {' '.join(words)}")
    print("PID   USER     TIME  COMMAND")
    for process in psutil.process_iter():
        with contextlib.suppress(psutil.Error):
            minutes, seconds = divmod(int(sum(process.cpu_times()[:2])), 60)
            command = " ".join(process.cmdline()) or f"[{process.name()}]"
            print(f"{process.pid:5} {process.username():8.8} {minutes:2}:{seconds:02} {command}")
    return 0


def _endpoint(address: Sequence[object], family: int) -> str:
    if address:
        return f"{address[0]}:{address[1]}"
    return "0.0.0.0:*" if family == socket.AF_INET else ":::*"


def _owner(pid: int | None) -> str:
    with contextlib.suppress(psutil.Error):
        if pid is not None:
            return f"{pid}/{psutil.Process(pid).name()}"
    return "-"


def _netstat(words: Sequence[str]) -> int:
    options, names = getopt.gnu_getopt(list(words), "altunp")
    given = dict(options)
    if names:
        raise getopt.GetoptError("")
    which = "only servers" if "-l" in given else "w/o servers"
    print(f"Active Internet connections ({'servers and established' if '-a' in given else which})")
    heading = "Proto Recv-Q Send-Q Local Address           Foreign Address         State       "
    print(heading + ("PID/Program name" if "-p" in given else ""))
    for protocol in [name for name in ("tcp", "udp") if f"-{name[0]}" in given] or ["tcp", "udp"]:
        for one in psutil.net_connections("tcp" if protocol == "tcp" else "udp"):
            is_server = not one.raddr
            if "-a" not in given and is_server != ("-l" in given):
                continue
            state = "" if one.status == psutil.CONN_NONE else one.status
            ends = f"{_endpoint(one.laddr, one.family):23} {_endpoint(one.raddr, one.family):23}"
            # psutil does not report the lengths of the queues.
            print(f"{protocol:5} {'-':>6} {'-':>6} {ends} {state:11} {_owner(one.pid) if '-p' in given else ''}")
    return 0


def _interfaces(wanted: Sequence[str]) -> list[tuple[int, str]]:
    found = [(index, name) for index, name in socket.if_nameindex() if not wanted or name in wanted]
    if not found:
        raise AppletError(f"can't find device '{wanted[0]}'")
    return found


def _addresses(name: str) -> Iterator[ipaddress.IPv4Interface | ipaddress.IPv6Interface]:
    for address in psutil.net_if_addrs().get(name, ()):
        if address.family in (socket.AF_INET, socket.AF_INET6) and address.netmask:
            prefix = int(ipaddress.ip_address(address.netmask)).bit_count()
            yield ipaddress.ip_interface(f"{address.address.partition('%')[0]}/{prefix}")


def _hardware_address(name: str) -> str:
    return next((one.address for one in psutil.net_if_addrs().get(name, ()) if one.family == psutil.AF_LINK), "")


def _scope(address: ipaddress.IPv4Interface | ipaddress.IPv6Interface) -> str:
    if address.ip.is_loopback:
        return "host"
    return "link" if address.ip.is_link_local else "global"


def _ifconfig(words: Sequence[str]) -> int:
    options, names = getopt.gnu_getopt(list(words), "a")
    if len(names) > 1:
        raise getopt.GetoptError("this stand-in cannot change an interface")
    states = psutil.net_if_stats()
    for _, name in _interfaces(names):
        if not (states[name].isup or options or names):
            continue
        link = "Local Loopback" if name == "lo" else f"Ethernet  HWaddr {_hardware_address(name).upper()}"
        print(f"{name:9} Link encap:{link}")
        for address in _addresses(name):
            if address.version == 4:
                print(f"          inet addr:{address.ip}  Mask:{address.netmask}")
            else:
                print(f"          inet6 addr: {address} Scope:{_scope(address).title()}")
        print(f"          {states[name].flags.upper().replace(',', ' ')}  MTU:{states[name].mtu}\n")
    return 0


def ipv4_routes(table: str) -> Iterator[str]:
    """Yield the lines of `ip route` for the text of /proc/net/route."""
    for line in table.splitlines()[1:]:
        fields = line.split()
        target, gateway, mask = (socket.inet_ntoa(int(fields[at], 16).to_bytes(4, sys.byteorder)) for at in (1, 2, 7))
        network = ipaddress.IPv4Network(f"{target}/{mask}")
        destination = str(network).removesuffix("/32") if network.prefixlen else "default"
        if gateway == "0.0.0.0":
            yield f"{destination} dev {fields[0]} scope link"
        else:
            yield f"{destination} via {gateway} dev {fields[0]}"


def _ip(words: Sequence[str]) -> int:
    options, names = getopt.getopt(list(words), "46")
    versions = {int(name[1]) for name, _ in options} or {4, 6}
    subject = next((name for name in ("address", "link", "route") if names and name.startswith(names[0])), None)
    devices = [name for name in names[1:] if name not in ("s", "sh", "show", "list", "ls", "dev")]
    if subject is None or len(devices) > 1 or (subject == "route" and (devices or 4 not in versions)):
        raise getopt.GetoptError("")
    if subject == "route":
        for line in ipv4_routes(Path("/proc/net/route").read_text()):
            print(line)
        return 0
    states = psutil.net_if_stats()
    for index, name in _interfaces(devices):
        print(f"{index}: {name}: <{states[name].flags.upper()}> mtu {states[name].mtu}")
        print(f"    link/{'loopback' if name == 'lo' else 'ether'} {_hardware_address(name)}")
        for address in _addresses(name):
            if subject == "address" and address.version in versions:
                print(f"    {'inet' if address.version == 4 else 'inet6'} {address} scope {_scope(address)} {name}")
    return 0


ps = applet.main("ps", "Usage: ps", _ps)
netstat = applet.main("netstat", "Usage: netstat [-al] [-tu] [-np]", _netstat)
ifconfig = applet.main("ifconfig", "Usage: ifconfig [-a] [IFACE]", _ifconfig)
ip = applet.main("ip", "Usage: ip [-46] address|link [show [dev] IFACE]\n       ip route [show]", _ip)
