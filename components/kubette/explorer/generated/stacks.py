"""Pure: reads the stack of a crash in Go, Rust or Python, and finds the operator's own code in it.

No single word of a path tells whose a file is. An operator may be in `~/src`, below `k8s.io` in a GOPATH, or in
`site-packages`. So the frames are sorted out in two steps:

1. The language's own files and the usual frameworks are never the operator.
2. What a package manager has installed is the operator only if nothing else is left.

If several projects remain, as in a GOPATH, the stack does not say which is the operator, and each is named.
"""

import re
from collections.abc import Sequence
from typing import NamedTuple

LINES_MAX = 200
PLACE = re.compile(r"\S+\.(?:go|rs|py):\d+")
TRACEBACK = re.compile(r"Traceback \(most recent call last\):\n(?: .*\n)+(.+)")
_PROJECTS_MAX = 3
_LINES_BEFORE_FRAMES_MAX = 30  # A panic's message may have several lines.
_GO_FRAME = re.compile(r'\s+(?P<path>[^"=]+?\.(?:go|s)):(?P<line>\d+)(?: \+0x\w+.*|".*)?\s*')
_RUST_FRAME = re.compile(r"(?:at |', )(\S+\.rs):(\d+)")
_PYTHON_FRAME = re.compile(r'^ +File "(.+)", line (\d+)', re.MULTILINE)
_GO_PACKAGES = (
    "archive/(?:tar|zip)|bufio|bytes|cmp|compress|container/(?:heap|list|ring)|context|crypto|database/sql|debug|embed"
    "|encoding|errors|expvar|flag|fmt|go|hash|html|image|index/suffixarray|internal|io|iter|log|maps|math|mime|net|os"
    "|path|plugin|reflect|regexp|runtime|slices|sort|strconv|strings|sync|syscall|testing|text|time|unicode|unique"
    "|vendor|weak"
)
_GO_STANDARD = re.compile(rf"(?P<root>|.*/src/)(?:{_GO_PACKAGES})/.*")
_GO_RUNTIME = re.compile(r"(?P<root>|.*/src/)runtime/(?:panic\.go|proc\.go|asm_\w+\.s|debug/stack\.go)")
_GO_OTHER_FUNCTION = re.compile(r"main\.|[\w-]+\.[\w.-]+/")  # No standard package has a domain in its name.
_NEVER_OWN = re.compile(
    r"(^|/)(k8s\.io/(api|apiextensions-apiserver|apimachinery|apiserver|client-go|component-base|klog|utils)"
    r"|sigs\.k8s\.io/controller-runtime|golang\.org/x|go\.uber\.org|go\.opentelemetry\.io"
    r"|github\.com/(go-logr|prometheus/client_golang))[/@].*\.go$"
    r"|^/rustc/|(^|/)library/(alloc|core|std)/src/"
    r"|^<|/bin/[^/.]+$|/lib(64)?/(python|pypy)[\d.]+t?/(?!(site|dist)-packages/)"
    r"|-packages/(aiohttp|click|httpx|kopf|kr8s|kubernetes|kubernetes_asyncio|lightkube|pykube|requests|urllib3)/"
)
# Each of these matches a path up to the end of its project's name.
_INSTALLED = re.compile(
    r".*@v\d[^/]*/"  # This is Go's module cache, wherever it is, and also a module after -trimpath.
    r"|(.*/)?vendor/[\w-]+\.[\w.-]+/[^/]+/|^external/[^/]+/"
    r"|.*/(registry/src/[^/]+|git/checkouts)/[^/]+/"
    r"|.*/((site|dist)-packages|_vendor)/[^/]+|.*/vendor/[^/]+(?=.*\.py$)"
)
_IN_GOPATH = re.compile(r".*/src/((github\.com|gitlab\.com|bitbucket\.org)/[^/]+|[\w-]+\.[\w.-]+)/[^/]+/")


