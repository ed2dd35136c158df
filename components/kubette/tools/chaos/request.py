"""Pure: parses the command line that describes a fault.

The Python API and plans use the same words, so all three are validated here.
"""

import dataclasses
import math
import re
import signal
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from kubette.apimachinery import quantity
from kubette.cluster.clock import spans
from kubette.component_base.cli.flags import FlagError, FlagSet
from kubette.component_base.cli.flags import Options as BaseOptions
from kubette.component_base.configuration import config_shape
from kubette.machines.spec import DEFAULT_NAME
from kubette.tools.chaos import names, pod_groups

EFFECTS = ("loss", "delay", "jitter", "reorder", "duplicate", "corrupt", "reset")
LIMITS = ("cpu", "memory", "descriptors")
_LOSE_UNSYNCED = "lose-unsynced"
DISK_MODES = {
    "full": ("path",),
    "slow": ("path", "delay"),
    "read-only": ("path",),
    "fsync-fails": ("path",),
    _LOSE_UNSYNCED: ("path",),
    "flip": ("path", "offset", "seed"),
    "cut": ("path", "bytes"),
}
DNS_MODES = ("fail", "hang")
FAILURES = ("409", "429", "500", "timeout", "lost-response")
SIGNALS = ("KILL", "TERM", "INT", "HUP", "QUIT", "ABRT", "SEGV")
DELAY_S_MAX = 10.0  # for a packet or a sync, because the proof must wait that long
SHARE_MIN = 0.001  # a rarer effect could not be shown to hit

_CHOICE = ("machine", "leader", "all", "namespace")
_FILTERS = ("verb", "resource", "object")
_MOMENTS = ("before-write", "after-write")
# Maps each verb to its arguments and the flags that it accepts.
ON_CLIENTS = {
    "fail": (f"CLIENT {'|'.join(FAILURES)}", ("namespace", *_FILTERS, "nth", "delay")),
    "delay": ("CLIENT", ("namespace", "resource", "object", "delay", "for")),
    "hide": ("CLIENT", ("namespace", "resource", "object", "for")),
    "stale": ("CLIENT REVISION", ("namespace", "resource", "for")),
}
FAULTS = {
    "kill": ("TARGET [MACHINES]", (*_CHOICE, *_MOMENTS, *_FILTERS, "signal", "for")),
    "pause": ("TARGET [MACHINES]", (*_CHOICE, *_MOMENTS, *_FILTERS, "for")),
    "resume": ("TARGET [MACHINES]", _CHOICE),
    "restart": ("TARGET [MACHINES]", _CHOICE),
    "partition": ("SIDE [/ SIDE]", ("namespace", "one-way", "for")),
    "link": ("SIDE [/ SIDE]", ("namespace", "one-way", *EFFECTS, "seed", "for")),
    "dns": (f"PODS {'|'.join(DNS_MODES)}", ("namespace", "for")),
    "disk": (f"MACHINE {'|'.join(DISK_MODES)}", ("path", "delay", "offset", "bytes", "seed", "for")),
    "clock": ("[MACHINES] [+DURATION|-DURATION]", ("drift", "for")),
    "limit": ("TARGET [MACHINES]", (*_CHOICE, *LIMITS, "for")),
    **ON_CLIENTS,
}
VERBS = {
    **FAULTS,
    "heal": ("[ID...]", ()),
    "wait": ("ID", ("timeout",)),
    "list": ("", ("all",)),
    "run": ("FILE", ("seed", "dry-run")),
    "storm": ("", ("seed", "for", "faults", "lose-quorum", "dry-run")),
}


@dataclass(frozen=True, slots=True)
class Request:
    """A fault as it was asked for. Shares are between 0 and 1, times are in seconds, and sizes in bytes.

    Machines are as they were typed. For a fault of the network, `machines` and `peers` may name pods instead.
    """

    verb: str
    words: tuple[str, ...]
    target: str = ""
    machines: tuple[str, ...] = ()
    peers: tuple[str, ...] = ()
    mode: str = ""
    step_s: float = 0.0
    for_s: float = 0.0
    # These hold the flags of the same names.
    leader: bool = False
    all: bool = False
    namespace: str = "default"
    signal: str = "KILL"
    one_way: bool = False
    loss: float = 0.0
    delay: float = 0.0
    jitter: float = 0.0
    reorder: float = 0.0
    duplicate: float = 0.0
    corrupt: float = 0.0
    reset: float = 0.0
    path: str = ""
    offset: int | None = None
    bytes: int = 1
    drift: float = 0.0
    cpu: float = 0.0
    memory: int = 0
    descriptors: int = 0
    seed: int | None = None
    resource: str = ""
    object: str = ""
    nth: int = 1
    # These apply to faults on a client's requests.
    verbs: tuple[str, ...] = ()
    revision: int = 0

    @property
    def client(self) -> str:
        return names.client(self.target, self.namespace)

    @property
    def is_on_requests(self) -> bool:
        return self.verb in ON_CLIENTS or self.mode in _MOMENTS

    @property
    def is_armed_first(self) -> bool:
        """Return whether the fault waits for something to happen, and disturbs nothing until then."""
        return self.is_on_requests or self.mode == _LOSE_UNSYNCED

    @property
    def acts_afterwards(self) -> bool:
        """Return whether the request is carried out before the fault hits."""
        return self.mode in ("after-write", "lost-response")


