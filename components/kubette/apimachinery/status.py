"""Pure: the failures of the Kubernetes API: one exception, its `Status` on the wire, and upstream's texts
(apimachinery's `api/errors`).

Raised anywhere in the API server and rendered in one place; rebuilt from the wire in clients. `definite` says whether
the request is known to have had no effect: after a timeout it may have had one.
"""

from collections.abc import Sequence
from typing import Any

from kubette.apimachinery.field_errors import FieldError
from kubette.stdx.errors import KubetteError
from kubette.stdx.go_quoting import quoted

OPTIMISTIC_LOCK = "the object has been modified; please apply your changes to the latest version and try again"


# A Status with one of these reasons has `details` even if they are empty.
_DETAILED = frozenset({"Invalid", "MethodNotAllowed", "NotFound", "UnsupportedMediaType"})


class ApiError(KubetteError):
    """An error response of the API. `code` is the HTTP status, and `reason` a word such as `NotFound`."""

    def __init__(
        self, code: int, reason: str, message: str, details: dict[str, Any] | None = None, *, definite: bool = True
    ) -> None:
        super().__init__(message)
        self.code = code
        self.reason = reason
        self.message = message
        self.details = details or {}
        self.definite = definite

    @property
    def retry_after_s(self) -> int | None:
        """Seconds the server asks to wait, also sent as the Retry-After header."""
        seconds = self.details.get("retryAfterSeconds")
        return seconds if isinstance(seconds, int) else None

    def to_status(self) -> dict[str, Any]:
        """Return the `Status` object, with its keys in upstream's order."""
        status: dict[str, Any] = {
            "kind": "Status",
            "apiVersion": "v1",
            "metadata": {},
            "status": "Failure",
            "message": self.message,
        }
        if self.reason:
            status["reason"] = self.reason
        if self.details or self.reason in _DETAILED:
            status["details"] = self.details
        status["code"] = self.code
        return status


class _Detailed(ApiError):
    def to_status(self) -> dict[str, Any]:
        return {**super().to_status(), "details": self.details}


class _Undetailed(ApiError):
    def to_status(self) -> dict[str, Any]:
        return {name: value for name, value in super().to_status().items() if name != "details"}


def from_status(status: dict[str, Any], http_code: int = 0) -> ApiError:
    """Return the exception a `Status` object stands for."""
    code = int(status.get("code") or http_code or 500)
    reason = str(status.get("reason") or "")
    return ApiError(
        code,
        reason,
        str(status.get("message") or ""),
        status.get("details") or {},
        definite=reason not in ("Timeout", "ServerTimeout"),
    )


def success(details: dict[str, Any] | None = None) -> dict[str, Any]:
    """Return the `Status` for a successful delete."""
    status: dict[str, Any] = {"kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Success"}
    if details:
        status["details"] = details
    return status


def _split(resource_dot_group: str) -> tuple[str, str]:
    resource, _, group = resource_dot_group.partition(".")
    return resource, group


def _details(resource_dot_group: str, name: str = "") -> dict[str, Any]:
    resource, group = _split(resource_dot_group)
    details: dict[str, Any] = {}
    if name:
        details["name"] = name
    if group:
        details["group"] = group
    if resource:
        details["kind"] = resource
    return details


def bad_request(message: str) -> ApiError:
    return ApiError(400, "BadRequest", message)


def unauthorized(message: str = "Unauthorized") -> ApiError:
    return ApiError(401, "Unauthorized", message)


def forbidden(group_resource: str, name: str, why: str) -> ApiError:
    """Return a 403 that reads `pods "web" is forbidden: why`, or `pods is forbidden: why` without a name."""
    if not group_resource:
        message = f"forbidden: {why}"
    elif name:
        message = f"{group_resource} {quoted(name)} is forbidden: {why}"
    else:
        message = f"{group_resource} is forbidden: {why}"
    return ApiError(403, "Forbidden", message, _details(group_resource, name))


def not_found(resource_dot_group: str, name: str) -> ApiError:
    return ApiError(
        404, "NotFound", f"{resource_dot_group} {quoted(name)} not found", _details(resource_dot_group, name)
    )


def path_not_found() -> ApiError:
    """Return the 404 for an unknown resource or path."""
    return ApiError(404, "NotFound", "the server could not find the requested resource")


def already_exists(resource_dot_group: str, name: str) -> ApiError:
    return ApiError(
        409, "AlreadyExists", f"{resource_dot_group} {quoted(name)} already exists", _details(resource_dot_group, name)
    )


def generate_name_conflict(resource_dot_group: str, name: str) -> ApiError:
    """Return the 409 for a server that found no free generated name in its few attempts."""
    message = (
        f"{resource_dot_group} {quoted(name)} already exists, the server was not able to generate a unique "
        "name for the object"
    )
    return ApiError(409, "AlreadyExists", message, _details(resource_dot_group, name))


def conflict(resource_dot_group: str, name: str, why: str = OPTIMISTIC_LOCK) -> ApiError:
    message = f"Operation cannot be fulfilled on {resource_dot_group} {quoted(name)}: {why}"
    return ApiError(409, "Conflict", message, _details(resource_dot_group, name))


