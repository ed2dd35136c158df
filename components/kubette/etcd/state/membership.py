"""Pure: the members of the cluster: ids, URLs, attributes, the cluster's version. Changed only by applied entries.

Ids are etcd's: the first eight bytes of a SHA-1, so that every member computes the same ones from `--initial-cluster`.
"""

import hashlib
import json
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace

from kubette.program_options.etcd import url_rules
from kubette.raft.messages import ConfChange, ConfChangeType


@dataclass(frozen=True, slots=True)
class Member:
    """One member. It has no name until it has started and published it."""

    id: int
    peer_urls: tuple[str, ...]
    name: str = ""
    client_urls: tuple[str, ...] = ()
    is_learner: bool = False

    @property
    def started(self) -> bool:
        return bool(self.name)


def member_id(peer_urls: Iterable[str], token: str, now: int | None = None) -> int:
    """Compute a member's ID. It includes `now` (Unix seconds) if the member is added to a running cluster."""
    text = "".join(sorted(peer_urls)) + token + ("" if now is None else str(now))
    return int.from_bytes(hashlib.sha1(text.encode(), usedforsecurity=False).digest()[:8], "big")


def cluster_id(member_ids: Iterable[int]) -> int:
    """Return the id of a cluster that begins with these members."""
    content = b"".join(each.to_bytes(8, "big") for each in sorted(member_ids))
    return int.from_bytes(hashlib.sha1(content, usedforsecurity=False).digest()[:8], "big")


def parse_initial_cluster(text: str) -> dict[str, tuple[str, ...]]:
    """Parse `name=url,name=url`, where a name may appear several times. Raises ValueError."""
    urls: dict[str, list[str]] = {}
    for part in filter(None, (each.strip() for each in text.split(","))):
        name, _, url = part.partition("=")
        urls.setdefault(name, []).append(url)
    return {name: tuple(sorted(url_rules.checked(each))) for name, each in urls.items()}


def check_initial(initial: Mapping[str, Sequence[str]], name: str, advertised: Sequence[str] | None) -> None:
    """Check that member `name` can start or join with this initial cluster. Raises ValueError in upstream's words.

    `advertised` is None for a joining member, because the cluster already knows its URLs.
    """
    if name not in initial:
        raise ValueError(f'couldn\'t find local name "{name}" in the initial cluster configuration')
    if advertised is not None:
        _check_advertised(name, sorted(initial[name]), sorted(advertised))
    urls = [url for each in initial.values() for url in each]
    if len(set(urls)) < len(urls):
        listed = ",".join(sorted(f"{member}={url}" for member, each in initial.items() for url in each))
        raise ValueError(f"initial cluster {listed} has duplicate url")


def _check_advertised(name: str, listed: list[str], advertised: list[str]) -> None:
    if advertised == listed:
        return
    own = ",".join(f"{name}={url}" for url in advertised)
    unequal = next(
        (
            f'resolved urls: "{ours}" != "{theirs}"'
            for ours, theirs in zip(advertised, listed, strict=False)
            if ours != theirs
        ),
        "",
    )
    if len(advertised) != len(listed):
        unequal = f"len([{_quoted(advertised)}]) != len([{_quoted(listed)}])"
    if missing := ",".join(f"{name}={url}" for url in listed if url not in advertised):
        raise ValueError(
            f"--initial-cluster has {missing} but missing from "
            f"--initial-advertise-peer-urls={','.join(advertised)} ({unequal})"
        )
    if more := ",".join(url for url in advertised if url not in listed):
        raise ValueError(f"--initial-advertise-peer-urls has {more} but missing from --initial-cluster={own}")
    raise ValueError(f"failed to resolve {','.join(advertised)} to match --initial-cluster={own} ({unequal})")


def _quoted(urls: list[str]) -> str:
    return " ".join(f'"{url}"' for url in urls)


def bootstrap(initial: Mapping[str, tuple[str, ...]], token: str) -> dict[str, Member]:
    """Return the members of a new cluster by name."""
    return {name: Member(member_id(urls, token), urls, name) for name, urls in initial.items()}


def to_json(member: Member) -> bytes:
    """Encode a member as etcd's JSON, for configuration changes and for the `members` bucket."""
    document: dict[str, object] = {"id": member.id, "peerURLs": list(member.peer_urls)}
    if member.is_learner:
        document["isLearner"] = True
    if member.name:
        document["name"] = member.name
    if member.client_urls:
        document["clientURLs"] = list(member.client_urls)
    return json.dumps(document, separators=(",", ":")).encode()


