"""Pure: which tags an image has.

A registry has some tags and not others, and a typing error in a rollout must fail as it does there (`nginx:1.161`).
Nobody asks a registry here, so the catalogue knows for each image how its makers name what they publish: from which
version line to which, how far the last number goes, the words that stand for a version (`latest`, `stable`, `bookworm`)
and the variants that may follow either (`-alpine`, `-slim`). The newest line is ahead of today's, so that next year's
image is found too. `str(tags)` says it all in one line: the error of a failed pull repeats it.
"""

import re
from dataclasses import dataclass

_VERSION = re.compile(r"(\d{1,3})(?:\.(\d{1,3}))?(?:\.(\d{1,3}))?(?:(?:rc|a|b)\d+)?")
_ANYWHERE = (r"rc\d*", r"20\d{6}(?:\.\d+)?")  # candidates, and snapshots: `noble-20240605`


@dataclass(frozen=True, slots=True)
class Tags:
    """The tags of an image. A tag has an optional version or word, followed by any variants, separated by dashes.

    `first` and `last` are version lines, (1, 7) for 1.7; without them there are no versions. `variants` are regular
    expressions.
    """

    first: tuple[int, int] = (0, 0)
    last: tuple[int, int] = (0, 0)
    patch_max: int = 99
    words: tuple[str, ...] = ("latest",)
    variants: tuple[str, ...] = ()
    prefix: str = ""  # `v` where versions have one
    optional_prefix: str = ""

    def __contains__(self, tag: object) -> bool:
        """Return whether the image is published under this tag."""
        begin, *rest = str(tag).split("-")
        if not (begin in self.words or self._has_version(begin.removeprefix(self.optional_prefix))):
            if "latest" not in self.words:
                return False
            rest = [begin, *rest]  # `alpine` alone: the newest version in that variant
        for part in rest:
            if not any(re.fullmatch(variant, part) for variant in (*self.variants, *_ANYWHERE)):
                return False
        return True

    def _has_version(self, text: str) -> bool:
        found = (
            _VERSION.fullmatch(text.removeprefix(self.prefix))
            if text.startswith(self.prefix) and any(self.last)
            else None
        )
        if found is None:
            return False
        major = int(found[1])
        minor = found[2]
        patch = found[3]
        if minor is None:
            return self.first[0] <= major <= self.last[0]
        return self.first <= (major, int(minor)) <= self.last and int(patch or 0) <= self.patch_max

    def __str__(self) -> str:
        lines = (
            [f"{self.prefix}{'.'.join(map(str, self.first))} to {self.prefix}{'.'.join(map(str, self.last))}"]
            if any(self.last)
            else []
        )
        return ", ".join([*lines, *self.words])


_DEBIAN = r"(?:jessie|stretch|buster|bullseye|bookworm|trixie|forky)"
_ALPINE = r"alpine(?:3\.\d\d?)?"

NGINX = Tags((1, 7), (1, 37), 15, ("latest", "stable", "mainline"), (_ALPINE, "slim", "perl", "otel", _DEBIAN))
HTTPD = Tags((2, 2), (2, 4), 99, ("latest",), (_ALPINE, _DEBIAN))
BUSYBOX = Tags((1, 21), (1, 39), 9, ("latest", "stable", "unstable"), ("glibc", "musl", "uclibc"))
ALPINE = Tags((2, 6), (3, 29), 12, ("latest", "edge"))
DEBIAN = Tags(
    (7, 0),
    (14, 15),
    13,
    (
        "latest",
        "stable",
        "oldstable",
        "oldoldstable",
        "testing",
        "unstable",
        "sid",
        "experimental",
        "wheezy",
        "jessie",
        "stretch",
        "buster",
        "bullseye",
        "bookworm",
        "trixie",
        "forky",
    ),
    ("slim", "backports"),
)
UBUNTU = Tags(
    (12, 4),
    (27, 10),
    9,
    (
        "latest",
        "rolling",
        "devel",
        "trusty",
        "xenial",
        "bionic",
        "focal",
        "jammy",
        "noble",
        "oracular",
        "plucky",
        "questing",
        "resolute",
    ),
)
PYTHON = Tags((2, 7), (3, 16), 25, ("latest",), ("slim", _ALPINE, _DEBIAN))
REDIS = Tags((2, 6), (8, 12), 30, ("latest",), (_ALPINE, _DEBIAN))
AGNHOST = Tags((2, 1), (2, 69), 9, ())
HTTP_ECHO = Tags((0, 2), (1, 9), 9, variants=("alpine",))
ETCD = Tags((2, 2), (3, 8), 99, (), (r"\d{1,2}",), optional_prefix="v")
COREDNS = Tags((1, 0), (1, 19), 9, (), prefix="v")
PAUSE = Tags((0, 8), (3, 19), 9)
DEBIAN_BASE = Tags((1, 0), (2, 9), 99, ("stretch", "buster", "bullseye", "bookworm"), (r"v\d\.\d\.\d+",), prefix="v")
PERL = Tags((5, 10), (5, 46), 9, ("latest",), ("slim", "threaded", _DEBIAN))
NODE = Tags((0, 10), (29, 99), 99, ("latest", "lts", "current", "iron", "jod", "krypton"), ("slim", _ALPINE, _DEBIAN))
CURL = Tags((7, 60), (8, 49), 9)
NGINX_SLIM = Tags((0, 1), (0, 39), 9, ())
TEST_IMAGE = Tags((1, 0), (2, 59), 99, (), (r"\d{1,2}",))
FEDORA = Tags((20, 0), (48, 0), 0, ("latest", "rawhide"))
SERVE_HOSTNAME = Tags((1, 1), (1, 4), 0, prefix="v")
HELLO_APP = Tags((1, 0), (2, 0), 0, ())
STRESS = Tags((1, 0), (1, 0), 4)
LATEST_ONLY = Tags()
