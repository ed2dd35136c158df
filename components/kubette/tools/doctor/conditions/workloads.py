"""Pure: finds Services without endpoints, refused controllers, blocking budgets and quotas, and broken namespaces."""

from collections.abc import Iterator

from kubette.apimachinery import k8s, meta
from kubette.client import resources
from kubette.stdx.mappings import get_in
from kubette.tools.doctor import reading, remedies, settings
from kubette.tools.doctor.facts import Facts, Outcome
from kubette.tools.doctor.finding import ERROR, WARNING, Condition, Seen
from kubette.tools.doctor.probes import targets

_REVISION = "deployment.kubernetes.io/revision"
_YOUNG_S = 5.0  # the time that a controller may need to react


def _selecting(facts: Facts) -> Iterator[tuple[k8s.Service, list[k8s.Pod]]]:
    for service in facts.all(resources.SERVICES):
        if get_in(service, "spec", "type") == "ExternalName":
            continue  # It is only a name in DNS, and its selector is ignored.
        if get_in(service, "spec", "selector") and reading.age_s(service, facts.now) > _YOUNG_S:
            yield service, reading.pods_of(facts, service)


def _where(service: k8s.Service) -> str:
    return f"service/{service['metadata']['name']}{reading.in_namespace(service)}"


def selects_nothing(facts: Facts) -> Iterator[Seen]:
    for service, pods in _selecting(facts):
        # The cluster's own DNS has a condition of its own.
        if pods or service is settings.dns_service(facts):
            continue
        if idle := _idle_workload(facts, service):
            why = f"{idle} is scaled to 0"
            yield Seen(
                _where(service),
                f"it has no endpoints, because {why}",
                why,
                "scale it up when you need it",
                is_note=True,
            )
            continue
        selector = service["spec"]["selector"]
        namespace = service["metadata"].get("namespace")
        typed = ",".join(f"{key}={value}" for key, value in selector.items())
        labels = {
            f"{k}={v}"
            for p in facts.all(resources.PODS)
            if p["metadata"].get("namespace") == namespace
            for k, v in meta.labels(p).items()
        }
        why = f"no pod in namespace {namespace} has the labels {typed}{reading.near(typed, labels)}"
        yield Seen(
            _where(service),
            "Endpoints: <none>",
            why,
            f"kubectl get pods --show-labels{reading.in_namespace(service)}; kubectl describe {_where(service)}",
        )


def _idle_workload(facts: Facts, service: k8s.Service) -> str | None:
    for kind in ("deployment", "statefulset"):
        for workload in facts.listed(f"{kind}s"):
            labels = get_in(workload, "spec", "template", "metadata", "labels")
            is_idle = meta.namespace(workload) == meta.namespace(service) and workload["spec"].get("replicas") == 0
            if is_idle and reading.matches(labels, service["spec"]["selector"]):
                return f"{kind}/{meta.name(workload)}"
    return None


def no_ready_endpoints(facts: Facts) -> Iterator[Seen]:
    for service, pods in _selecting(facts):
        alive = [p for p in pods if not p["metadata"].get("deletionTimestamp")]
        if (
            alive
            and service is not settings.dns_service(facts)
            and not any(meta.is_condition_true(p, "Ready") for p in alive)
        ):
            if all(reading.age_s(p, facts.now) > 20 for p in alive):
                why = f"{len(alive)} pods have its labels, none of them is Ready"
                yield Seen(
                    _where(service), "no endpoint is ready", why, f"kubectl get pods{reading.in_namespace(service)}"
                )


def target_port(facts: Facts) -> Iterator[Seen]:
    for service, pods in _selecting(facts):
        declared = reading.declared_ports(pods)
        names = {port["name"] for port in declared if port.get("name")}
        numbers = ", ".join(map(str, sorted({port["containerPort"] for port in declared})))
        remedy = f"compare the targetPort with the port of the pods' server: kubectl describe {_where(service)}"
        for port in service["spec"].get("ports") or []:
            target = port.get("targetPort")
            if isinstance(target, str) and not target.isdigit() and pods and target not in names:
                why = f"no container port of its pods is named {target}{reading.near(target, names)}"
                yield Seen(_where(service), f"targetPort: {target}", why, remedy)
        # A server may listen on a port that its pod does not declare, so only a connection can tell.
        for port in reading.undeclared_ports(facts, service):
            probe = next((each for each in facts.probes if each.subject == targets.port_subject(service, port)), None)
            what = f"targetPort: {port['targetPort']}"
            why = f"its pods say that they listen on {numbers}"
            if probe and "refused" in probe.detail:
                yield Seen(_where(service), what, f"{why}, and {probe.detail}", remedy)
            elif probe is None or probe.outcome is not Outcome.WORKED:
                yield Seen(_where(service), f"{what}, but {why}", why, remedy, is_note=True)


def create_refused(facts: Facts) -> Iterator[Seen]:
    """Report ReplicaSets that are not allowed to create their pods."""
    for owner in facts.all(resources.REPLICASETS):
        failure = reading.condition(owner, "ReplicaFailure")
        if failure.get("status") == "True" and get_in(owner, "spec", "replicas"):
            message = failure.get("message") or ""
            why = "admission refuses its pods"
            remedy = f"kubectl describe replicaset {owner['metadata']['name']}{reading.in_namespace(owner)}"
            if "exceeded quota" in message:
                why = "the namespace's ResourceQuota is used up"
                remedy = f"kubectl describe resourcequota{reading.in_namespace(owner)}"
            elif "must specify" in message:
                why = "the ResourceQuota demands requests and limits that the pod does not state"
                remedy = "state them, or give the namespace a LimitRange"
            elif "violates PodSecurity" in message:
                why = "the namespace enforces a Pod Security Standard that the pod does not meet"
                remedy = "set what the message lists in the securityContext of the pod's template"
            elif "ValidatingAdmissionPolicy" in message:
                why = "an admission policy refuses its pods"
                remedy = "kubectl get validatingadmissionpolicies,validatingadmissionpolicybindings"
            elif "admission webhook" in message:
                why = "an admission webhook refuses its pods"
                remedy = "kubectl get validatingwebhookconfigurations,mutatingwebhookconfigurations"
            elif "error looking up service account" in message:
                why = "the service account that its pods name does not exist"
                remedy = f"kubectl get serviceaccounts{reading.in_namespace(owner)}"
            yield Seen(
                f"replicaset/{owner['metadata']['name']}{reading.in_namespace(owner)}",
                f"{failure.get('reason')}: {message}",
                why,
                remedy,
            )