class Options(BaseOptions):
    """The flags that are read by name. The others are copied into the `Request` fields of the same names."""

    verb: str
    words: tuple[str, ...]
    name: str
    output: str
    seed: int | None
    machine: list[str]
    leader: bool
    all: bool
    path: str
    drift: float
    cpu: float
    faults: list[str]
    lose_quorum: bool
    dry_run: bool
    namespace: str
    verbs: tuple[str, ...]
    before_write: int
    after_write: int
    timeout: float

    @property
    def for_s(self) -> float:
        """Return the value of `--for`, whose name is a keyword of Python."""
        return float(getattr(self, "for"))

    def arguments(self, usage: str, minimum: int, maximum: int) -> list[str]:
        """Return the arguments after the verb. `usage` is shown when there are too few or too many."""
        if not minimum <= len(self.args) <= maximum:
            raise FlagError(f"expected '{usage}', got {len(self.args)} arguments")
        return self.args


def usage(verb: str) -> str:
    return f"kubette chaos {verb} {VERBS[verb][0]}".strip()


def flags() -> FlagSet:
    lines = [
        "Inject a fault. If its effect cannot be observed, the command fails.",
        "",
        *(f"  {usage(verb)}" for verb in VERBS),
        "",
        (
            "A TARGET is a component (etcd, kubelet, ...), any other program, a CLIENT, PODS, pid/NUMBER, a "
            "machine, or the gateway."
        ),
        "A CLIENT is serviceaccount/NAME, pod/NAME, a spawned program/NAME, or the controller manager or scheduler.",
        "MACHINES are names with commas between them; cp1 is the first control plane, w1 the first worker.",
        "PODS are a label selector such as app=db, or pod/NAME, service/NAME or a workload such as statefulset/NAME.",
        "A SIDE is MACHINES or PODS.",
        "After 'disk MACHINES lose-unsynced', their next power cut ('kill MACHINES') loses what was not synced.",
    ]
    made = FlagSet("kubette chaos", "\n".join(lines), positional=True, options_type=Options)
    made.string("name", DEFAULT_NAME, "The cluster's name.")
    made.string("output", "", "Output format: json.", shorthand="o")
    made.custom(
        "for",
        0.0,
        _positive_duration,
        "Heal the fault after this time. For a storm, this is its length, and the default is 1m.",
        "duration",
    )
    made.custom("seed", None, _natural, "The same seed makes the same choices.", "uint")
    made.strings("machine", (), "The machines on which to look for the target.")
    made.bool(
        "leader",
        False,
        (
            'Target the leader of etcd, kube-controller-manager or kube-scheduler. The target "machine" then '
            "means the machine of etcd's leader."
        ),
    )
    made.bool("all", False, "Target every machine that runs the target. With list, also show healed faults.")
    made.string("namespace", "default", "The namespace of PODS or of serviceaccount/NAME.", shorthand="n")
    made.custom("signal", "KILL", _signal, f"What kill sends: {', '.join(SIGNALS)}.", "string")
    made.bool("one-way", False, "Affect only the packets from the side before the slash to that after it.")
    made.custom("loss", 0.0, _share, "The share of packets that a link loses.", "percent")
    made.custom(
        "delay",
        0.0,
        _delay,
        "The delay of each packet on a link, each watch event, each sync on a slow disk (500ms) or a timeout (1s).",
        "duration",
    )
    made.custom("jitter", 0.0, _delay, "The largest random delay that a link adds to each packet.", "duration")
    made.custom("reorder", 0.0, _share, "The share of packets that arrive out of order.", "percent")
    made.custom("duplicate", 0.0, _share, "The share of packets that arrive twice.", "percent")
    made.custom("corrupt", 0.0, _share, "The share of packets with a flipped bit that no checksum notices.", "percent")
    made.custom("reset", 0.0, _share, "The share of TCP data packets that reset their connection.", "percent")
    made.string(
        "path",
        "",
        (
            "The directory that a disk fault is limited to. For flip and cut, it is the file to damage, by "
            "default etcd's log."
        ),
    )
    made.custom("offset", None, _natural, "The position of the byte that flip damages. The default is random.", "uint")
    made.custom("bytes", 1, _size, "How many bytes cut removes from the end of the written data.", "quantity")
    made.custom("drift", 0.0, _drift, "How much a clock runs fast (10%) or slow (-10%).", "percent")
    made.custom("cpu", 0.0, _share, "The share of the time in which the target may run.", "percent")
    made.custom("memory", 0, _size, "Kill the target when it uses more memory than this.", "quantity")
    made.custom("descriptors", 0, _size, "How many files and sockets the target may have open.", "uint")
    made.strings(
        "faults",
        (),
        "The kinds that a storm chooses from: kill, pause, restart, machine, partition, link, disk, clock, limit.",
    )
    made.bool("lose-quorum", False, "Allow a storm to break etcd's quorum.")
    made.bool(
        "dry-run", False, "Print the plan of a storm or a file with all random choices made, but inject no fault."
    )
    _add_client_flags(made)
    return made


