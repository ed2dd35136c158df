"""Pure: the query parameters of every verb, checked as upstream's validation of ListOptions, PatchOptions … does."""

import base64
from collections.abc import Mapping
from dataclasses import dataclass, replace

import orjson

from kubette.apimachinery import codec, field_errors, object_meta, selectors, status
from kubette.apimachinery.field_errors import FieldError
from kubette.apimachinery.request_info import is_true
from kubette.stdx import go_base64, go_integers

FIELD_VALIDATION = ("Ignore", "Warn", "Strict")
MANAGER_LENGTH_MAX = object_meta.MANAGER_BYTES_MAX
EXACT = "Exact"
NOT_OLDER_THAN = "NotOlderThan"
CONTINUE_VERSION = "meta.k8s.io/v1"


def resource_version(text: str, watching: bool = True) -> int:
    """Parse a resourceVersion, which is 0 if empty.

    Raises BadRequest with the text of upstream's ParseResourceVersion.
    """
    if not text:
        return 0
    try:
        return go_integers.parse_uint(text, bits=63)  # Upstream allows 64 bits, but etcd's revisions have a sign.
    except ValueError as error:
        # Wordy, but this is what clients see.
        prefix = "" if watching else "invalid resource version: "
        raise status.bad_request(
            f"{prefix}resourceVersion: Invalid value: {field_errors.show(text)}: {error}"
        ) from None


def integer(query: Mapping[str, str], name: str) -> int:
    """Parse an integer query parameter, which is 0 when absent."""
    if name not in query:
        return 0
    try:
        return go_integers.parse_int(query[name])
    except ValueError as error:
        raise status.bad_request(str(error)) from None


@dataclass(frozen=True, slots=True)
class ListOptions:
    """The options of a list, watch or deletecollection request."""

    labels: selectors.Selector
    fields: selectors.FieldSelector
    resource_version: str
    match: str
    limit: int
    continue_token: str
    timeout_s: int
    bookmarks: bool
    send_initial_events: bool | None


def list_options(query: Mapping[str, str], watching: bool, has_watch_list: bool = True) -> ListOptions:
    """Read the options of a list or a watch.

    Raises BadRequest or Invalid. Without the feature WatchList a watch cannot begin with the current state.
    """
    try:
        labels = selectors.parse_label_selector(query.get("labelSelector", ""))
        fields = selectors.parse_field_selector(query.get("fieldSelector", ""))
    except selectors.SelectorError as error:
        raise status.bad_request(str(error)) from None
    options = ListOptions(
        labels,
        fields,
        query.get("resourceVersion", ""),
        query.get("resourceVersionMatch", ""),
        max(integer(query, "limit"), 0),  # A negative limit means no limit.
        query.get("continue", ""),
        integer(query, "timeoutSeconds"),
        is_true(query.get("allowWatchBookmarks")),
        is_true(query["sendInitialEvents"]) if "sendInitialEvents" in query else None,
    )
    is_plain = options.send_initial_events is None and not options.match and options.resource_version in ("", "0")
    if watching and has_watch_list and is_plain:
        options = replace(options, send_initial_events=True, match=NOT_OLDER_THAN)
    errors = _check_watch(options, has_watch_list) if watching else _check_list(options)
    if errors:
        raise status.invalid("ListOptions.meta.k8s.io", "", errors)
    resource_version(options.resource_version, watching)
    return options


def _check_list(options: ListOptions) -> list[FieldError]:
    """metainternalversion's ValidateListOptions."""
    errors = []
    if options.match:
        if not options.resource_version:
            errors.append(
                field_errors.forbidden(
                    "resourceVersionMatch", "resourceVersionMatch is forbidden unless resourceVersion is provided"
                )
            )
        if options.continue_token:
            errors.append(
                field_errors.forbidden(
                    "resourceVersionMatch", "resourceVersionMatch is forbidden when continue is provided"
                )
            )
        if options.match not in (EXACT, NOT_OLDER_THAN):
            errors.append(
                field_errors.not_supported("resourceVersionMatch", options.match, (EXACT, NOT_OLDER_THAN, ""))
            )
        if options.match == EXACT and options.resource_version == "0":
            errors.append(
                field_errors.forbidden(
                    "resourceVersionMatch", 'resourceVersionMatch "exact" is forbidden for resourceVersion "0"'
                )
            )
    if options.send_initial_events is not None:
        errors.append(field_errors.forbidden("sendInitialEvents", "sendInitialEvents is forbidden for list"))
    return errors


