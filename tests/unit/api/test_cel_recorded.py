"""Expressions have the values, errors and costs that upstream's server gave for them (`kube_apiserver/cases/cel/`)."""

import pytest

from harness.kube_api.admission_policies import config_map
from harness.kube_api.cases import cel_rows, notation
from kubette.api.cel.admission import Compiler
from kubette.api.cel.checker import Environment
from kubette.api.cel.program import Program
from kubette.api.cel.types import DYN

RECORDED_MINOR = 34


def outcome_of(text, printer):
    compiled = Compiler(minor=RECORDED_MINOR).compile(text)
    if compiled.problem:
        return cel_rows.compile_error(compiled.problem)
    obj = config_map("a", asked="0", text="abc")
    value, error, _ = compiled.program.run({"object": obj, "oldObject": None})
    if error:
        return f"error: {error}"
    printed = printer.run({"value": value})
    return "error: " if printed.error else printed.value[1:-1]


def check(name, result_of):
    file = notation.load(name)
    responses = [cel_rows.response_of(result_of(cel_rows.expression_of(row))) for row in file.rows]
    if found := notation.mismatches(file, responses, is_upstream=False):
        pytest.fail(found, pytrace=False)


@pytest.mark.slow
def test_each_expression_has_upstreams_value_or_error():
    printer = Program("'%s'.format([[value]])", Environment({"value": DYN}))
    check("cel/expressions", lambda text: outcome_of(text, printer))


def test_each_expression_has_upstreams_cost():
    obj = config_map("a", a="", b="", c="", text="some text of thirty-two letters.")
    check("cel/costs", lambda text: str(Compiler().condition(text).program.run({"object": obj}).cost))
