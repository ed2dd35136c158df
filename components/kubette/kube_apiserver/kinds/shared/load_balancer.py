"""Pure: the load balancer status of Services and Ingresses."""

from kubette.api.validation import field_checks, rules
from kubette.apimachinery import field_errors, k8s
from kubette.apimachinery.field_errors import Errors, child

_HOSTNAME = rules.struct(
    hostname=rules.optional(
        rules.SUBDOMAIN, rules.holds(lambda name: not field_checks.is_ip(name), "must be a DNS name, not an IP address")
    )
)
_ADDRESS = rules.struct(ip=rules.optional(field_checks.ip))


def _mode(point: k8s.LoadBalancerIngress, path: str) -> Errors:
    mode = point.get("ipMode")
    where = child(path, "ipMode")
    if mode is None:
        return [field_errors.required(where, "must be specified when `ip` is set")] if point.get("ip") else []
    if not point.get("ip"):
        return [field_errors.forbidden(where, "may not be specified when `ip` is not set")]
    return rules.word("Proxy", "VIP")(mode, where)


def _only_of_load_balancers(points: list[k8s.LoadBalancerIngress] | None, path: str) -> Errors:
    return [field_errors.forbidden(path, "may only be used when `spec.type` is 'LoadBalancer'")] if points else []


def _status(points: rules.Rule) -> rules.Rule:
    return rules.struct(loadBalancer=rules.struct(ingress=points))


OF_INGRESS = _status(rules.each(rules.all_of(_ADDRESS, _HOSTNAME)))
OF_SERVICE = _status(rules.each(rules.all_of(_ADDRESS, _mode, _HOSTNAME)))
OF_OTHER_SERVICE = _status(_only_of_load_balancers)