def apply_conflict(message: str, causes: Sequence[dict[str, str]]) -> ApiError:
    """Return the 409 for a server-side apply that conflicts with another manager."""
    return ApiError(409, "Conflict", message, {"causes": list(causes)})


def invalid(kind_dot_group: str, name: str, errors: Sequence[FieldError]) -> ApiError:
    """Return a 422 like `Pod "web" is invalid: <error>`. Several errors are listed in brackets, each once."""
    texts = list(dict.fromkeys(str(error) for error in errors))
    shown = texts[0] if len(texts) == 1 else "[" + ", ".join(texts) + "]"
    message = f"{kind_dot_group} {quoted(name)} is invalid" + (f": {shown}" if texts else "")
    details = _details(kind_dot_group, name)
    if errors:
        details["causes"] = [error.cause() for error in errors]
    return ApiError(422, "Invalid", message, details)


def method_not_allowed() -> ApiError:
    """Return the 405 for a known path that does not support the method."""
    return ApiError(405, "MethodNotAllowed", "the server does not allow this method on the requested resource")


def not_acceptable(accepted: Sequence[str]) -> ApiError:
    return _Detailed(406, "NotAcceptable", f"406: Not Acceptable\n\nAvailable representations: {', '.join(accepted)}")


def unsupported_media_type(accepted: Sequence[str]) -> ApiError:
    message = f"the body of the request was in an unknown format - accepted media types include: {', '.join(accepted)}"
    return _Undetailed(415, "UnsupportedMediaType", message)


def request_entity_too_large(why: str) -> ApiError:
    """Return a 413 with a reason such as `limit is 3145728`."""
    return ApiError(413, "RequestEntityTooLarge", f"Request entity too large: {why}")


def expired(message: str = "The resourceVersion for the provided watch is too old.") -> ApiError:
    return ApiError(410, "Expired", message)


def too_old_resource_version(requested: int, oldest: int) -> ApiError:
    """Return the 410 for a watch or an exact list from before the retained history."""
    return expired(f"too old resource version: {requested} ({oldest})")


def too_large_resource_version(requested: int, current: int, retry_after_s: int = 1) -> ApiError:
    """Return the 504 for a resource version that this server has not seen yet. Clients recognize it by its cause."""
    details = {
        "causes": [{"reason": "ResourceVersionTooLarge", "message": "Too large resource version"}],
        "retryAfterSeconds": retry_after_s,
    }
    return ApiError(504, "Timeout", f"Timeout: Too large resource version: {requested}, current: {current}", details)


def too_many_requests(message: str, retry_after_s: int = 1) -> ApiError:
    return ApiError(429, "TooManyRequests", message, {"retryAfterSeconds": retry_after_s})


def eviction_blocked(pod_disruption_budget: str, message: str) -> ApiError:
    """Return the 429 for an eviction that a PodDisruptionBudget does not allow now."""
    details = {
        "causes": [
            {"reason": "DisruptionBudget", "message": f"The disruption budget {pod_disruption_budget} {message}"}
        ]
    }
    return ApiError(
        429, "TooManyRequests", "Cannot evict pod as it would violate the pod's disruption budget.", details
    )


def untyped(message: str) -> ApiError:
    """Return the 500 that upstream sends for an error without a status, even if it is the client's mistake."""
    return ApiError(500, "", message)


def internal(message: str) -> ApiError:
    return ApiError(
        500, "InternalError", f"Internal error occurred: {message}", {"causes": [{"message": message}]}, definite=False
    )


def timeout(message: str, retry_after_s: int = 0) -> ApiError:
    details = {"retryAfterSeconds": retry_after_s} if retry_after_s else {}
    return ApiError(504, "Timeout", f"Timeout: {message}", details, definite=False)


def server_timeout(group_resource: str, operation: str, retry_after_s: int = 0) -> ApiError:
    message = (
        f"The {operation} operation against {group_resource} could not be completed at this time, please try again."
    )
    details = _details(group_resource)
    if retry_after_s:
        details["retryAfterSeconds"] = retry_after_s
    # Unlike Timeout, ServerTimeout means "not done", because it is returned before anything is written.
    return ApiError(500, "ServerTimeout", message, details)


def service_unavailable(message: str) -> ApiError:
    return ApiError(503, "ServiceUnavailable", message)


def is_not_found(error: BaseException) -> bool:
    return isinstance(error, ApiError) and error.code == 404


def is_already_exists(error: BaseException) -> bool:
    return isinstance(error, ApiError) and error.reason == "AlreadyExists"


def is_conflict(error: BaseException) -> bool:
    return isinstance(error, ApiError) and error.reason == "Conflict"


def is_other_uid(error: ApiError) -> bool:
    """Return whether a patch was refused because the object of that name has another uid by now."""
    causes = error.details.get("causes") or ()
    return error.reason == "Invalid" and any(cause.get("field") == "metadata.uid" for cause in causes)


def is_namespace_terminating(error: BaseException) -> bool:
    if not isinstance(error, ApiError):
        return False
    return any(cause.get("reason") == "NamespaceTerminating" for cause in error.details.get("causes") or ())
