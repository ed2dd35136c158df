"""Pure: priority levels: how many requests run at once, and how the others wait."""

import math

from kubette.api.changes import Change
from kubette.api.conversions import DEFAULT_SHARES, ZERO_SHARES_ANNOTATION
from kubette.api.validation.rules import at_least
from kubette.api.validation.walk import Field
from kubette.apimachinery import k8s, meta
from kubette.apimachinery.field_errors import Errors
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.flowcontrol import conditions, mandatory
from kubette.kube_apiserver.kinds.strategy import USER_METADATA, Strategy
from kubette.stdx.mappings import get_in

_REQUIRES_TYPES = Change(36)
_TAGS_CHECK_UNIONS = Change(37)
# Shuffle sharding picks a request's candidate queues from a 60-bit number.
_HAND_ENTROPY_BITS_MAX = 60
_QUEUES_MAX = 10_000_000


class PriorityLevelConfigurationStrategy(Strategy[k8s.PriorityLevelConfiguration]):
    status_keeps = USER_METADATA
    has_generation = True
    initial_status = {}
    printer_columns = cells.columns(
        "Name", "Type", "NominalConcurrencyShares", "Queues", "HandSize", "QueueLengthLimit", "Age"
    )

    def default(self, obj: k8s.PriorityLevelConfiguration) -> None:
        spec = obj.setdefault("spec", {})
        if spec.get("limited") is not None:
            spec["limited"].setdefault("nominalConcurrencyShares", DEFAULT_SHARES)
            spec["limited"].setdefault("lendablePercent", 0)
            queuing = get_in(spec["limited"], "limitResponse", "queuing")
            if queuing is not None:
                queuing["queues"] = queuing.get("queues") or 64
                queuing["handSize"] = queuing.get("handSize") or 8
                queuing["queueLengthLimit"] = queuing.get("queueLengthLimit") or 50
        if spec.get("exempt") is not None:
            spec["exempt"].setdefault("nominalConcurrencyShares", 0)
            spec["exempt"].setdefault("lendablePercent", 0)

    def validate_spec(self, obj: k8s.PriorityLevelConfiguration) -> Errors:
        errors: Errors = []
        if ZERO_SHARES_ANNOTATION in meta.annotations(obj):
            annotations = Field(obj)["metadata"]["annotations"]
            errors += annotations.forbidden(f"annotation '{ZERO_SHARES_ANNOTATION}' is forbidden")
        return (
            errors
            + _spec(Field(obj)["spec"], meta.name(obj), self.minor)
            + mandatory.level_errors(obj)
            + self._strays(obj)
        )

    def _strays(self, obj: k8s.PriorityLevelConfiguration) -> Errors:
        """Refuse the members of a union whose type is unknown."""
        if not _TAGS_CHECK_UNIONS.is_in(self.minor):
            return []
        spec = Field(obj)["spec"]
        response = spec["limited"]["limitResponse"]
        members = [] if spec["type"].value in ("Exempt", "Limited") else [spec["exempt"], spec["limited"]]
        members += [] if response["type"].value in ("Queue", "Reject") else [response["queuing"]]
        return [error for member in members if member.is_set for error in member.forbidden("")]

    def validate_status(self, obj: k8s.PriorityLevelConfiguration, old: k8s.PriorityLevelConfiguration) -> Errors:
        return Field(obj)["status"].check(conditions.STATUS)

    def cells(self, obj: k8s.PriorityLevelConfiguration, now: float) -> list[object]:
        spec = obj.get("spec") or {}
        limited = spec.get("limited") or {}
        queuing = get_in(limited, "limitResponse", "queuing") or {}
        numbers = [
            limited.get("nominalConcurrencyShares"),
            *(queuing.get(field) for field in ("queues", "handSize", "queueLengthLimit")),
        ]
        return [
            cells.name(obj),
            spec.get("type") or "",
            *("<none>" if number is None else number for number in numbers),
            cells.age(obj, now),
        ]


def _spec(spec: Field, name: str, minor: int) -> Errors:
    kind = spec["type"].otherwise("")
    limited = spec["limited"]
    exempt = spec["exempt"]
    errors: Errors = []
    if (name == "exempt") != (kind.value == "Exempt"):
        errors += kind.invalid("must be 'Exempt' if and only if `name` is 'exempt'")
    if kind.value == "Exempt":
        errors += limited.forbidden("must be nil if the type is not Limited") if limited.is_set else []
        errors += _shares(exempt)
    elif kind.value == "Limited":
        errors += exempt.forbidden("must be nil if the type is Limited") if exempt.is_set else []
        errors += (
            _limited(limited, minor) if limited.is_set else limited.required("must not be empty when type is Limited")
        )
    return errors + _type(kind, minor, "Exempt", "Limited")


def _type(kind: Field, minor: int, *supported: str) -> Errors:
    return kind.required() if not kind and _REQUIRES_TYPES.is_in(minor) else kind.one_of(*supported)


def _shares(level: Field) -> Errors:
    errors = level["nominalConcurrencyShares"].check(at_least(0, "must be a non-negative integer"))
    lendable = level["lendablePercent"].otherwise(0)
    if not 0 <= lendable.value <= 100:
        errors += lendable.invalid("must be between 0 and 100, inclusive")
    return errors


def _limited(limited: Field, minor: int) -> Errors:
    kind = limited["limitResponse"]["type"].otherwise("")
    queuing = limited["limitResponse"]["queuing"]
    errors = _shares(limited) + _type(kind, minor, "Queue", "Reject")
    if kind.value == "Reject" and queuing.is_set:
        errors += queuing.forbidden("must be nil if limited.limitResponse.type is not Limited")
    elif kind.value == "Queue" and queuing.is_set:
        errors += _queuing(queuing)
    elif kind.value == "Queue":
        errors += queuing.required("must not be empty if limited.limitResponse.type is Limited")
    return errors + limited["borrowingLimitPercent"].check(at_least(0, "if specified, must be a non-negative integer"))


def _queuing(queuing: Field) -> Errors:
    positive = at_least(1, "must be positive")
    queues = queuing["queues"].otherwise(0)
    hand = queuing["handSize"].otherwise(0)
    errors = queuing["queueLengthLimit"].check(positive) + queues.check(positive)
    if queues.value > _QUEUES_MAX:
        errors += queues.invalid(f"must not be greater than {_QUEUES_MAX}")
    if hand.value <= 0:
        errors += hand.check(positive)
    elif hand.value > queues.value:
        errors += hand.invalid(f"should not be greater than queues ({queues.value})")
    elif math.log2(queues.value) * hand.value > _HAND_ENTROPY_BITS_MAX:
        errors += hand.invalid(
            f"required entropy bits of deckSize {queues.value} and handSize {hand.value} should not be greater than "
            f"{_HAND_ENTROPY_BITS_MAX}"
        )
    return errors
