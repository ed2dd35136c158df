"""Pure: checks the query of `pods/log` before a kubelet sees it (upstream's ValidatePodLogOptions)."""

from collections.abc import Mapping

from kubette.apimachinery import field_errors, status, timestamps
from kubette.kube_apiserver.verbs import options


def check(query: Mapping[str, str], pod_name: str) -> None:
    """Raise BadRequest for a value that cannot be read, and Invalid for one that makes no sense."""
    numbers = {
        name: options.integer(query, name) for name in ("sinceSeconds", "tailLines", "limitBytes") if name in query
    }
    if query.get("sinceTime", "") not in ("", "null"):
        try:
            timestamps.parse_time(query["sinceTime"])
        except ValueError as error:
            raise status.bad_request(str(error)) from None
    errors = []
    if numbers.get("tailLines", 0) < 0:
        errors.append(field_errors.invalid("tailLines", numbers["tailLines"], "must be greater than or equal to 0"))
    if numbers.get("limitBytes", 1) < 1:
        errors.append(field_errors.invalid("limitBytes", numbers["limitBytes"], "must be greater than 0"))
    if "sinceSeconds" in query and "sinceTime" in query:
        errors.append(field_errors.forbidden("[]", "at most one of `sinceTime` or `sinceSeconds` may be specified"))
    elif numbers.get("sinceSeconds", 1) < 1:
        errors.append(field_errors.invalid("sinceSeconds", numbers["sinceSeconds"], "must be greater than 0"))
    if "stream" in query:  # It belongs to the alpha feature PodLogsQuerySplitStreams.
        errors.append(field_errors.forbidden("stream", "may not be specified"))
    if errors:
        raise status.invalid("PodLogOptions", pod_name, errors)
