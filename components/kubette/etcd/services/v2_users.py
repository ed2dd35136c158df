"""Keeps the users and roles of the v2 API below `/2` of the v2 store, and checks the permissions of requests."""

import asyncio
import json
from typing import Any

from kubette.component_base import logs
from kubette.etcd.member import passwords
from kubette.etcd.member.server import Server
from kubette.etcd.services import v2_http
from kubette.etcd.serving.http1 import Request
from kubette.etcd.state import v2_auth
from kubette.etcd.state.v2_auth import EVERYTHING, GUEST, ROOT, Changes, Role, User, V2AuthError
from kubette.etcd.state.v2_store import KEY_NOT_FOUND, NODE_EXIST, V2Error
from kubette.etcd_api.metadata_pb2 import Request as V2Request
from kubette.stdx import go_base64

log = logs.logger(__name__)
_FOLDER = "/2"
_ENABLED = "enabled"


class V2Users:
    """Manages the users and roles of the v2 API.

    With `cert_auth`, a client's certificate identifies the user. Methods raise V2AuthError, or V2Error if the store
    fails.
    """

    def __init__(self, server: Server, cert_auth: bool) -> None:
        self._server = server
        self._cert_auth = cert_auth
        self._is_prepared = False

    async def user(self, name: str, agreed: bool = False) -> User:
        """Read a user, through the Raft log if `agreed` is set, and otherwise from this member's store."""
        missing = f"User {name} does not exist."
        if "/" in name or name in ("", ".", ".."):
            raise V2AuthError(404, missing)  # the path would lead elsewhere, where others may write
        try:
            found, _ = v2_auth.user_from(await self._read(f"users/{name}", agreed))
        except V2Error as error:
            raise _missing(error, missing) from None
        if found.name != name:
            raise V2AuthError(404, missing)
        return v2_auth.with_root_role(found)

    async def user_names(self) -> list[str]:
        return await self._names("users")

    async def create_user(self, user: User) -> User:
        if not user.password:
            raise V2AuthError(400, f"Cannot create user {user.name} with an empty password")
        made = v2_auth.with_root_role(User(user.name, await _hash(user.password), user.roles))
        await self._create(f"users/{user.name}", made.document, f"User {user.name} already exists.")
        log.info("created a user", user_name=user.name)
        return made

    async def update_user(self, user: User, changes: Changes) -> User:
        old = await self.user(user.name, agreed=True)
        changed = old.changed(await _hash(user.password) if user.password else "", changes.grant, changes.revoke)
        await self._write(f"users/{user.name}", changed.document, exists=True)
        log.info("updated a user", user_name=user.name)
        return changed

    async def delete_user(self, name: str) -> None:
        if name == ROOT and self.enabled:
            raise V2AuthError(403, "Cannot delete root user while auth is enabled.")
        await self._delete(f"users/{name}", f"User {name} does not exist")
        log.info("deleted a user", user_name=name)

    async def role(self, name: str, agreed: bool = False) -> Role:
        if name == ROOT:
            return Role(ROOT, EVERYTHING)
        try:
            return v2_auth.role_from(await self._read(f"roles/{name}", agreed))[0]
        except V2Error as error:
            raise _missing(error, f"Role {name} does not exist.") from None

    async def role_names(self) -> list[str]:
        return sorted([ROOT, *await self._names("roles")])

    async def create_role(self, role: Role) -> None:
        _check_own(role.name)
        await self._create(f"roles/{role.name}", role.document, f"Role {role.name} already exists.")
        log.info("created a new role", role_name=role.name)

    async def update_role(self, name: str, changes: Changes) -> Role:
        _check_own(name)
        changed = (await self.role(name, agreed=True)).changed(changes.grant, changes.revoke)
        await self._write(f"roles/{name}", changed.document, exists=True)
        log.info("updated a new role", role_name=name)
        return changed

    async def delete_role(self, name: str) -> None:
        _check_own(name)
        await self._delete(f"roles/{name}", f"Role {name} doesn't exist.")
        log.info("delete a new role", role_name=name)

    @property
    def enabled(self) -> bool:
        try:
            read = self._server.applier.read_v2(f"{_FOLDER}/{_ENABLED}", recursive=False, ordered=False)
        except V2Error:
            return False  # Auth has never been enabled.
        return json.loads(read)["event"]["node"].get("value") == "true"  # type: ignore[no-any-return]

    async def enable(self) -> None:
        if self.enabled:
            raise V2AuthError(409, "already enabled")
        try:
            await self.user(ROOT, agreed=True)
        except V2AuthError:
            raise V2AuthError(409, "No root user available, please create one") from None
        try:
            await self.role(GUEST, agreed=True)
        except V2AuthError:
            await self.create_role(Role(GUEST, EVERYTHING))
        await self._write(_ENABLED, True, exists=True)
        log.info("enabled auth")

    async def disable(self) -> None:
        if not self.enabled:
            raise V2AuthError(409, "already disabled")
        await self._write(_ENABLED, False, exists=True)
        log.info("disabled auth")

    async def may_use(self, request: Request, key: str, recursive: bool) -> bool:
        """Return whether the request may access the key and, if `recursive`, everything below it."""
        if not self.enabled:
            return True
        writes = not v2_http.is_read(request)
        user = await self._caller(request)
        if user is None:
            # For the guest, upstream checks only the key itself.
            return not _names_somebody(request) and await self._allows(GUEST, key, writes, recursive=False)
        for role in user.roles or ():
            if await self._allows(role, key, writes, recursive):
                return True
        log.warning("invalid access for user on key", user_name=user.name, key=key)
        return False

    async def is_root(self, request: Request) -> bool:
        """Return whether the request may change users, roles and members."""
        if not self.enabled:
            return True
        user = await self._caller(request)
        return user is not None and ROOT in (user.roles or ())

    async def _allows(self, role: str, key: str, writes: bool, recursive: bool) -> bool:
        try:
            return (await self.role(role)).allows(key, writes, recursive)
        except V2AuthError:
            return False  # a role that is gone

    async def _caller(self, request: Request) -> User | None:
        """Return the authenticated user, or None if the credentials are missing or wrong."""
        name = request.common_name if self._cert_auth else ""
        password = None
        if _names_somebody(request):
            name, password = _basic(request.headers["authorization"])
        try:
            user = await self.user(name) if name else None
        except V2AuthError:
            return None
        if (
            user is None
            or password is None
            or await asyncio.to_thread(passwords.matches, password, user.password.encode())
        ):
            return user
        log.warning("incorrect password", user_name=name)
        return None

    async def _ask(self, method: str, path: str, value: object = None, **more: Any) -> dict[str, Any]:
        text = "" if value is None else v2_http.line(value).decode().strip()
        message = V2Request(Method=method, Path=f"{_FOLDER}/{path}".rstrip("/"), Val=text, **more)
        return (await v2_http.ask(self._server, message))["event"]["node"]  # type: ignore[no-any-return]

    async def _read(self, path: str, agreed: bool) -> Any:
        return json.loads((await self._ask("QGET" if agreed else "GET", path))["value"])

    async def _names(self, folder: str) -> list[str]:
        try:
            node = await self._ask("GET", folder)
        except V2Error as error:
            if error.v2_code != KEY_NOT_FOUND:
                raise
            return []
        return sorted(each["key"].rpartition("/")[2] for each in node.get("nodes", ()))

    async def _write(self, path: str, value: object, exists: bool) -> None:
        await self._prepare()
        await self._ask("PUT", path, value, PrevExist=exists)

    async def _create(self, path: str, value: object, taken: str) -> None:
        try:
            await self._write(path, value, exists=False)
        except V2Error as error:
            raise V2AuthError(409, taken) if error.v2_code == NODE_EXIST else error from None

    async def _delete(self, path: str, missing: str) -> None:
        await self._prepare()
        try:
            await self._ask("DELETE", path, PrevExist=True)
        except V2Error as error:
            raise _missing(error, missing) from None

    async def _prepare(self) -> None:
        """Create the auth directories before the first write."""
        if self._is_prepared:
            return
        for path, value in (("", None), ("users", None), ("roles", None), (_ENABLED, False)):
            try:
                await self._ask("PUT", path, value, Dir=value is None, PrevExist=False)
            except V2Error as error:
                if error.v2_code != NODE_EXIST:
                    raise
        self._is_prepared = True


def _missing(error: V2Error, text: str) -> Exception:
    return V2AuthError(404, text) if error.v2_code == KEY_NOT_FOUND else error


def _check_own(role: str) -> None:
    if role == ROOT:
        raise V2AuthError(403, f"Cannot modify role {role}: is root role.")


async def _hash(password: str) -> str:
    """Hash a password before proposing it, so that the log and the other members see only the hash."""
    return (await asyncio.to_thread(passwords.hash_password, password)).decode()


def _names_somebody(request: Request) -> bool:
    return bool(request.headers.get("authorization"))


def _basic(header: str) -> tuple[str, str]:
    """Return the name and password of HTTP basic authentication, or empty strings if the header is invalid."""
    scheme, _, encoded = header.partition(" ")
    try:
        name, colon, password = go_base64.decode(encoded).decode(errors="surrogateescape").partition(":")
    except ValueError:
        return "", ""
    return (name, password) if scheme.lower() == "basic" and colon else ("", "")
