"""Serves `/healthz`, `/livez` and `/readyz` like upstream's healthz package, with `?verbose` and single checks."""

from collections.abc import Awaitable, Callable

from aiohttp import web

from kubette.component_base.monitoring.slis import CONTENT_TYPE, PATH, Slis

Check = Callable[[], Awaitable[str | None]]  # returns None when healthy, or else the reason


def install(app: web.Application, path: str, checks: dict[str, Check], slis: Slis | None = None) -> None:
    """Serve `path` and `path/<name>`; any failing check makes it a 500 that names the check."""
    endpoint = path.strip("/")

    async def all_checks(request: web.Request) -> web.Response:
        excluded = set(request.query.getall("exclude", []))
        lines = []
        failed = []
        for name, check in {"ping": _ping, **checks}.items():
            if name in excluded:
                lines.append(f"[+]{name} excluded: ok")
                continue
            reason = await check()
            if slis is not None:
                slis.observe(name, endpoint, is_healthy=reason is None)
            if reason is None:
                lines.append(f"[+]{name} ok")
            else:
                lines.append(f"[-]{name} failed: reason withheld")
                failed.append(name)
        if failed:
            return web.Response(status=500, text="\n".join(lines) + f"\n{endpoint} check failed\n")
        return web.Response(
            text="\n".join(lines) + f"\n{endpoint} check passed\n" if "verbose" in request.query else "ok"
        )

    async def one_check(request: web.Request) -> web.Response:
        check = {"ping": _ping, **checks}.get(request.match_info["name"])
        if check is None:
            return web.Response(status=404, text="404 page not found\n")
        reason = await check()
        return (
            web.Response(text="ok")
            if reason is None
            else web.Response(status=500, text=f"internal server error: {reason}\n")
        )

    app.router.add_get(path, all_checks)
    app.router.add_get(path + "/{name:.+}", one_check)


def install_slis(app: web.Application, slis: Slis) -> None:
    """Serve the results of the checks that were installed with `slis`."""

    async def show(_: web.Request) -> web.Response:
        return web.Response(text=slis.render(), headers={"Content-Type": CONTENT_TYPE})

    app.router.add_get(PATH, show)


async def _ping() -> str | None:
    return None