def _check_watch(options: ListOptions, has_watch_list: bool) -> list[FieldError]:
    path = "resourceVersionMatch"
    errors = []
    if options.send_initial_events is not None:
        if options.match != NOT_OLDER_THAN:
            errors.append(field_errors.forbidden(path, f"sendInitialEvents requires setting {path} to NotOlderThan"))
        if not has_watch_list:
            text = "sendInitialEvents is forbidden for watch unless the WatchList feature gate is enabled"
            errors.append(field_errors.forbidden("sendInitialEvents", text))
    elif options.match:
        errors.append(
            field_errors.forbidden(path, f"{path} is forbidden for watch unless sendInitialEvents is provided")
        )
    if options.match not in ("", NOT_OLDER_THAN):
        errors.append(field_errors.not_supported(path, options.match, (NOT_OLDER_THAN,)))
    if options.continue_token and options.match:
        errors.append(field_errors.forbidden(path, f"{path} is forbidden when continue is provided"))
    return errors


def encode_continue(revision: int, start: str) -> str:
    """Encode the continue token for the next page. `start` is the first key after this page's last."""
    body = orjson.dumps({"v": CONTINUE_VERSION, "rv": revision, "start": start})
    return base64.urlsafe_b64encode(body).rstrip(b"=").decode()


def decode_continue(token: str) -> tuple[int, str]:
    """Return a continue token's revision and start key. A revision of -1 asks for the rest at the current revision."""
    prefix = "invalid continue token: continue key is not valid: "
    try:
        text = go_base64.decode(token, go_base64.RAW_URL)
    except ValueError as error:
        raise status.bad_request(f"{prefix}{error}") from None
    try:
        body = codec.decode_json(text)
        version = body.get("v", "")
        revision = int(body.get("rv", 0))
        start = str(body.get("start", ""))
    except codec.CodecError as error:
        raise status.bad_request(f"{prefix}{error}") from None
    except (ValueError, AttributeError, TypeError):
        raise status.bad_request(prefix + "it has no position") from None
    if version != CONTINUE_VERSION:
        raise status.bad_request(f"{prefix}server does not recognize this encoded version {version}")
    if revision and not start:
        raise status.bad_request(f"{prefix}encoded start key empty (version meta.k8s.io/v1)")
    if revision == 0:
        raise status.bad_request(f"{prefix}incorrect encoded start resourceVersion (version meta.k8s.io/v1)")
    # Keys are paths: a token must not lead out of the list it came from.
    if start.startswith("/") or any(part in ("..", ".") for part in start.rstrip("\0").split("/")):
        raise status.bad_request(f"{prefix}{start}")
    return revision, start


@dataclass(frozen=True, slots=True)
class WriteOptions:
    """The options of a create, update, patch or apply request."""

    dry_run: bool
    manager: str
    validation: str
    force: bool


def write_options(query: Mapping[str, str], user_agent: str, kind: str = "CreateOptions") -> WriteOptions:
    """Parse the options of a write. `kind` is their name in errors. Raises Invalid."""
    manager = query.get("fieldManager", "")
    errors = object_meta.field_manager(manager, "fieldManager")
    errors += dry_run_errors(query)
    validation = query.get("fieldValidation", "") or "Warn"
    if validation not in FIELD_VALIDATION:
        errors.append(field_errors.not_supported("fieldValidation", validation, ("", *sorted(FIELD_VALIDATION))))
    if errors:
        raise status.invalid(f"{kind}.meta.k8s.io", "", errors)
    # The default field manager is the user agent up to its first slash.
    program = user_agent.partition("/")[0]
    if not program.isprintable():
        program = "".join(filter(str.isprintable, program))
    return WriteOptions(
        "dryRun" in query,
        manager or program.encode()[:MANAGER_LENGTH_MAX].decode(errors="ignore") or "unknown",
        validation,
        is_true(query.get("force")),
    )


def dry_runs(query: Mapping[str, str]) -> list[str]:
    """Return all values of `dryRun`, which is a list."""
    return [value for name, value in query.items() if name == "dryRun"]


def dry_run_errors(query: Mapping[str, str]) -> list[FieldError]:
    if "dryRun" not in query:
        return []
    given = dry_runs(query)
    return [] if set(given) <= {"All"} else [field_errors.not_supported("dryRun", given, ("All",))]
