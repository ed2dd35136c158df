"""Plays the rows of a file on a running server. These words and signs work with every row:

let NAME TEXT    `$NAME` then stands for the text.
save NAME FIELD  `$NAME` then stands for a field of the response to the last row of `request_rows.py`.
given ROW        The row must succeed. Its response is not shown.
until TEXT ROW   Repeats the row until its response has the text.
ROW ; ROW        Plays both rows as one case.
((a|b))          Repeats the row for each alternative. The response shows an empty alternative as `-`.
<3*a>            Stands for `aaa`, and `<3 of a#>` for `a1, a2, a3`.
"""

import itertools
import re
import string

from harness.kube_api.cases import cel_rows, notation, object_rows
from harness.kube_api.cases.cel_rows import CelRows
from harness.kube_api.cases.notation import CaseFile, Response, Row
from harness.kube_api.cases.object_rows import ObjectRows
from harness.kube_api.cases.request_rows import RequestRows, Surroundings
from harness.kube_api.specimens import Server, steady
from harness.processes.eventually import eventually_async

_OF_THE_SERVER = ("flag", "file", "listen", "newer", "controller")
_ALTERNATIVES = re.compile(r"\(\((.*?)\)\)")
_TIME = re.compile(r"\d{4}-\d\d-\d\dT[\d:.]+Z")
_FIRST_YEAR_OF_A_RUN = "2025"
_GENERATED_NAME = re.compile(r"generated-\d+")


class Player:
    def __init__(self, file: CaseFile, server: Server, surroundings: Surroundings) -> None:
        self._file = file
        self._variables = dict(surroundings.variables)
        self._written_times = set(_TIME.findall(" ".join(row.text for row in file.rows)))
        self._requests = RequestRows(server, surroundings)
        self._objects = ObjectRows(server, self._masked)
        self._cel = CelRows(server, self._requests, self._variables, has_informers=surroundings.cache_delay_s > 0)

    async def play(self) -> list[Response]:
        """Return a response for each row of the file."""
        responses = []
        for section in self._file.sections:
            for word, rows in itertools.groupby(section, lambda row: row.word):
                if word in cel_rows.MEASURES:
                    responses += await self._measure(word, list(rows))
                else:
                    responses += [await self._play_alternatives(row) for row in rows]
            self._requests.end_section()
            await self._objects.end_section()
        return responses

    async def _measure(self, word: str, rows: list[Row]) -> list[Response]:
        results = await self._cel.measure(word, [cel_rows.expression_of(row) for row in rows])
        return [cel_rows.response_of(result) for result in results]

    async def _play_alternatives(self, row: Row) -> Response:
        parts = _ALTERNATIVES.split(row.text)
        response: Response = {}
        for chosen in itertools.product(*[part.split("|") for part in parts[1::2]]):
            parts[1::2] = chosen
            label = " ".join(one.strip(", ") or "-" for one in chosen)
            for step in "".join(parts).split(" ; "):
                for line in await self._play(string.Template(step).safe_substitute(self._variables)):
                    response.setdefault(label, []).append(notation.one_line(self._masked(steady(line))))
        return response

    async def _play(self, row: str) -> list[str]:
        word, _, rest = row.partition(" ")
        name, _, text = rest.partition(" ")
        if word == "let":
            self._variables[name] = text
        elif word == "save":
            self._variables[name] = str(self._requests.last_field(text))
        elif word == "given":
            lines = await self._play(rest)
            assert lines[0].startswith("20"), (row, lines)
        elif word == "until":
            return await eventually_async(lambda: self._play(text), lambda lines: name in str(lines))
        elif word not in _OF_THE_SERVER:
            return await self._rows_for(name if word == "print" else word).play(row)
        return []

    def _rows_for(self, word: str) -> CelRows | ObjectRows | RequestRows:
        if word in cel_rows.WORDS:
            return self._cel
        if word.removesuffix("!").partition(":")[0] in object_rows.WORDS:
            return self._objects
        return self._requests

    def _masked(self, text: str) -> str:
        """Hide the times that the server has taken from its clock, and the names that the player has made up."""

        def masked_time(found: re.Match[str]) -> str:
            return found[0] if found[0] in self._written_times or found[0] < _FIRST_YEAR_OF_A_RUN else "…"

        return _GENERATED_NAME.sub("$name", _TIME.sub(masked_time, text))
