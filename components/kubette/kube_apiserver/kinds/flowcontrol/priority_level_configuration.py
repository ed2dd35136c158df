"""Pure: priority levels: how many requests run at once, and how the others wait."""

from typing import Any

from kubette.apimachinery import field_errors, meta
from kubette.apimachinery.field_errors import FieldError, child
from kubette.apimachinery.objects import Object
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.flowcontrol import conditions
from kubette.kube_apiserver.kinds.shared.walk import Field
from kubette.kube_apiserver.kinds.strategy import Strategy
from kubette.stdx.mappings import get_in

Errors = list[FieldError]
# The queues that a request may go to are dealt like cards, out of a number of 60 bits.
_HAND_ENTROPY_BITS_MAX = 60
_QUEUES_MAX = 10_000_000


class PriorityLevelConfigurationStrategy(Strategy):
    has_generation = True
    initial_status = {}
    printer_columns = cells.columns(
        "Name", "Type", "NominalConcurrencyShares", "Queues", "HandSize", "QueueLengthLimit", "Age"
    )

    def default(self, obj: Object) -> None:
        spec = obj.setdefault("spec", {})
        if spec.get("limited") is not None:
            spec["limited"].setdefault("nominalConcurrencyShares", 30)
            spec["limited"].setdefault("lendablePercent", 0)
            queuing = get_in(spec["limited"], "limitResponse", "queuing")
            if queuing is not None:
                for name, value in (("queues", 64), ("handSize", 8), ("queueLengthLimit", 50)):
                    queuing[name] = queuing.get(name) or value
        if spec.get("exempt") is not None:
            spec["exempt"].setdefault("nominalConcurrencyShares", 0)
            spec["exempt"].setdefault("lendablePercent", 0)

    def validate_spec(self, obj: Object) -> Errors:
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
            return errors + (exempt.check(_shares) if exempt.is_set else [])
        errors = exempt.forbidden("must be nil if the type is Limited") if exempt.is_set else []
        return errors + (
            limited.check(_limited) if limited.is_set else limited.required("must not be empty when type is Limited")
        )

    def validate_status(self, obj: Object, old: Object) -> list[FieldError]:
        return Field(obj)["status"].check(conditions.STATUS)

    def cells(self, obj: Object, now: float) -> list[Any]:
        spec = cells.spec(obj)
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


def _shares(found: Object, path: str, least: int = 0) -> Errors:
    errors: Errors = []
    shares = found.get("nominalConcurrencyShares") or 0
    lendable = found.get("lendablePercent") or 0
    if shares < least:
        errors.append(
            field_errors.invalid(child(path, "nominalConcurrencyShares"), shares, "must be a non-negative integer")
        )
    if not 0 <= lendable <= 100:
        errors.append(
            field_errors.invalid(child(path, "lendablePercent"), lendable, "must be between 0 and 100, inclusive")
        )
    return errors


def _limited(limited: Object, path: str) -> Errors:
    errors = _shares(limited, path)
    response = limited.get("limitResponse") or {}
    where = child(path, "limitResponse")
    kind = response.get("type") or ""
    queuing = response.get("queuing")
    if kind == "Reject":
        if queuing is not None:
            errors.append(
                field_errors.forbidden(
                    child(where, "queuing"), "must be nil if limited.limitResponse.type is not Limited"
                )
            )
    elif kind == "Queue":
        if queuing is None:
            errors.append(
                field_errors.required(
                    child(where, "queuing"), "must not be empty if limited.limitResponse.type is Limited"
                )
            )
        else:
            errors += _queuing(queuing, child(where, "queuing"))
    else:
        errors.append(field_errors.not_supported(child(where, "type"), kind, ("Queue", "Reject")))
    borrowing = limited.get("borrowingLimitPercent")
    if borrowing is not None and borrowing < 0:
        errors.append(
            field_errors.invalid(
                child(path, "borrowingLimitPercent"), borrowing, "if specified, must be a non-negative integer"
            )
        )
    return errors


def _queuing(queuing: Object, path: str) -> Errors:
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
