"""DELETE of one object: at once, or in two steps.

An object is marked (`deletionTimestamp`) instead of removed while it has finalizers, or, for pods, until its kubelet
has stopped it and deletes again with a grace period of 0. The propagation policy becomes a finalizer that the garbage
collector works off (upstream's rest.BeforeDelete and registry.Store.Delete).

A pod is marked even when it is removed at once. The event of a removal carries the object as it was last stored, so
only the mark can tell the kubelet that the grace period is 0.
"""

from dataclasses import dataclass, field
from typing import cast

from kubette.api.changes import Change
from kubette.apimachinery import codec, field_errors, k8s, meta, protobuf, status, timestamps, validation
from kubette.apimachinery.objects import Object
from kubette.apimachinery.request_info import is_true
from kubette.kube_apiserver.admission.interfaces import Operation
from kubette.kube_apiserver.auth.interfaces import AuthzAttributes
from kubette.kube_apiserver.core import Call
from kubette.kube_apiserver.filters import bodies
from kubette.kube_apiserver.filters.answer import Answer
from kubette.kube_apiserver.kinds.apiextensions import conditions
from kubette.kube_apiserver.storage.store import Remove
from kubette.kube_apiserver.verbs import body, options, persist, render, write
from kubette.stdx.mappings import get_in

_STATUS_HAS_VERSION = Change(38)
POLICIES = ("Foreground", "Background", "Orphan")
ERASE = "unsafe-delete-ignore-read-errors"  # the verb that it requires in addition to delete
# Kinds whose default policy predates garbage collection. kubectl always names a policy.
ORPHANING = frozenset({("", "ReplicationController"), ("batch", "Job")})
JOB_WARNING = (
    "child pods are preserved by default when jobs are deleted; set propagationPolicy=Background to remove them or set "
    "propagationPolicy=Orphan to suppress this warning"
)
IGNORE_READ_ERROR = "ignoreStoreReadErrorWithClusterBreakingPotential"
_DRY_ERASURE_SINCE_MINOR = 37
DEFAULT_POD_GRACE_S = 30


@dataclass(slots=True)
class DeleteOptions:
    """meta/v1's DeleteOptions, from the body or the query."""

    grace_s: int | None = None
    uid: str | None = None
    resource_version: str | None = None
    policy: str = ""
    orphan_dependents: bool | None = None
    dry_run: bool = False
    ignores_read_error: bool = False
    raw: Object = field(default_factory=dict)


async def read_options(call: Call) -> DeleteOptions:
    """Read the DeleteOptions from the body or from the query. Raises BadRequest or Invalid."""
    raw = await bodies.read(call.request) if call.request.can_read_body else b""
    if raw:
        given = _decode(call, raw)
    else:
        query = call.query
        given = {name: query[name] for name in ("propagationPolicy",) if name in query}
        if "gracePeriodSeconds" in query:
            given["gracePeriodSeconds"] = options.integer(query, "gracePeriodSeconds")
        for name in ("orphanDependents", IGNORE_READ_ERROR):
            if name in query:
                given[name] = is_true(query[name])
        if "dryRun" in query:
            given["dryRun"] = options.dry_runs(query)
        if preconditions := {name: query[name] for name in ("uid", "resourceVersion") if query.get(name)}:
            given["preconditions"] = preconditions
    if raw:
        call.trail.sent(given)
    if not call.core.features["AllowUnsafeMalformedObjectDeletion"]:
        given.pop(IGNORE_READ_ERROR, None)
    opts = parse_options(given)
    if opts.ignores_read_error:
        _check_erasure(call, given)
    if (
        (call.resource.stored.group, call.resource.stored.kind) == ("batch", "Job")
        and not opts.policy
        and opts.orphan_dependents is None
    ):
        call.warn(JOB_WARNING)
    return opts


