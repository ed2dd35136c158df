"""Pure: decides whether kubeadm knows how to take a Corefile to its own CoreDNS (upstream: phases/upgrade/preflight.go
and the library corefile-migration).

That library knows only the plugins that Kubernetes' clusters commonly use. Any other stops an upgrade that changes the
version of CoreDNS, so that the user checks it by hand.
"""

import re
from collections.abc import Iterator, Sequence

from kubette.api import releases
from kubette.api.releases import Release

UNSUPPORTED = "CoreDNSUnsupportedPlugins"
MIGRATION = "CoreDNSMigration"
UNKNOWN_PLUGINS = "CoreDNS cannot migrate the following plugins"
ADVICE = (
    "The corefile contains plugins that kubeadm/CoreDNS does not know how to migrate. Each plugin listed should be "
    "manually verified for compatibility with the newer version of CoreDNS. Once ready, the upgrade can be initiated "
    "by skipping the preflight check. During the upgrade, kubeadm will migrate the configuration while leaving the "
    "listed plugin configs untouched, but cannot guarantee that they will work with the newer version of CoreDNS."
)

# These are the patch releases of each minor line of CoreDNS that the library knows.
_PATCHES = {
    1: (3, 4),
    2: range(7),
    3: range(2),
    4: range(1),
    5: range(3),
    6: (0, 1, 2, 3, 4, 5, 6, 7, 9),
    7: range(2),
    8: (0, 3, 4, 5, 6, 7),
    9: range(5),
    10: range(2),
    11: (0, 1, 3, 4),
    12: range(5),
    13: range(3),
    14: (0, 1, 2, 3, 4, 6, 7),
    15: range(1),
}
# These are the known plugins and their options since CoreDNS 1.11.
_OPTIONS = {
    "autopath": "",
    "cache": "success denial prefetch serve_stale disable servfail keepttl",
    "errors": "consolidate stacktrace",
    "forward": "except force_tcp prefer_udp expire max_fails tls tls_servername policy health_check max_concurrent",
    "health": "lameduck",
    "hosts": "ttl no_reverse reload fallthrough",
    "k8s_external": "apex ttl fallthrough",
    "kubernetes": (
        "endpoint tls kubeconfig namespaces labels pods endpoint_pod_names ttl noendpoints fallthrough ignore"
    ),
    "loadbalance": "",
    "log": "class",
    "loop": "",
    "prometheus": "",
    "ready": "",
    "reload": "",
    "rewrite": "type class name edns0 ttl cname_target",
    "transfer": "to",
}
# The plugin `forward` has these further options from each of these releases on.
_OF_FORWARD = {"1.11.4": "next fail_fast", "1.12.0": "next failfast_all_unhealthy_upstreams"}
_ADDRESS = re.compile(r"\d{1,3}(\.\d{1,3}){3}|[0-9a-f]{1,4}:[0-9a-f:]+:[0-9a-f]{1,4}", re.IGNORECASE)
_WORD = re.compile(r'\n|#[^\n]*|"(?:\\.|[^"\\])*"|[^\s#]+')


def findings(corefile: str | None, tags: Sequence[str], target_tag: str, kubeadm: Release) -> list[tuple[str, str]]:
    """Return the name and the message of each failed check. `tags` has the image tag of each DNS Deployment."""
    if corefile is None:
        return [(name, "unable to find the CoreDNS Corefile data") for name in (UNSUPPORTED, MIGRATION)]
    if len(tags) > 1:
        return [
            (name, f"multiple DNS addon deployments found: [{' '.join(tags)}]") for name in (UNSUPPORTED, MIGRATION)
        ]
    try:
        way = steps(tags[0] if tags else "", target_tag, kubeadm)
    except ValueError as error:
        return [(UNSUPPORTED, str(error)), (MIGRATION, f"CoreDNS will not be upgraded: {error}")]
    notices: list[str] = []
    for release in way:
        notices += [
            f"{what} is unsupported by this migration tool in {release}." for what in _unknown(corefile, release)
        ]
    return [(UNSUPPORTED, f"{UNKNOWN_PLUGINS}:\n[{' '.join(notices)}]")] if notices else []


def unknown_in(message: str) -> dict[str, str]:
    """Return the plugins and options that a failed check names, such as `forward/next`, each with its description."""
    found = {}
    for option, plugin in re.findall(r'(?:Option "([^"]*)" in p|P)lugin "([^"]*)" is unsupported', message):
        path = f"{plugin}/{option}" if option else plugin
        found[path] = f"option {option} of the plugin {plugin}" if option else f"plugin {plugin}"
    return found


def _coredns_of(release: Release) -> str:
    return releases.companions(release.minor, release.patch).coredns


def steps(current_tag: str, target_tag: str, kubeadm: Release) -> list[str]:
    """Return the releases after the current one, up to the target. Raises ValueError if this kubeadm knows no way."""
    current = current_tag.lstrip("v")
    target = target_tag.lstrip("v")
    if current == target:
        return []
    known = _releases_up_to(_coredns_of(kubeadm).lstrip("v"))
    if current not in known:
        raise ValueError(f"start version '{current}' not supported")
    later = known[known.index(current) + 1 :]
    if target not in later:
        raise ValueError(f"cannot migrate up to '{target}' from '{current}'")
    return later[: later.index(target) + 1]


def _numbers(release: str) -> list[int]:
    return [int(number) for number in release.split(".")]


def _releases_up_to(target: str) -> list[str]:
    found: list[str] = []
    for minor, patches in _PATCHES.items():
        found += [f"1.{minor}.{patch}" for patch in patches if [1, minor, patch] <= _numbers(target)]
    return found


def _unknown(corefile: str, release: str) -> Iterator[str]:
    """Name the plugins and options of the Corefile that are not known for this release."""
    plugin = ""
    for depth, word in _first_words(corefile):
        if depth == 1:
            plugin = word
            if plugin not in _OPTIONS:
                yield f'Plugin "{plugin}"'
        elif depth == 2 and plugin in _OPTIONS and not _is_option(plugin, word, release):
            yield f'Option "{word}" in plugin "{plugin}"'


def _is_option(plugin: str, word: str, release: str) -> bool:
    if word in _OPTIONS[plugin].split():
        return True
    if plugin == "hosts":
        return _ADDRESS.search(word) is not None
    reached = [options for since, options in _OF_FORWARD.items() if _numbers(since) <= _numbers(release)]
    return plugin == "forward" and bool(reached) and word in reached[-1].split()


def _first_words(corefile: str) -> Iterator[tuple[int, str]]:
    """Yield the first word of each line, and in how many blocks it is. As upstream, imports are not followed."""
    depth = 0
    is_first = True
    for word in _WORD.findall(corefile):
        if word in ("{", "}", "\n"):
            depth += (word == "{") - (word == "}")
            is_first = True
        elif is_first and not word.startswith("#"):
            yield depth, word.strip('"')
            is_first = False
