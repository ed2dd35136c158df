"""Pure: the Raft library's values as etcd's raftpb messages, and back."""

from collections.abc import Iterable
from functools import lru_cache

from kubette.etcd.field_heads import field_head
from kubette.etcd.wire import varint
from kubette.etcd_api import raft_pb2 as pb
from kubette.raft.messages import (
    ConfChange,
    ConfChangeType,
    ConfState,
    Entry,
    EntryType,
    HardState,
    Message,
    MessageType,
    Snapshot,
    Transition,
)

_ENTRY_TYPES = tuple(EntryType)
_MESSAGE_TYPES = tuple(MessageType)
_READS = (MessageType.READ_INDEX, MessageType.READ_INDEX_RESP)  # on the wire their context is the data of an entry


def entry_bytes(entry: Entry) -> bytes:
    """Encode an entry. As in etcd, even zero fields are written."""
    term, index, data, kind = entry
    return b"".join((_entry_head(kind, term), varint(index), field_head(4, len(data)), data))


@lru_cache(8)
def _entry_head(kind: EntryType, term: int) -> bytes:
    """Encode what a term's entries have in common: the fields Type and Term, and the tag of Index."""
    return b"\x08" + varint(kind) + b"\x10" + varint(term) + b"\x18"


def entry_from(message: pb.Entry) -> Entry:
    return Entry(message.Term, message.Index, message.Data, _ENTRY_TYPES[message.Type])


def entries_of(parts: Iterable[bytes]) -> tuple[Entry, ...]:
    """Decode entries of the log. Raises ValueError."""
    try:
        return tuple([entry_from(each) for each in map(pb.Entry.FromString, parts)])
    except Exception as error:
        raise ValueError(f"cannot decode a raft entry: {error}") from error


def hard_state_bytes(state: HardState) -> bytes:
    return pb.HardState(term=state.term, vote=state.vote, commit=state.commit).SerializeToString()  # type: ignore[no-any-return]


def conf_state_to(state: ConfState) -> pb.ConfState:
    return pb.ConfState(
        voters=state.voters,
        learners=state.learners,
        voters_outgoing=state.voters_outgoing,
        learners_next=state.learners_next,
        auto_leave=state.auto_leave,
    )


def conf_state_from(message: pb.ConfState) -> ConfState:
    return ConfState(
        tuple(sorted(message.voters)),
        tuple(sorted(message.learners)),
        tuple(sorted(message.voters_outgoing)),
        tuple(sorted(message.learners_next)),
        message.auto_leave,
    )


def snapshot_to(snapshot: Snapshot) -> pb.Snapshot:
    metadata = pb.SnapshotMetadata(
        conf_state=conf_state_to(snapshot.conf_state), index=snapshot.index, term=snapshot.term
    )
    return pb.Snapshot(data=snapshot.data, metadata=metadata)


def snapshot_from(message: pb.Snapshot) -> Snapshot:
    return Snapshot(
        message.metadata.index, message.metadata.term, conf_state_from(message.metadata.conf_state), message.data
    )


def message_bytes(message: Message) -> bytes:
    wire = pb.Message(
        type=message.type,
        to=message.to,
        term=message.term,
        logTerm=message.log_term,
        index=message.index,
        commit=message.commit,
        reject=message.reject,
        rejectHint=message.reject_hint,
        entries=[
            pb.Entry(Type=each.type, Term=each.term, Index=each.index, Data=each.data)  # type: ignore[arg-type]
            for each in message.entries
        ],
    )
    setattr(wire, "from", message.from_)  # a keyword of Python
    if message.type in _READS:
        wire.entries.add(Data=message.context)
    elif message.context:
        wire.context = message.context
    if message.snapshot is not None:
        wire.snapshot.CopyFrom(snapshot_to(message.snapshot))
    return wire.SerializeToString()  # type: ignore[no-any-return]


def message_from(data: bytes) -> Message:
    """Decode a message from a peer. Raises ValueError if it is malformed."""
    try:
        wire = pb.Message.FromString(data)
    except Exception as error:
        raise ValueError(f"cannot decode a raft message: {error}") from error
    if not 0 <= wire.type < len(_MESSAGE_TYPES):
        raise ValueError(f"unknown raft message type {wire.type}")
    kind = _MESSAGE_TYPES[wire.type]
    if kind in _READS:
        if len(wire.entries) != 1:
            raise ValueError(f"invalid format of {kind.name}: {len(wire.entries)} entries")
        return Message(kind, wire.to, getattr(wire, "from"), wire.term, index=wire.index, context=wire.entries[0].Data)
    return Message(
        kind,
        wire.to,
        getattr(wire, "from"),
        wire.term,
        wire.logTerm,
        wire.index,
        tuple(map(entry_from, wire.entries)),
        wire.commit,
        snapshot_from(wire.snapshot) if wire.HasField("snapshot") and wire.snapshot.metadata.index else None,
        wire.reject,
        wire.rejectHint,
        wire.context,
    )


def conf_change_of(entry: Entry) -> tuple[ConfChange, bytes, int]:
    """Decode a configuration entry into its change, context (etcd's membership data) and ID (0 for ConfChangeV2)."""
    if entry.type is EntryType.CONF_CHANGE:
        single = pb.ConfChange.FromString(entry.data)
        return ConfChange(((ConfChangeType(single.type), single.node_id),)), single.context, single.id
    message = pb.ConfChangeV2.FromString(entry.data)
    changes = tuple((ConfChangeType(each.type), each.node_id) for each in message.changes)
    return ConfChange(changes, Transition(message.transition)), message.context, 0