def _check_erasure(call: Call, given: Object) -> None:
    """Refuse the options that the deletion of an unreadable object cannot honour."""
    others = ["propagationPolicy", "orphanDependents", "gracePeriodSeconds", "preconditions"]
    if call.resource.minor < _DRY_ERASURE_SINCE_MINOR:
        others.insert(0, "dryRun")
    reasons = [f"cannot be set together with .{name}" for name in others if name in given]
    if not reasons and call.info.verb == "deletecollection":
        reasons = ["is not allowed with DELETECOLLECTION, try again after removing the option"]
    if reasons:
        errors = [field_errors.invalid(IGNORE_READ_ERROR, True, why) for why in reasons]
        raise status.invalid("DeleteOptions.meta.k8s.io", "", errors)


def _decode(call: Call, raw: bytes) -> Object:
    try:
        given = body.decode(call, raw, bodies.media_type(call.request), "v1", "DeleteOptions").obj
    except (codec.CodecError, protobuf.ProtobufError) as error:
        raise status.bad_request(f"couldn't get version/kind; json parse error: {error}") from None
    if given.get("kind", "DeleteOptions") not in ("DeleteOptions", "", None):
        raise status.bad_request(
            body.not_registered(str(given.get("apiVersion") or "meta.k8s.io/v1"), str(given["kind"]))
        )
    schema = call.core.resources.schemas.for_gvk("", "v1", "DeleteOptions")
    if schema is not None:
        try:
            validation.conform(given, schema)
        except validation.DecodeError as error:
            raise status.bad_request(str(error)) from None
    return given


def parse_options(given: Object) -> DeleteOptions:
    """Validate DeleteOptions. Raises Invalid."""
    preconditions = given.get("preconditions") or {}
    dry_run = given.get("dryRun") or []
    policy = given.get("propagationPolicy")
    orphan = given.get("orphanDependents")
    errors = []
    if policy is not None and orphan is not None:
        errors.append(
            field_errors.invalid(
                "propagationPolicy", policy, "orphanDependents and deletionPropagation cannot be both set"
            )
        )
    if policy is not None and policy not in POLICIES:
        errors.append(field_errors.not_supported("propagationPolicy", policy, (*POLICIES, "nil")))
    if any(value != "All" for value in dry_run):
        errors.append(field_errors.not_supported("dryRun", dry_run, ("All",)))
    if errors:
        raise status.invalid("DeleteOptions.meta.k8s.io", "", errors)
    grace = given.get("gracePeriodSeconds")
    return DeleteOptions(
        int(grace) if grace is not None else None,
        preconditions.get("uid"),
        preconditions.get("resourceVersion"),
        policy or "",
        orphan,
        bool(dry_run),
        bool(given.get(IGNORE_READ_ERROR)),
        given,
    )


async def handle(call: Call) -> Answer:
    opts = await read_options(call)
    is_priority_class = call.resource.stored.group_resource == "priorityclasses.scheduling.k8s.io"
    if is_priority_class and call.info.name in ("system-cluster-critical", "system-node-critical"):
        why = "this is a system priority class and cannot be deleted"
        raise status.forbidden(call.resource.stored.group_resource, call.info.name, why)
    if opts.ignores_read_error:
        return await _erase(call, opts)
    obj, removed = await delete(call, opts)
    if removed and not call.resource.stored.deletion_returns_object:
        kind = call.resource.kind
        details: Object = {"name": meta.name(obj)}
        if kind.group:
            details["group"] = kind.group
        details |= {"kind": kind.resource, "uid": meta.uid(obj)}
        return render.plain(call, with_version(status.success(details), obj, call.resource.minor))
    accepted = not removed and opts.orphan_dependents is False
    return render.plain(call, call.resource.to_served(obj), 202 if accepted else 200)


