"""Pure: priority levels: how many requests run at once, and how the others wait."""

from typing import Any

from kubette.apimachinery import field_errors, k8s, meta
from kubette.apimachinery.field_errors import Errors, child
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.flowcontrol import conditions
from kubette.kube_apiserver.kinds.shared.rules import at_least
from kubette.kube_apiserver.kinds.shared.walk import Field
from kubette.kube_apiserver.kinds.strategy import USER_METADATA, Strategy
from kubette.stdx.mappings import get_in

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
            spec["limited"].setdefault("nominalConcurrencyShares", 30)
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
        spec = Field(obj)["spec"]
        kind = spec["type"].otherwise("")
        limited = spec["limited"]
        exempt = spec["exempt"]
        if wrong := kind.one_of("Exempt", "Limited"):
            return wrong
        if (meta.name(obj) == "exempt") != (kind.value == "Exempt"):
            return kind.invalid("must be 'Exempt' if and only if `name` is 'exempt'")
        if kind.value == "Exempt":
            errors = limited.forbidden("must be nil if the type is not Limited") if limited.is_set else []
            return errors + (_shares(exempt) if exempt.is_set else [])
        errors = exempt.forbidden("must be nil if the type is Limited") if exempt.is_set else []
        return errors + (
            _limited(limited) if limited.is_set else limited.required("must not be empty when type is Limited")
        )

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


def _shares(level: Field) -> Errors:
    errors = level["nominalConcurrencyShares"].check(at_least(0, "must be a non-negative integer"))
    lendable = level["lendablePercent"].otherwise(0)
    if not 0 <= lendable.value <= 100:
        errors += lendable.invalid("must be between 0 and 100, inclusive")
    return errors


def _limited(limited: Field) -> Errors:
    kind = limited["limitResponse"]["type"].otherwise("")
    queuing = limited["limitResponse"]["queuing"]
    errors = _shares(limited) + kind.one_of("Queue", "Reject")
    if kind.value == "Reject" and queuing.is_set:
        errors += queuing.forbidden("must be nil if limited.limitResponse.type is not Limited")
    elif kind.value == "Queue" and queuing.is_set:
        errors += queuing.check(_queuing)
    elif kind.value == "Queue":
        errors += queuing.required("must not be empty if limited.limitResponse.type is Limited")
    return errors + limited["borrowingLimitPercent"].check(at_least(0, "if specified, must be a non-negative integer"))


def _queuing(queuing: k8s.QueuingConfiguration, path: str) -> Errors:
    errors: Errors = []
    values: dict[str, Any] = {name: queuing.get(name) or 0 for name in ("queueLengthLimit", "queues", "handSize")}
    errors += [
        field_errors.invalid(child(path, name), value, "must be positive")
        for name, value in values.items()
        if value <= 0
    ]
    queues = values["queues"]
    hand = values["handSize"]
    if queues > _QUEUES_MAX:
        errors.append(field_errors.invalid(child(path, "queues"), queues, f"must not be greater than {_QUEUES_MAX}"))
    if queues > 0 and hand > queues:
        errors.append(
            field_errors.invalid(child(path, "handSize"), hand, f"should not be greater than queues ({queues})")
        )
    elif hand > 0 and queues > 0:
        hands = 1
        for taken in range(min(hand, _HAND_ENTROPY_BITS_MAX + 1)):
            hands *= queues - taken
        bits = (hands - 1).bit_length()
        if bits > _HAND_ENTROPY_BITS_MAX:
            text = (
                f"required entropy bits of deckSize {queues} and handSize {hand} should not be greater than "
                f"{_HAND_ENTROPY_BITS_MAX}"
            )
            errors.append(field_errors.invalid(child(path, "handSize"), hand, text))
    return errors