class Frame(NamedTuple):
    path: str
    line: str
    function: str = ""

    def __str__(self) -> str:
        return f"{'/'.join(self.path.split('/')[-2:])}:{self.line}"


class Stack(NamedTuple):
    """The `text` of one crash in a log. Of its `frames`, the innermost comes first."""

    text: str
    frames: Sequence[Frame]

    @property
    def place(self) -> str:
        """Return words such as " at checks/title.go:11", or nothing if no frame can be the operator's."""
        own = _own_frames(self.frames)[:_PROJECTS_MAX]
        return f" at {', called from '.join(map(str, own))}" if own else ""


def of_panic(log: str) -> Stack:
    """Return the stack of the panic with which a log begins. A logger may have put it into a string of JSON."""
    unescaped = "\n".join(log.splitlines()[:LINES_MAX]).replace("\\n", "\n").replace("\\t", "\t")
    lines = unescaped.splitlines()[:LINES_MAX]
    return _of_rust(lines) if "panicked at" in lines[0] else _of_go(lines)


def tracebacks(log: str) -> list[Stack]:
    """Return Python's tracebacks in the order of the log."""
    found = []
    for traceback in TRACEBACK.finditer(log):
        frames = [Frame(path, line) for path, line in _PYTHON_FRAME.findall(traceback[0])]
        found.append(Stack(traceback[0], frames[::-1]))
    return found


def _of_go(lines: Sequence[str]) -> Stack:
    frames: list[Frame] = []
    end = 1
    for number, line in enumerate(lines[1:], 1):
        # Each frame has a line for its function and one for its file. After a longer gap, another stack begins.
        if number - end > (1 if frames else _LINES_BEFORE_FRAMES_MAX):
            break
        if found := _GO_FRAME.fullmatch(line):
            frames.append(Frame(found["path"], found["line"], lines[number - 1].strip()))
            end = number + 1
    return Stack("\n".join(lines[:end]), _without_standard(_below_panic(frames), _goroot(frames)))


def _of_rust(lines: Sequence[str]) -> Stack:
    frames: list[Frame] = []
    end = 2  # The message follows the place.
    for number, line in enumerate(lines):
        if number and "panicked at" in line:
            break
        if found := _RUST_FRAME.search(line):
            frames.append(Frame(found[1].removeprefix("./"), found[2]))
            end = max(end, number + 1)
    return Stack("\n".join(lines[:end]), frames)


def _below_panic(frames: Sequence[Frame]) -> Sequence[Frame]:
    """Leave out the functions that have recovered from the panic and logged it. They may be the operator's too."""
    panics = [number for number, frame in enumerate(frames) if frame.path.endswith("runtime/panic.go")]
    return frames[max(panics, default=0) :]


def _goroot(frames: Sequence[Frame]) -> str | None:
    """Return the directory of Go's standard packages, if the stack shows it."""
    matches = (_GO_RUNTIME.fullmatch(frame.path) for frame in frames)
    return next((each["root"] for each in matches if each), None)


def _without_standard(frames: Sequence[Frame], goroot: str | None) -> list[Frame]:
    """Leave out Go's standard packages. An operator in `~/src/sync` has a path like theirs."""
    kept = []
    for frame in frames:
        found = _GO_STANDARD.fullmatch(frame.path)
        if not found or goroot not in (None, found["root"]) or _GO_OTHER_FUNCTION.match(frame.function):
            kept.append(frame)
    return kept


def _own_frames(frames: Sequence[Frame]) -> list[Frame]:
    """Return the innermost frame of each project that may be the operator."""
    possible = [each for each in frames if not _NEVER_OWN.search(each.path)]
    local = [each for each in possible if not _INSTALLED.match(each.path)]
    by_project: dict[str, Frame] = {}
    for frame in local or possible:
        project = _INSTALLED.match(frame.path) or _IN_GOPATH.match(frame.path)
        by_project.setdefault(project[0] if project else "", frame)
    return list(by_project.values())
