"""`/v2/auth/users`, `/v2/auth/roles` and `/v2/auth/enable`: who may use the v2 API's keys."""

from collections.abc import Callable
from typing import TypeVar
from urllib.parse import unquote

from kubette.etcd.member.server import Server
from kubette.etcd.services import v2_http
from kubette.etcd.services.v2_http import answer, not_allowed, refusal
from kubette.etcd.services.v2_users import V2Users
from kubette.etcd.serving.http1 import Request, Response
from kubette.etcd.state import v2_auth
from kubette.etcd.state.v2_auth import Changes, Role, User, V2AuthError
from kubette.etcd.state.v2_store import V2Error, clean

PREFIX = "/v2/auth"
Named = TypeVar("Named", User, Role)


class _BadRequest(Exception):
    """The request's body is invalid. The message is sent as the response."""


class V2Auth:
    """Serves the v2 auth API."""

    def __init__(self, server: Server, users: V2Users) -> None:
        self._server = server
        self._users = users

    async def handle(self, request: Request) -> Response | None:
        """Handle a v2 auth request. Return None if the path belongs to another handler."""
        if not request.path.startswith(PREFIX + "/"):
            return None
        kind, *names = clean(unquote(request.path[len(PREFIX) :]))[1:].split("/")
        if kind not in ("users", "roles", "enable") or (kind == "enable" and names):
            return None
        if len(names) > 1:
            return refusal(400, "Invalid path")
        methods = ("GET", "PUT", "DELETE") if names or kind == "enable" else ("GET",)
        if request.method not in methods:
            return not_allowed(*methods)
        if not (kind == "enable" and v2_http.is_read(request)) and not await self._users.is_root(request):
            return refusal(401, "Insufficient credentials")
        try:
            response = await self._answer(request, kind, *names)
        except V2AuthError as error:
            response = refusal(error.status, str(error))
        except _BadRequest as error:
            response = refusal(400, str(error))
        except V2Error as error:
            response = v2_http.store_error(error)
        response.headers["X-Etcd-Cluster-ID"] = f"{self._server.cluster_id:x}"
        return response

    async def _answer(self, request: Request, kind: str, name: str = "") -> Response:
        if kind == "enable":
            return await self._enable(request.method)
        if not name:
            return await (self._all_users() if kind == "users" else self._all_roles())
        if request.method == "DELETE":
            await (self._users.delete_user(name) if kind == "users" else self._users.delete_role(name))
            return Response(headers=dict(v2_http.JSON))
        if request.method == "GET":
            return answer(
                200, await self._show_user(name) if kind == "users" else (await self._users.role(name)).document
            )
        return await (self._put_user(request, name) if kind == "users" else self._put_role(request, name))

    async def _enable(self, method: str) -> Response:
        if method == "GET":
            return answer(200, {"enabled": self._users.enabled})
        await (self._users.enable() if method == "PUT" else self._users.disable())
        return Response(headers=dict(v2_http.JSON))

    async def _all_users(self) -> Response:
        found = [await self._show_user(name, is_strict=False) for name in await self._users.user_names()]
        return answer(200, {"users": found or None})

    async def _show_user(self, name: str, is_strict: bool = True) -> dict[str, object]:
        """Return the user with each role in full. A missing role is an error only if `is_strict`."""
        user = await self._users.user(name)
        roles = []
        for role in user.roles or ():
            try:
                roles.append((await self._users.role(role)).document)
            except V2AuthError:
                if is_strict:
                    raise
        return {"user": user.name, **({"roles": roles} if roles else {})}

    async def _put_user(self, request: Request, name: str) -> Response:
        user, changes = _body(request, name, "User", v2_auth.user_from)
        is_change = bool(changes.grant or changes.revoke)
        if is_change and user.roles:
            raise _BadRequest("User JSON contains both roles and grant/revoke")
        created = not is_change and not user.roles and not await self._is_known(name)
        made = await (
            self._users.create_user(user) if created or user.roles else self._users.update_user(user, changes)
        )
        return answer(201 if created else 200, User(name, roles=made.roles).document)

    async def _is_known(self, name: str) -> bool:
        try:
            await self._users.user(name, agreed=True)
        except V2AuthError:
            return False
        return True

    async def _all_roles(self) -> Response:
        return answer(
            200, {"roles": [(await self._users.role(name)).document for name in await self._users.role_names()]}
        )

    async def _put_role(self, request: Request, name: str) -> Response:
        role, changes = _body(request, name, "Role", v2_auth.role_from)
        if not any(change is not None and (change.read or change.write) for change in (changes.grant, changes.revoke)):
            await self._users.create_role(role)
            return answer(201, role.document)
        if role.paths.read or role.paths.write:
            raise _BadRequest("Role JSON contains both permissions and grant/revoke")
        return answer(200, (await self._users.update_role(name, changes)).document)


def _body(
    request: Request, name: str, kind: str, parse: Callable[[object], tuple[Named, Changes]]
) -> tuple[Named, Changes]:
    """Parse the user or role in a request's body, and the changes to it. Raises _BadRequest."""
    try:
        found, changes = parse(v2_http.body_of(request))
    except ValueError:
        raise _BadRequest("Invalid JSON in request body.") from None
    if found.name != name:
        raise _BadRequest(f"{kind} JSON name does not match the name in the URL")
    return found, changes
