"""`kubette at REVISION get|describe ...` runs the real kubectl against the API as it was at that revision."""

import asyncio
import re
from collections.abc import Sequence

from kubette.cli import common_flags
from kubette.component_base.cli.flags import FlagError, FlagSet
from kubette.machines import client, layout, spec

USAGE = "kubette at REVISION get|describe [kubectl's arguments]"
VERBS = ("get", "describe")
# With these flags, kubectl would show the present state, or act as another user than the one requested.
_LEADS_ELSEWHERE = re.compile(
    r"(--(?:kubeconfig|context|cluster|server|user|token|as|as-group|as-uid|as-user-extra))(?:=.*)?|(-s).*"
)


def flags() -> FlagSet:
    description = f"Show the API as it was at an etcd revision. Any resourceVersion is a revision: {USAGE}"
    return common_flags.flag_set("at", description, positional=True)


def parse(words: Sequence[str]) -> common_flags.ClusterOptions:
    """Parse the command line. Everything after the verb goes to kubectl, except --name, which kubectl does not have."""
    own = list[str]()
    theirs = list[str]()
    rest = list(words)
    while rest:
        word = rest.pop(0)
        if word == "--name":
            own += [word, *rest[:1]]
            del rest[:1]
        else:
            (theirs if (theirs or word in VERBS) and not word.startswith("--name=") else own).append(word)
    if not theirs and not {"-h", "--help"} & set(own):
        raise FlagError(f"expected '{USAGE}'")
    options = flags().parse_as(common_flags.ClusterOptions, own)
    options.args += theirs
    return options


def run(options: common_flags.ClusterOptions) -> int:
    revision, *words = options.args
    if not re.fullmatch(r"[0-9]{1,18}", revision) or words[0] not in VERBS:
        raise FlagError(f"expected '{USAGE}', where REVISION is a resourceVersion such as 1234")
    for found in filter(None, map(_LEADS_ELSEWHERE.fullmatch, words)):
        raise FlagError(
            f"{found[1] or found[2]} does not apply here, because this command always reads the cluster in "
            "--name as its administrator"
        )
    spec.check_name(options.name)
    cluster_dir = layout.of(options.name)
    client.Control(cluster_dir).close()  # This raises if the cluster is not running.
    from kubette.tools.at import kubectl

    return asyncio.run(kubectl.run(cluster_dir, int(revision), words))