def list_json(members: Iterable[Member]) -> bytes:
    """Encode the member list as the JSON that peers send each other."""
    return b"[" + b",".join(map(to_json, members)) + b"]"


def from_json(data: bytes) -> Member:
    """Read a member as the store holds it. Raises ValueError."""
    document = json.loads(data)
    return Member(
        int(document["id"]),
        tuple(document.get("peerURLs") or ()),
        document.get("name", ""),
        tuple(document.get("clientURLs") or ()),
        bool(document.get("isLearner", False)),
    )


class MembershipError(Exception):
    """A change that is refused; `kind` is the name of the error in etcd_api.errors."""

    def __init__(self, kind: str) -> None:
        super().__init__(kind)
        self.kind = kind


@dataclass(slots=True)
class Membership:
    """The current members, and those that have been removed."""

    members: dict[int, Member] = field(default_factory=dict)
    removed: dict[int, None] = field(default_factory=dict)
    version: str = ""  # the agreed cluster version
    max_learners: int = 1  # this member's setting (--max-learners)

    def sorted(self) -> list[Member]:
        return sorted(self.members.values(), key=lambda member: member.id)

    def voters(self) -> list[Member]:
        return [member for member in self.sorted() if not member.is_learner]

    def check_add(self, member: Member) -> None:
        """Raise MembershipError if `member` cannot be added."""
        if member.id in self.removed or member.id in self.members:
            raise MembershipError("MEMBER_EXIST")
        taken = {url for each in self.members.values() for url in each.peer_urls}
        if taken.intersection(member.peer_urls):
            raise MembershipError("PEER_URL_EXIST")
        if member.is_learner and sum(each.is_learner for each in self.members.values()) >= self.max_learners:
            raise MembershipError("TOO_MANY_LEARNERS")

    def check_remove(self, member: int) -> None:
        if member in self.removed or member not in self.members:
            raise MembershipError("MEMBER_NOT_FOUND")

    def check_promote(self, member: int) -> None:
        self.check_remove(member)
        if not self.members[member].is_learner:
            raise MembershipError("MEMBER_NOT_LEARNER")

    def check_update(self, member: int, peer_urls: Iterable[str]) -> None:
        self.check_remove(member)
        taken = {url for each in self.members.values() if each.id != member for url in each.peer_urls}
        if taken.intersection(peer_urls):
            raise MembershipError("PEER_URL_EXIST")

    def check_change(self, change: ConfChange, context: bytes) -> None:
        """Validate a change again when it is applied, because the members may have changed since its proposal."""
        for kind, node in change.changes:
            if kind in (ConfChangeType.ADD_NODE, ConfChangeType.ADD_LEARNER_NODE):
                if _is_promotion(context):
                    self.check_promote(node)
                else:
                    self.check_add(from_json(context) if context else Member(node, ()))
            elif kind is ConfChangeType.REMOVE_NODE:
                self.check_remove(node)
            elif kind is ConfChangeType.UPDATE_NODE:
                self.check_update(node, from_json(context).peer_urls)

    def apply_change(self, change: ConfChange, context: bytes) -> None:
        """Apply a committed configuration change to the membership."""
        for kind, node in change.changes:
            if kind is ConfChangeType.REMOVE_NODE:
                self.members.pop(node, None)
                self.removed[node] = None
            elif kind is ConfChangeType.ADD_NODE and node in self.members and _is_promotion(context):
                self.members[node] = replace(self.members[node], is_learner=False)
            elif kind is ConfChangeType.UPDATE_NODE:
                known = self.members[node]
                said = from_json(context)
                # etcd 3.4 also copies the learner flag from the update. From 3.5.31 and 3.6.12 on, only the URLs
                # change.
                is_learner = said.is_learner if self.version.startswith("3.4.") else known.is_learner
                self.members[node] = replace(known, peer_urls=said.peer_urls, is_learner=is_learner)
            elif context:
                member = from_json(context)
                self.members[node] = replace(member, id=node, is_learner=kind is ConfChangeType.ADD_LEARNER_NODE)

    def set_attributes(self, member: int, name: str, client_urls: Iterable[str]) -> None:
        if member in self.members:
            self.members[member] = replace(self.members[member], name=name, client_urls=tuple(client_urls))


def promotion_context(member: Member) -> bytes:
    """Return the context of the configuration change that promotes a learner to a voter."""
    document = json.loads(to_json(replace(member, is_learner=False)))
    return json.dumps({**document, "isPromote": True}, separators=(",", ":")).encode()


def _is_promotion(context: bytes) -> bool:
    return bool(context) and bool(json.loads(context).get("isPromote"))
