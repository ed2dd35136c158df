"""Pure: a fault as a command line asks for it.

The Python API and plans say the same words, so all three are checked here, once.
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
from kubette.tools.chaos import names

EFFECTS = ("loss", "delay", "jitter", "reorder", "duplicate", "corrupt", "reset")
LIMITS = ("cpu", "memory", "descriptors")
DISK_MODES = {
    "full": ("path",),
    "slow": ("path", "delay"),
    "read-only": ("path",),
    "fsync-fails": ("path",),
    "flip": ("path", "offset", "seed"),
    "cut": ("path", "bytes"),
}
SIGNALS = ("KILL", "TERM", "INT", "HUP", "QUIT", "ABRT", "SEGV")
DELAY_S_MAX = 10.0  # of a packet or a sync: the proof waits that long
SHARE_MIN = 0.001  # a rarer effect could not be shown to hit

_CHOICE = ("machine", "leader", "all", "namespace")
# Verb to its arguments, and the flags that mean something to it.
FAULTS = {
    "kill": ("TARGET [MACHINES]", (*_CHOICE, "signal", "for")),
    "pause": ("TARGET [MACHINES]", (*_CHOICE, "for")),
    "resume": ("TARGET [MACHINES]", _CHOICE),
    "restart": ("TARGET [MACHINES]", _CHOICE),
    "partition": ("MACHINES [/ MACHINES]", ("one-way", "for")),
    "link": ("MACHINES [/ MACHINES]", ("one-way", *EFFECTS, "seed", "for")),
    "disk": (f"MACHINE {'|'.join(DISK_MODES)}", ("path", "delay", "offset", "bytes", "seed", "for")),
    "clock": ("[MACHINES] [+DURATION|-DURATION]", ("drift", "for")),
    "limit": ("TARGET [MACHINES]", (*_CHOICE, *LIMITS, "for")),
}
VERBS = {
    **FAULTS,
    "heal": ("[ID...]", ()),
    "list": ("", ("all",)),
    "run": ("FILE", ("seed", "dry-run")),
    "storm": ("", ("seed", "for", "faults", "lose-quorum", "dry-run")),
}


@dataclass(frozen=True, slots=True)
class Request:
    """Machines are as they were typed. Shares are between 0 and 1, times in seconds, sizes in bytes."""

    verb: str
    words: tuple[str, ...]
    target: str = ""
    machines: tuple[str, ...] = ()
    peers: tuple[str, ...] = ()
    mode: str = ""
    step_s: float = 0.0
    for_s: float = 0.0
    # As the flags of the same names:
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
            "A TARGET is a component (etcd, kubelet, ...), any other program, pod/NAME, pid/NUMBER, a "
            "machine, or the gateway."
        ),
        "MACHINES are names with commas between them; cp1 is the first control plane, w1 the first worker.",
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
    made.string("namespace", "default", "The namespace of pod/NAME.", shorthand="n")
    made.custom("signal", "KILL", _signal, f"What kill sends: {', '.join(SIGNALS)}.", "string")
    made.bool("one-way", False, "Affect only the packets from the machines before the slash to those after it.")
    made.custom("loss", 0.0, _share, "The share of packets that a link loses.", "percent")
    made.custom(
        "delay",
        0.0,
        _delay,
        ("The delay of each packet on a link, or of each sync on a slow disk. For a disk, the default is 500ms."),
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
    return made


def parse_options(words: Sequence[str]) -> Options:
    """Parse the flags, the `verb` and its `args`, and keep all `words`. Raises FlagError."""
    # `-1h` is an argument of clock, not a flag.
    steps = [word for word in words if "clock" in words and re.fullmatch(r"-[0-9.][^%]*", word)]
    options = flags().parse_as(Options, [word for word in words if word not in steps])
    if not options.args:
        raise FlagError(f"expected 'kubette chaos {'|'.join(VERBS)}'")
    options.verb, options.args = options.args[0], options.args[1:] + steps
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
    """Raises FlagError."""
    options = parse_options(words)
    if options.verb not in FAULTS:
        raise FlagError(f'''"{options.verb}" is not a fault; the faults are {", ".join(FAULTS)}''')
    given = {
        field.name: getattr(options, field.name) for field in dataclasses.fields(Request) if field.name in vars(options)
    }
    read = {"partition": _sides, "link": _sides, "disk": _disk, "clock": _clock}.get(options.verb, _target)
    needed = {"link": EFFECTS, "limit": LIMITS}.get(options.verb)
    arguments = read(options)
    if needed and not any(given[name] for name in needed):
        raise FlagError(f"{options.verb} needs at least one of {', '.join(f'--{name}' for name in needed)}")
    return Request(**given, **arguments, for_s=options.for_s)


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
    target = names.component(target)
    if options.leader and target not in (names.ETCD, *names.ELECTED, names.MACHINE):
        raise FlagError(f"{target} has no leader: only {names.ETCD}, {' and '.join(names.ELECTED)} elect one")
    if "namespace" in options.changed and not target.startswith("pod/"):
        raise FlagError("--namespace has a meaning for pod/NAME only")
    if options.cpu == 1:
        raise FlagError("--cpu=100% is no limit")
    return {"target": target, "machines": machines}


def _sides(options: Options) -> dict[str, Any]:
    left, slash, right = " ".join(options.args).partition("/")
    if (
        not _list([left])
        or "/" in right
        or (slash and not _list([right]))
        or re.search(r"[^,\s]\s+[^,\s]", f"{left},{right}")
    ):
        raise FlagError(f"expected '{usage(options.verb)}', as in: kubette chaos {options.verb} cp1 / cp2,cp3")
    return {"machines": _list([left]), "peers": _list([right])}


def _disk(options: Options) -> dict[str, Any]:
    machine, mode = options.arguments(usage("disk"), 2, 2)
    if mode not in DISK_MODES:
        raise FlagError(f'unknown fault "{mode}" of a disk: there are {", ".join(DISK_MODES)}')
    _only(options, (*DISK_MODES[mode], "for"), mode)
    if "path" in options.changed and (not options.path.startswith("/") or "\0" in options.path):
        raise FlagError(f'invalid argument "{options.path}" for "--path" flag: must be an absolute path of the machine')
    return {"machines": (machine,), "mode": mode}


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


def _size(text: str) -> int:
    if not 0 < (size := quantity.parse(text).value) < 1 << 62:
        raise ValueError("must be more than 0, and less than 4Ei")
    return size


def _signal(text: str) -> str:
    by_number = {str(int(signal.Signals[f"SIG{name}"])): name for name in SIGNALS}
    if (name := by_number.get(text, text.upper().removeprefix("SIG"))) not in SIGNALS:
        raise ValueError(f"must be one of {', '.join(SIGNALS)}")
    return name