def _add_client_flags(made: FlagSet) -> None:
    made.custom("before-write", 0, _ordinal, "Kill or pause a client just before its Nth matching write.", "N")
    made.custom("after-write", 0, _ordinal, "Kill or pause a client just after its Nth matching write.", "N")
    made.custom("nth", 1, _ordinal, "Which of the matching requests fails.", "N")
    made.custom(
        "verb", "", _verbs, "Match only these verbs, such as create,update. The default is all writes.", "strings"
    )
    made.custom("resource", "", _resource, "Match only this resource, such as secrets or widgets/status.", "string")
    made.string("object", "", "Match only objects with this name. It may contain * and ?.")
    made.custom("timeout", 60.0, _positive_duration, "How long wait waits for a fault to hit.", "duration")


def parse_options(words: Sequence[str]) -> Options:
    """Parse the flags, the `verb` and its `args`, and keep all `words`. Raises FlagError."""
    # `-1h` is an argument of clock, not a flag.
    steps = [word for word in words if "clock" in words and re.fullmatch(r"-[0-9.][^%]*", word)]
    options = flags().parse_as(Options, [word for word in words if word not in steps])
    if not options.args:
        raise FlagError(f"expected 'kubette chaos {'|'.join(VERBS)}'")
    options.verbs = _list([options.verb])  # The flag --verb and the command's own verb share an attribute.
    options.verb = options.args[0]
    options.args = options.args[1:] + steps
    options.words = _of_the_fault(words)
    if options.verb not in VERBS:
        raise FlagError(f'unknown command "{options.verb}" for "kubette chaos"')
    _only(options, VERBS[options.verb][1], options.verb)
    if options.output not in ("", "json"):
        raise FlagError(
            f'unable to match a printer suitable for the output format "{options.output}", allowed formats are: json'
        )
    return options


def parse(words: Sequence[str]) -> Request:
    """Read a fault from the words of a command line. Raises FlagError."""
    options = parse_options(words)
    if options.verb not in FAULTS:
        raise FlagError(f'''"{options.verb}" is not a fault; the faults are {", ".join(FAULTS)}''')
    given = {
        field.name: getattr(options, field.name) for field in dataclasses.fields(Request) if field.name in vars(options)
    }
    read = {"partition": _sides, "link": _sides, "dns": _dns, "disk": _disk, "clock": _clock}.get(options.verb, _target)
    if options.verb in ON_CLIENTS or options.changed & {*_MOMENTS, *_FILTERS}:
        read = _client
    needed = {"link": EFFECTS, "limit": LIMITS}.get(options.verb)
    arguments = read(options)
    if needed and not any(given[name] for name in needed):
        raise FlagError(f"{options.verb} needs at least one of {', '.join(f'--{name}' for name in needed)}")
    return Request(**(given | arguments), for_s=options.for_s)


def _of_the_fault(words: Sequence[str]) -> tuple[str, ...]:
    """Remove the flags that select the cluster and the output format."""
    apart = ("--name", "--output", "-o")
    pairs = zip(("", *words), words, strict=False)
    return tuple(
        word
        for before, word in pairs
        if before not in apart and word not in apart and not word.startswith(("--name=", "--output=", "-o"))
    )


def _only(options: Options, meaningful: Sequence[str], to: str) -> None:
    if idle := sorted(options.changed - {"name", "output", *meaningful}):
        raise FlagError(f"--{idle[0]} has no meaning for {to}")


