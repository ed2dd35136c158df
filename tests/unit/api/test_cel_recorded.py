"""Expressions have the values, errors and costs that upstream's server gave for them (`cel_cases/`)."""

import re

import pytest

from harness.kube_api import cel_questions
from kubette.api.cel.admission import Compiler
from kubette.api.cel.checker import Environment
from kubette.api.cel.program import Program
from kubette.api.cel.types import DYN

RECORDED_MINOR = 34


def outcome_of(text, printer):
    compiled = Compiler(minor=RECORDED_MINOR).compile(text)
    if compiled.problem:
        return re.sub(r"\n \| .*|ERROR: <input>:", "", compiled.problem.partition(" failed: ")[2])
    obj = cel_questions.config_map("a", asked="0", text="abc")
    value, error, _ = compiled.program.run({"object": obj, "oldObject": None})
    if error:
        return f"error: {error}"
    printed = printer.run({"value": value})
    return "error: " if printed.error else printed.value[1:-1]


@pytest.mark.slow
def test_each_expression_has_upstreams_value_or_error():
    cases = [case for case in cel_questions.load("expressions") if not cel_questions.needs_a_server(case)]
    printer = Program("'%s'.format([[value]])", Environment({"value": DYN}))
    if found := cel_questions.differences(cases, [outcome_of(case["cel"], printer) for case in cases]):
        pytest.fail(found, pytrace=False)


def test_each_expression_has_upstreams_cost():
    cases = cel_questions.load("costs")
    obj = cel_questions.config_map("a", a="", b="", c="", text="some text of thirty-two letters.")
    programs = [Compiler().condition(case["cel"]).program for case in cases]
    if found := cel_questions.differences(cases, [program.run({"object": obj}).cost for program in programs]):
        pytest.fail(found, pytrace=False)