async def _erase(call: Call, opts: DeleteOptions) -> Answer:
    """Delete an unreadable object, such as one whose encryption key is lost. This skips preconditions, finalizers and
    admission (KEP-3926).
    """
    store = call.resource.store
    info = call.info
    kind = call.resource.kind
    assert store is not None
    attrs = AuthzAttributes(call.user, ERASE, kind.group, kind.version, kind.resource, "", info.namespace, info.name)
    decision = await call.core.authorizer.authorize(attrs)
    if not decision.allowed:
        raise status.forbidden(
            kind.group_resource, info.name, f'not permitted to do "{ERASE}", reason: {decision.reason}'
        )
    if not await store.erase_unreadable(info.namespace, info.name, opts.dry_run):
        why = "is exclusively used to delete corrupt object(s), try again by removing this option"
        raise status.invalid(kind.group_resource, info.name, [field_errors.invalid(IGNORE_READ_ERROR, True, why)])
    return render.plain(call, {**status.success({"name": info.name, "kind": kind.kind}), "code": 200})


def with_version(success: Object, obj: Object, minor: int) -> Object:
    """Return a Status that tells the client which resource version its cache must reach to show the write."""
    if not _STATUS_HAS_VERSION.is_in(minor):
        return success
    return success | {"metadata": {"resourceVersion": meta.resource_version(obj)}}


async def delete(call: Call, opts: DeleteOptions) -> tuple[Object, bool]:
    """Delete an object, and return its latest state and whether it is gone."""
    removed = False

    async def change(old: Object) -> Object | Remove:
        nonlocal removed
        check_preconditions(call, old, opts)
        if call.info.subresource != "eviction":  # that was admitted as an Eviction
            attrs = write.attributes(call, Operation.delete, None, old, opts.dry_run, opts.raw, meta.name(old))
            await call.core.chain.admit(attrs)
            await call.core.chain.validate(attrs)
        outcome = plan_delete(call, old, opts)
        removed = isinstance(outcome, Remove)
        return outcome

    found = await persist.update(call, change, opts.dry_run)
    obj = found.object()
    if not removed and call.resource.stored.graceful and _has_no_grace(obj) and not meta.finalizers(obj):
        return (obj if opts.dry_run else await _remove_marked(call, obj)), True
    return obj, removed


def _has_no_grace(obj: Object) -> bool:
    return meta.is_being_deleted(obj) and not obj["metadata"].get("deletionGracePeriodSeconds")


async def _remove_marked(call: Call, marked: Object) -> Object:
    """Remove a pod that this request has marked. Someone who saw the mark may have removed or replaced it already."""

    async def change(old: Object) -> Remove:
        if meta.uid(old) != meta.uid(marked):
            raise status.not_found(call.resource.kind.group_resource, meta.name(marked))
        return Remove(old)

    try:
        found = await persist.update(call, change, dry_run=False)
    except status.ApiError as error:
        if not status.is_not_found(error):
            raise
        return marked
    return found.object()


def check_preconditions(call: Call, old: Object, opts: DeleteOptions) -> None:
    """Raise Conflict if the object does not have the UID or the version that the request names."""
    if opts.uid is not None and opts.uid != meta.uid(old):
        raise _mismatch(call, old, "UID", opts.uid, meta.uid(old), "deleted and then recreated")
    if opts.resource_version is not None and opts.resource_version != meta.resource_version(old):
        raise _mismatch(call, old, "ResourceVersion", opts.resource_version, meta.resource_version(old), "modified")


def _mismatch(call: Call, old: Object, what: str, wanted: str, found: str, happened: str) -> status.ApiError:
    why = (
        f"the {what} in the precondition ({wanted}) does not match the {what} in record ({found}). The object might "
        f"have been {happened}"
    )
    kind = call.resource.stored
    if kind.group_resource in ("namespaces", "customresourcedefinitions.apiextensions.k8s.io"):
        why = f"Precondition failed: {what} in precondition: {wanted}, {what} in object meta: {found}"
        return status.conflict(kind.group_resource, meta.name(old), why)
    return status.conflict(f"{kind.kind}.{kind.group}" if kind.group else kind.kind, meta.name(old), why)