def _target(options: Options) -> dict[str, Any]:
    target, *rest = options.arguments(usage(options.verb), 1, 2)
    machines = _list([*rest, *options.machine])
    if bool(machines) + options.leader + options.all > 1:
        raise FlagError("machines, --leader and --all exclude each other")
    namespace, target = names.split_client(target, options.namespace)
    if pod_groups.is_group(target) and not target.startswith(names.POD):
        _check_group(target, namespace)
    elif target.startswith((names.PROGRAM, names.SERVICE_ACCOUNT)):
        _check_client(target, namespace)
    if options.leader and target not in (names.ETCD, *names.ELECTED, names.MACHINE):
        raise FlagError(f"{target} has no leader: only {names.ETCD}, {' and '.join(names.ELECTED)} elect one")
    _check_namespace(options, target)
    if options.cpu == 1:
        raise FlagError("--cpu=100% is no limit")
    return {"target": target, "machines": machines, "namespace": namespace}


def _check_client(target: str, namespace: str) -> None:
    try:
        names.client(target, namespace)
    except ValueError as error:
        raise FlagError(str(error)) from None


def _check_group(word: str, namespace: str) -> None:
    try:
        pod_groups.parse(word, namespace)
    except ValueError as error:
        raise FlagError(f'invalid pods "{word}": {error}') from None


def _check_namespace(options: Options, *targets: str) -> None:
    is_namespaced = any(pod_groups.is_group(each) or each.startswith(names.SERVICE_ACCOUNT) for each in targets)
    if "namespace" in options.changed and not is_namespaced:
        raise FlagError("--namespace has a meaning for pods and serviceaccount/NAME only")


def _client(options: Options) -> dict[str, Any]:
    count = 2 if options.verb in ("fail", "stale") else 1
    word, *rest = options.arguments(usage(options.verb).replace("TARGET [MACHINES]", "CLIENT"), count, count)
    namespace, target = names.split_client(word, options.namespace)
    _check_client(target, namespace)
    _check_namespace(options, target)
    found: dict[str, Any] = {"target": target, "namespace": namespace}
    if options.verb == "fail":
        return found | _failure(options, rest[0])
    if options.verb == "stale":
        try:
            return found | {"revision": _ordinal(rest[0])}
        except ValueError as error:
            raise FlagError(f'invalid revision "{rest[0]}": {error}') from None
    return found if options.verb in ON_CLIENTS else found | _moment(options)


def _failure(options: Options, mode: str) -> dict[str, Any]:
    if mode not in FAILURES:
        raise FlagError(f'unknown failure "{mode}" of a request: there are {", ".join(FAILURES)}')
    if "delay" in options.changed and mode != "timeout":
        raise FlagError(f"--delay has no meaning for {mode}")
    if mode == "409" and set(options.verbs) - {"update", "patch", "delete"}:
        raise FlagError("only an update, a patch or a delete can meet a conflict")
    return {"mode": mode}


def _moment(options: Options) -> dict[str, Any]:
    _only(options, (*_MOMENTS, *_FILTERS, "namespace", "signal", "for"), "a fault at a write")
    if options.before_write and options.after_write:
        raise FlagError("--before-write and --after-write exclude each other")
    if set(options.verbs) & set(names.READS):
        raise FlagError(f"{options.verb} waits for a write, so --verb must be among {', '.join(names.WRITES)}")
    if options.before_write:
        return {"mode": "before-write", "nth": options.before_write}
    return {"mode": "after-write", "nth": options.after_write or 1}


def _sides(options: Options) -> dict[str, Any]:
    text = " ".join(options.args)
    has_pods = any(map(pod_groups.is_group, re.split(r"[ ,]", text)))
    # The words for pods have slashes of their own, so the slash between the sides must then stand alone.
    left, *rest = re.split(r"(?:^| )/(?: |$)" if has_pods else "/", text)
    read = [_side(options, each.strip()) for each in (left, *rest)]
    if len(read) > 2 or not all(read):
        examples = "cp1 / cp2,cp3 or pod/db-0 / app=db"
        raise FlagError(f"expected '{usage(options.verb)}', as in: kubette chaos {options.verb} {examples}")
    peers = read[1] if rest else ()
    _check_namespace(options, *read[0], *peers)
    return {"machines": read[0], "peers": peers}


def _side(options: Options, text: str) -> tuple[str, ...]:
    """Return the words of one side, or nothing if they are not separated by commas."""
    if pod_groups.is_selector(text):
        words: tuple[str, ...] = (text,)
    elif re.search(r"[^,\s]\s+[^,\s]", text):
        return ()
    else:
        words = _list([text])
    groups = [word for word in words if pod_groups.is_group(word)]
    if groups and len(groups) < len(words):
        raise FlagError(f'a side has either machines or pods, but "{text}" has both')
    for word in groups:
        _check_group(word, options.namespace)
    return words


