"""Pure: the keywords of `kubette_cluster` are the flags of `kubette up`."""

from collections.abc import Mapping

from kubette.testing.errors import ClusterError

DEFAULTS = {"workers": 0}  # one machine is the quickest to boot, and runs pods too
_REFUSED = {
    "name": "each cluster of a test gets its own",
    "api_port": "each cluster of a test gets a free one",
    "retain": "nothing of a test is left behind",
    "machines_only": "a test gets a cluster that is ready",
}


def flags(keywords: Mapping[str, object]) -> tuple[str, ...]:
    """In one order, so that equal wishes are equal."""
    for keyword in keywords.keys() & _REFUSED.keys():
        raise ClusterError(f"kubette_cluster takes no {keyword}: {_REFUSED[keyword]}")
    return tuple(f"--{keyword.replace('_', '-')}={_text(value)}" for keyword, value in sorted({**DEFAULTS, **keywords}.items()))


def _text(value: object) -> str:
    if isinstance(value, list | tuple):
        return ",".join(map(str, value))
    return str(value).lower() if isinstance(value, bool) else str(value)
