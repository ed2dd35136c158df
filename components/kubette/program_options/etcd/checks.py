"""Finds the flags that stop upstream's etcd, although ours could run with them."""

from collections.abc import Iterator

from kubette.program_options.etcd import flag_table
from kubette.program_options.etcd.flag_table import Options
from kubette.stdx import go_urls


def tolerable_problems(options: Options) -> Iterator[str]:
    for older, newer in flag_table.RENAMED.items():
        if older in options.changed and newer in options.changed:
            yield f"cannot set --{older} and --{newer} at the same time, please use --{newer} only"
    advertised = {
        "initial-advertise-peer-urls": options.initial_advertise_peer_urls,
        "advertise-client-urls": options.advertise_client_urls,
    }
    for flag, urls in advertised.items():
        for url in urls:
            host = go_urls.parse(url).host
            if host.startswith(":"):
                yield f'--{flag} "{",".join(urls)}" must be "host:port" (unexpected empty host ({url}))'
            elif host and ":" not in host:
                yield f'--{flag} "{",".join(urls)}" must be "host:port" (address {host}: missing port in address)'
