"""Combines the flags, arguments, fields and variables of a program with the awkward values."""

import functools
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from harness.awkward import commands, documents, values

_PROXY = {"HTTPS_PROXY": "http://127.0.0.1:1"}
# A program, the words with which it uses some variables, and those variables with a right value.
_VARIABLES = (
    ("kube-scheduler", "", {"KUBERNETES_SERVICE_HOST": "127.0.0.1", "KUBERNETES_SERVICE_PORT": "6443"}),
    ("kube-apiserver", f"{commands.API_SERVER} --oidc-issuer-url=https://a.test --oidc-client-id=a", _PROXY),
    ("kubeadm", "init --dry-run --apiserver-advertise-address=192.0.2.1", {**_PROXY, "NO_PROXY": "a.test"}),
    ("kubeadm", "token list", {"KUBECONFIG": "good.conf"}),
    ("etcd", "", {"ETCD_NAME": "a", "ETCD_LISTEN_METRICS_URLS": "http://127.0.0.1:2381"}),
    ("etcdctl", "get a", {"ETCDCTL_ENDPOINTS": "127.0.0.1:2379", "ETCDCTL_API": "3"}),
    ("crictl", "ps", {"CONTAINER_RUNTIME_ENDPOINT": "unix:///servers/containerd.sock"}),
    ("kubette", "up", {"KUBETTE_HOME": "/case/home", "KUBECONFIG": "/case/config", **_PROXY}),
)


@dataclass(frozen=True)
class Case:
    """One start of a program. Cases of one `group` share their servers. A `control` has no awkward value."""

    group: str
    label: str
    words: Sequence[str]
    environment: Mapping[str, str] = field(default_factory=dict)
    text: Callable[[], str] = str  # of the file that `words` name
    is_control: bool = False


def _shown(value: object) -> str:
    return ascii(value)[:40]


def is_refused(flag: commands.Flag, value: str) -> bool:
    """Return whether a flag's parser refuses a value with its own error. Any other exception passes."""
    try:
        flag.parse(value)
    except flag.error:
        return True
    return False


def _of_command(command: commands.Command) -> Iterator[Case]:
    group = " ".join(
        [*command.environment.values(), *command.path] if "ETCDCTL_API" in command.environment else command.path
    )
    case = functools.partial(Case, group, environment=command.environment)
    arguments = [word for word in command.rest if not word.startswith("-")]
    yield case("", [*command.path, *command.rest], is_control=True)
    for flag in command.flags:
        # A flag that is repeated might add to the right value, and not replace it.
        right = [word for word in (*flag.companions, *command.rest) if word.partition("=")[0] != f"--{flag.name}"]
        for value in values.of_flag(flag.name, flag.kind):
            if flag.is_read and not is_refused(flag, value):
                yield case(f"--{flag.name}={_shown(value)}", [*command.path, f"--{flag.name}={value}", *right])
    if command.path:
        flags = [word for word in command.rest if word.startswith("-")]
        for place in range(len(arguments) or 1):
            for value in values.of_flag("argument", "string"):
                given = [*arguments[:place], value, *arguments[place + 1 :]]
                yield case(f"argument {place} {_shown(value)}", [*command.path, *flags, *given])


def _of_document(document: documents.Document) -> Iterator[Case]:
    case = functools.partial(Case, document.name, words=document.words.split(), environment=document.environment)
    yield case("", text=functools.partial(document.show, document.base), is_control=True)
    for path, value in documents.fields(document.shape):
        label = f"{_shown('.'.join(map(str, path))[-36:])}: {_shown(value)}"
        yield case(label, text=functools.partial(document.changed, path, value))


def _of_variables(words: str, right: Mapping[str, str]) -> Iterator[Case]:
    for name in right:
        for value in values.of_flag("variable", "string"):
            yield Case("environment", f"{name}={_shown(value)}", words.split(), {**right, name: value})


def of(program: str) -> list[Case]:
    found: list[Case] = []
    for command in commands.of(program):
        found += _of_command(command)
    for document in documents.of(program):
        found += _of_document(document)
    for name, words, right in _VARIABLES:
        if name == program:
            found += _of_variables(words, right)
    return found
