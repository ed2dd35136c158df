"""Pure: which form of a response the client asked for (apiserver's negotiation package).

We encode JSON, YAML for people and, of built-in kinds, Protobuf. A client that lists nothing we can encode gets 406.
`as=Table` and `as=PartialObjectMetadata(List)` are parameters of the media type.
"""

import functools
from dataclasses import dataclass

from kubette.apimachinery import protobuf, status

JSON = "application/json"
YAML = "application/yaml"
PROTOBUF = protobuf.MEDIA_TYPE
ENCODABLE = (JSON, YAML, PROTOBUF)
OF_LISTS = (*ENCODABLE, f"{JSON};stream=watch", f"{PROTOBUF};stream=watch")
OF_LOGS = ("text/plain", *ENCODABLE)
META = "meta.k8s.io"
TRANSFORMS = frozenset({"Table", "PartialObjectMetadata", "PartialObjectMetadataList"})
_CACHED_ACCEPT_MAX = 512


@dataclass(frozen=True, slots=True)
class Form:
    """The form of a response.

    `transform` is empty for the object as it is; `version` is the version of meta.k8s.io for the others.
    """

    media_type: str = JSON
    transform: str = ""
    version: str = "v1"
    stream: bool = False

    @property
    def is_protobuf(self) -> bool:
        return self.media_type == PROTOBUF


PLAIN = Form()


def negotiate(
    accept: str,
    transforms: bool = True,
    is_custom: bool = False,
    has_table: bool = True,
    offered: tuple[str, ...] = ENCODABLE,
) -> Form:
    """Return the supported format that the client prefers. Raises NotAcceptable, which may list `offered`."""
    if not accept or accept in ("*/*", JSON):
        return PLAIN
    choose = _choose_cached if len(accept) <= _CACHED_ACCEPT_MAX else _choose
    return choose(accept, transforms, is_custom, has_table, offered)


def _choose(accept: str, transforms: bool, is_custom: bool, has_table: bool, offered: tuple[str, ...]) -> Form:
    clauses = []
    for position, clause in enumerate(accept.split(",")):
        media, *parameters = (part.strip() for part in clause.split(";"))
        values = dict(p.split("=", 1) for p in parameters if "=" in p)
        try:
            quality = float(values.pop("q", "1"))
        except ValueError:
            quality = 0.0
        if quality > 0:
            clauses.append((-quality, position, media.lower(), values))
    for _, _, media, values in sorted(clauses, key=lambda c: (c[0], c[1])):
        form = _form(media, values, transforms)
        if form is not None and form.transform == "Table" and not has_table:
            continue
        # For a custom kind, only the metadata has a Protobuf form.
        if form is not None and not (is_custom and form.is_protobuf and not form.transform):
            return form
    # Upstream's router looks only at the media types of built-in kinds, and has a different message.
    if is_custom or not has_table or any(media in offered for _, _, media, _ in clauses):
        raise status.ApiError(
            406, "NotAcceptable", f"only the following media types are accepted: {', '.join(ENCODABLE)}"
        )
    raise status.not_acceptable(offered)


_choose_cached = functools.lru_cache(64)(_choose)  # A client sends the same header with each request.


def prefers_protobuf(accept: str) -> bool:
    """Return whether to use protobuf for an error or for discovery, which are sent whatever the client accepts."""
    try:
        return PROTOBUF in accept and negotiate(accept, transforms=False).is_protobuf
    except status.ApiError:
        return False


def _form(media: str, values: dict[str, str], transforms: bool) -> Form | None:
    if media in ("*/*", "application/*"):
        media = JSON
    if media not in ENCODABLE:
        return None
    wanted = values.get("as", "")
    if not wanted:
        return Form(media, stream=values.get("stream") == "watch")
    if (
        not transforms
        or wanted not in TRANSFORMS
        or values.get("g") != META
        or values.get("v") not in ("v1", "v1beta1")
    ):
        return None
    if wanted == "Table" and media == PROTOBUF:
        return None
    return Form(media, wanted, values["v"])