def _dns(options: Options) -> dict[str, Any]:
    text, mode = options.arguments(usage("dns"), 2, 2)
    pods = _side(options, text)
    if not pods or not pod_groups.is_group(pods[0]) or mode not in DNS_MODES:
        raise FlagError(f"expected '{usage('dns')}', as in: kubette chaos dns deployment/web fail")
    return {"machines": pods, "mode": mode}


def _disk(options: Options) -> dict[str, Any]:
    machine, mode = options.arguments(usage("disk"), 2, 2)
    if mode not in DISK_MODES:
        raise FlagError(f'unknown fault "{mode}" of a disk: there are {", ".join(DISK_MODES)}')
    # `--for` counts from a fault's hit, and a power cut both hits and ends this one.
    _only(options, DISK_MODES[mode] if mode == _LOSE_UNSYNCED else (*DISK_MODES[mode], "for"), mode)
    machines = _list([machine])
    if not machines:
        raise FlagError(f"expected '{usage('disk')}'")
    if len(machines) > 1 and mode != _LOSE_UNSYNCED:
        raise FlagError(f"{mode} takes one machine; only {_LOSE_UNSYNCED} takes several")
    if "path" in options.changed and (not options.path.startswith("/") or "\0" in options.path):
        raise FlagError(f'invalid argument "{options.path}" for "--path" flag: must be an absolute path of the machine')
    return {"machines": machines, "mode": mode}


def _clock(options: Options) -> dict[str, Any]:
    words = options.arguments(usage("clock"), 0, 2)
    steps = [word for word in words if re.match(r"[-+0-9.]", word)]
    try:
        step_s = spans.parse(steps[0]) if steps else 0.0
    except ValueError as error:
        raise FlagError(str(error)) from None
    if not (step_s or options.drift) or len(steps) > 1 or len(words) - len(steps) > 1:
        raise FlagError(f"expected '{usage('clock')}', as in: kubette chaos clock cp1 +1h")
    return {"machines": _list([word for word in words if word not in steps]), "step_s": step_s}


def _list(words: Sequence[str]) -> tuple[str, ...]:
    return tuple(name for word in words for name in word.replace(",", " ").split())


def _share(text: str) -> float:
    if not re.fullmatch(r"[0-9]+(\.[0-9]+)?%", text) or not SHARE_MIN <= float(text[:-1]) / 100 <= 1:
        raise ValueError(f"must be a share from {SHARE_MIN:.1%} to 100%, such as 30%")
    return float(text[:-1]) / 100


def _drift(text: str) -> float:
    return -_share(text[1:]) if text.startswith("-") else _share(text.removeprefix("+"))


def _positive_duration(text: str) -> float:
    if not 0 < (seconds := config_shape.duration(text)) < math.inf:
        raise ValueError("must be more than 0")
    return seconds


def _delay(text: str) -> float:
    if (seconds := _positive_duration(text)) > DELAY_S_MAX:
        raise ValueError(f"must not be more than {DELAY_S_MAX:.0f}s")
    return seconds


def _natural(text: str) -> int:
    if not re.fullmatch(r"[0-9]{1,19}", text):
        raise ValueError("must be a whole number that is not negative")
    return int(text)


def _ordinal(text: str) -> int:
    if not re.fullmatch(r"[1-9][0-9]{0,17}", text):
        raise ValueError("must be a whole number from 1")
    return int(text)


def _verbs(text: str) -> str:
    if not set(text.split(",")) <= {*names.WRITES, *names.READS}:
        raise ValueError(f"must be among {', '.join((*names.WRITES, *names.READS))}")
    return text


def _resource(text: str) -> str:
    if not re.fullmatch(r"[a-z0-9-]+(/[a-z-]+)?(\.[a-z0-9.-]+)?", text):
        raise ValueError("must be a plural in lower case, as in RBAC rules")
    return text


def _size(text: str) -> int:
    if not 0 < (size := quantity.parse(text).value) < 1 << 62:
        raise ValueError("must be more than 0, and less than 4Ei")
    return size


def _signal(text: str) -> str:
    by_number = {str(int(signal.Signals[f"SIG{name}"])): name for name in SIGNALS}
    if (name := by_number.get(text, text.upper().removeprefix("SIG"))) not in SIGNALS:
        raise ValueError(f"must be one of {', '.join(SIGNALS)}")
    return name