def plan_delete(call: Call, old: Object, opts: DeleteOptions) -> Object | Remove:
    """Return the object marked for deletion, or its removal. This modifies `old`."""
    if (
        call.resource.stored.group_resource == "customresourcedefinitions.apiextensions.k8s.io"
        and not meta.is_being_deleted(old)
    ):
        conditions.begin_deletion(cast(k8s.CustomResourceDefinition, old), call.core.now())
        return old
    metadata = meta.metadata(old)
    finalizers = planned_finalizers(call, old, opts)
    grace = graceful_period(call, old, opts)
    is_namespace = (call.resource.stored.group, call.resource.stored.kind) == ("", "Namespace")
    if is_namespace and meta.is_being_deleted(old) and get_in(old, "spec", "finalizers"):
        return old
    needs_mark = (call.resource.stored.graceful or is_namespace) and not _has_no_grace(old)
    if grace == 0 and not finalizers and not needs_mark:
        return Remove(old)
    if finalizers:
        metadata["finalizers"] = finalizers
    else:
        metadata.pop("finalizers", None)
    now = call.core.clock.wall()
    if not meta.is_being_deleted(old):
        metadata["deletionTimestamp"] = timestamps.format_time(now + grace)
        if not is_namespace:
            metadata["deletionGracePeriodSeconds"] = grace
        if meta.generation(old):
            metadata["generation"] = meta.generation(old) + 1
    elif grace < (metadata.get("deletionGracePeriodSeconds") or 0):
        # A second delete may only shorten the wait.
        began = timestamps.parse_time(metadata["deletionTimestamp"]) - metadata["deletionGracePeriodSeconds"]
        is_over = began + grace < now
        metadata["deletionTimestamp"] = timestamps.format_time(now if is_over else began + grace)
        # A period that is over already leaves one second, so that the kubelet still confirms the end.
        metadata["deletionGracePeriodSeconds"] = min(grace, 1) if is_over else grace
    if is_namespace:
        old.setdefault("status", {})["phase"] = "Terminating"
    return old


def graceful_period(call: Call, old: Object, opts: DeleteOptions) -> int:
    """Seconds until the object may go; 0 for everything but pods that run somewhere."""
    if not call.resource.stored.graceful:
        return 0
    spec = old.get("spec") or {}
    current = old["metadata"].get("deletionGracePeriodSeconds")
    if meta.is_being_deleted(old) and opts.grace_s is None:
        return int(current or 0)
    grace = (
        opts.grace_s
        if opts.grace_s is not None
        else int(spec.get("terminationGracePeriodSeconds", DEFAULT_POD_GRACE_S))
    )
    if grace < 0:
        grace = 1
    if not spec.get("nodeName") or get_in(old, "status", "phase") in ("Failed", "Succeeded"):
        return 0
    if meta.is_being_deleted(old):
        return min(grace, int(current or 0))
    return grace


def planned_finalizers(call: Call, old: Object, opts: DeleteOptions) -> list[str]:
    """Return the finalizers adjusted to the propagation policy (upstream's deletionFinalizersForGarbageCollection)."""
    found = meta.finalizers(old)
    if call.resource.stored.group_resource == "events":
        return found  # The garbage collector ignores events, so it would never remove its finalizer.
    orphan = meta.ORPHAN_DEPENDENTS in found
    foreground = meta.DELETE_DEPENDENTS in found
    if opts.orphan_dependents is not None:
        orphan = opts.orphan_dependents
        foreground = False
    elif opts.policy:
        orphan = opts.policy == "Orphan"
        foreground = opts.policy == "Foreground"
    elif not (orphan or foreground) and (call.resource.stored.group, call.resource.stored.kind) in ORPHANING:
        orphan = True
    kept = [one for one in found if one not in (meta.ORPHAN_DEPENDENTS, meta.DELETE_DEPENDENTS)]
    if orphan:
        kept.append(meta.ORPHAN_DEPENDENTS)
    if foreground:
        kept.append(meta.DELETE_DEPENDENTS)
    return kept
