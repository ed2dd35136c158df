"""The plugin file. It serves a zone from a zone file, and reads the file again when its serial number changes."""

import asyncio
from dataclasses import replace
from pathlib import Path

from dnslib import QTYPE, RCODE

from kubette.cluster_dns import chain, corefile, corefile_tokens, names, output
from kubette.cluster_dns.chain import Handler, Outcome, Query
from kubette.cluster_dns.corefile import Block, Directive
from kubette.cluster_dns.messages import Response
from kubette.cluster_dns.plugins import record_text
from kubette.cluster_dns.plugins.zone_data import ZoneData
from kubette.component_base.cli import flags
from kubette.component_base.configuration import config_file

_RELOAD_S = 60.0


class Plugin:
    """Serves all `file` directives of a server block. The zone that is closest to a name responds."""

    def __init__(self, block: Block, root: Path) -> None:
        """Load the zones of all `file` directives in a block. Raises CorefileError."""
        self.files: dict[str, ZoneFile] = {}
        for directive in block.all("file"):
            with directive.reading():
                if not directive.arguments:
                    raise directive.wrong_count()
                path, *zones = directive.arguments
                for origin in block.zones(zones):
                    self.files[origin] = ZoneFile(root / path, origin, directive)

    async def __call__(self, query: Query, following: Handler) -> Outcome:
        origin = names.closest_zone(query.name, self.files)
        if origin is None:
            outcome = await following(query)
            return chain.failure(RCODE.REFUSED, "file") if outcome.error == chain.NO_NEXT_PLUGIN else outcome
        file = self.files[origin]
        if file.data is None:
            return chain.failure(RCODE.SERVFAIL, "file")
        if query.kind in ("AXFR", "IXFR"):
            return chain.failure(RCODE.REFUSED, "file")
        response = file.data.lookup(query.name, query.message.q.qtype)
        if response.rcode == RCODE.NXDOMAIN and names.closest_zone(query.name, file.fallthrough) is not None:
            return await following(query)
        return Outcome(await _with_target(response, file.data, query), "file")


async def _with_target(response: Response, data: ZoneData, query: Query) -> Response:
    """Add the records at the end of a chain of aliases."""
    answers = list(response.answers)
    for _ in range(chain.ALIAS_HOPS_MAX):
        if query.kind == "CNAME" or not response.answers or response.answers[-1].rtype != QTYPE.CNAME:
            break
        target = names.normalize(str(answers[-1].rdata.label))
        if not data.has_records(target):
            beyond = await query.follow(target)
            is_denied = beyond.rcode == RCODE.NXDOMAIN or (beyond.rcode == RCODE.NOERROR and not beyond.answers)
            response = data.denial(beyond.rcode) if is_denied else response
            rcode = beyond.rcode if beyond.rcode in (RCODE.NXDOMAIN, RCODE.SERVFAIL) else RCODE.NOERROR
            return replace(response, rcode=rcode, answers=answers + beyond.answers)
        within = data.lookup(target, query.message.q.qtype)
        response = replace(response, answers=within.answers, additional=within.additional)
        answers += within.answers
    return replace(response, answers=answers)


class ZoneFile:
    """One zone, and the file that it is read from. `data` is None while the file is missing."""

    def __init__(self, path: Path, origin: str, directive: Directive) -> None:
        """Read the directive's options, and load the zone. Raises ValueError or CorefileError."""
        self._path = path
        self._origin = origin
        self._reload_s = _RELOAD_S
        self.fallthrough: tuple[str, ...] = ()
        for line in directive.block:
            with directive.reading(line):
                self._read_option(line)
        self.data: ZoneData | None = None
        if path.exists() or not self._reload_s:
            self.data = self._read()
        else:
            pause = flags.format_duration(self._reload_s)
            output.warning(f'plugin/file: Failed to open "{path}": trying again in {pause}')

    def _read_option(self, line: list[str]) -> None:
        match line:
            case ["reload", duration]:
                self._reload_s = flags.parse_duration(duration)
            case ["reload", *_]:
                raise corefile_tokens.wrong_count(line)
            case ["fallthrough", *zones]:
                self.fallthrough = names.zones_of(zones or ["."])
            case ["reload_by_mtime"]:
                raise ValueError(corefile.lacking("the option 'reload_by_mtime'"))
            case [name, *_] if name != "upstream":  # CoreDNS keeps that word for old Corefiles.
                raise ValueError(f"unknown property '{name}'")

    def _read(self) -> ZoneData:
        try:
            records = record_text.of_file(config_file.read_text(self._path), self._origin, str(self._path))
        except (ValueError, config_file.ConfigFileError) as error:
            raise ValueError(
                f'failed to parse file "{self._path}" for origin {self._origin}. with error {error}'
            ) from error
        try:
            return ZoneData(self._origin, records)
        except ValueError as error:
            raise ValueError(f'file "{self._path}" {error}') from error

    async def follow(self) -> None:
        """Reload the zone file periodically. If the file has an error, keep the current records."""
        while self._reload_s > 0:
            await asyncio.sleep(self._reload_s)
            try:
                data = self._read()
            except ValueError as error:
                output.error(f'plugin/file: Parsing zone "{self._origin}.": {error}')
                continue
            if self.data is None or data.serial != self.data.serial:
                self.data = data
                output.info(
                    f'plugin/file: Successfully reloaded zone "{self._origin}." in "{self._path}" '
                    f"with {data.serial} SOA serial"
                )