def progress(facts: Facts) -> Iterator[Seen]:
    for deployment in facts.all(resources.DEPLOYMENTS):
        condition = reading.condition(deployment, "Progressing")
        if condition.get("reason") == "ProgressDeadlineExceeded":
            name = f"deployment/{deployment['metadata']['name']}{reading.in_namespace(deployment)}"
            why = "the new pods did not become available in time (progressDeadlineSeconds)"
            revision = _serving_revision(facts, deployment)
            remedy = None
            if revision and not deployment["spec"].get("paused"):
                remedy = remedies.undo_rollout(facts, meta.namespace(deployment), meta.name(deployment), revision)
            yield Seen(name, str(condition.get("message")), why, remedy or f"kubectl describe {name}")


def _serving_revision(facts: Facts, deployment: k8s.Deployment) -> int | None:
    """Return the newest earlier revision that has available pods. The previous one may be broken too."""
    serving = []
    for replica_set in facts.all(resources.REPLICASETS):
        is_own = any(owner["uid"] == meta.uid(deployment) for owner in meta.owner_references(replica_set))
        revision = meta.annotations(replica_set).get(_REVISION, "")
        is_earlier = revision.isdecimal() and revision != meta.annotations(deployment).get(_REVISION)
        if is_own and is_earlier and get_in(replica_set, "status", "availableReplicas"):
            serving.append(int(revision))
    return max(serving, default=None)


def budget_blocks(facts: Facts) -> Iterator[Seen]:
    """Find budgets that no drain can ever satisfy. One that is only tight at the moment is no fault."""
    for budget in facts.all(resources.PODDISRUPTIONBUDGETS):
        status = budget.get("status") or {}
        spec = budget.get("spec") or {}
        expected = status.get("expectedPods") or 0
        healthy = status.get("currentHealthy") or 0
        desired = status.get("desiredHealthy") or 0
        if expected and not status.get("disruptionsAllowed") and desired >= expected:
            rule = (
                f"minAvailable {spec['minAvailable']}"
                if "minAvailable" in spec
                else f"maxUnavailable {spec.get('maxUnavailable')}"
            )
            name = f"poddisruptionbudget/{budget['metadata']['name']}{reading.in_namespace(budget)}"
            what = "Cannot evict pod as it would violate the pod's disruption budget."
            why = (
                f"{rule} of {expected} pods ({healthy} healthy) allows no disruption at all, so kubectl "
                "drain retries for ever on the nodes of these pods"
            )
            yield Seen(name, what, why, "more replicas, or a smaller minAvailable")


def quota_full(facts: Facts) -> Iterator[Seen]:
    for quota in facts.all(resources.RESOURCEQUOTAS):
        status = quota.get("status") or {}
        hard = status.get("hard") or {}
        used = status.get("used") or {}
        full = [
            key for key, limit in hard.items() if str(limit) not in ("0", "0m") and str(used.get(key)) == str(limit)
        ]
        if full:
            name = f"resourcequota/{quota['metadata']['name']}{reading.in_namespace(quota)}"
            what = ", ".join(f"{key}: used {used[key]} of {hard[key]}" for key in full)
            yield Seen(
                name, what, "the next object of this kind is refused: exceeded quota", f"kubectl describe {name}"
            )


def default_account(facts: Facts) -> Iterator[Seen]:
    accounts = {meta.key(account) for account in facts.all(resources.SERVICEACCOUNTS)}
    for namespace in facts.all(resources.NAMESPACES) if facts.knows("serviceaccounts") else ():
        name = meta.key(namespace)
        active = get_in(namespace, "status", "phase") == "Active"
        if active and f"{name}/default" not in accounts and reading.age_s(namespace, facts.now) > _YOUNG_S:
            what = f'error looking up service account {name}/default: serviceaccount "default" not found'
            why = (
                "every pod needs one; kube-controller-manager creates it, so that is down or its "
                "serviceaccount controller is disabled"
            )
            yield Seen(
                f"namespace/{name}",
                what,
                why,
                "kubectl get pods -n kube-system; ps -aux | grep kube-controller-manager",
            )


CONDITIONS = (
    Condition("service-selects-nothing", ERROR, "a Service's selector matches no pod", selects_nothing),
    Condition("service-target-port-wrong", ERROR, "a Service's targetPort is not a port of its pods", target_port),
    Condition("service-without-endpoints", WARNING, "none of a Service's pods is Ready", no_ready_endpoints),
    Condition(
        "pods-refused", ERROR, "a ReplicaSet may not make its pods (quota, service account, admission)", create_refused
    ),
    Condition("rollout-stuck", ERROR, "a rollout exceeded its deadline", progress),
    Condition("service-account-missing", ERROR, "a namespace has no default service account", default_account),
    Condition("budget-blocks-drain", WARNING, "a PodDisruptionBudget allows no disruption at all", budget_blocks),
    Condition("quota-used-up", WARNING, "a ResourceQuota is used up", quota_full),
)
