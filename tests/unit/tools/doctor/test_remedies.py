"""The doctor has no changing command that tests/e2e/tools/test_doctor_remedies.py does not type, and it cannot advise
moving, replacing or restoring anything without a proof.

These tests read the source, so they also see the branches that no other test takes.
"""

import ast
import inspect
import re
from collections.abc import Iterator
from functools import cache
from pathlib import Path

import pytest

from judging import breakages
from kubette.tools.doctor import conditions, remedies

from .advice import changing_commands

DOCTOR = Path(remedies.__file__).parent
ADVISERS = [*DOCTOR.glob("conditions/*.py"), DOCTOR / "commands.py", DOCTOR / "evidence.py", DOCTOR / "report.py"]
# These verbs as orders, and not in a description such as "it was moved".
DISCARDS = re.compile(r"(^|[;:,.] |\b(?:and|or|then|also|but) )(move|replace|restore|remove|delete|overwrite|reset) ")


@cache
def parsed(path: Path) -> ast.Module:
    return ast.parse(path.read_text())


def functions(path: Path) -> dict[str, ast.FunctionDef]:
    return {node.name: node for node in parsed(path).body if isinstance(node, ast.FunctionDef)}


def texts(node: ast.AST) -> Iterator[str]:
    """Yield every string but the docstrings, with X for each value that is put into it."""
    match node:
        case ast.Expr(ast.Constant()):
            return
        case ast.Constant(str(text)):
            yield text
        case ast.JoinedStr(parts):
            yield "".join(part.value if isinstance(part, ast.Constant) else "X" for part in parts)
        case ast.Call(ast.Name("Remedy") | ast.Attribute(attr="Remedy")):
            pytest.fail(f"only remedies.py may make a remedy: {ast.unparse(node)}")
        case ast.Call(ast.Attribute(ast.Name("shell_quoting"), "command"), [ast.Constant(str(start)), *_], keywords):
            flags = [text for keyword in keywords for text in texts(keyword)]
            yield " ".join([start, *flags, "X"])
        case _:
            for child in ast.iter_child_nodes(node):
                yield from texts(child)


@cache
def remedies_of(path: Path, function: str) -> frozenset[str]:
    """Return the remedies that a function names, by itself or through the private functions of its module."""
    known = functions(path)
    found = set()
    for node in ast.walk(known[function]):
        match node:
            case ast.Attribute(ast.Name("remedies"), name):
                found.add(name.replace("_", "-"))
            case ast.Name(name) if name.startswith("_") and name in known and name != function:
                found |= remedies_of(path, name)
    return frozenset(found)


def test_each_remedy_of_each_condition_has_a_breakage() -> None:
    offered = set()
    for each in conditions.TABLE:
        rule = inspect.unwrap(each.find)
        offered |= {f"{each.id} {name}" for name in remedies_of(Path(rule.__code__.co_filename), rule.__name__)}
    assert offered == {breakage.cure for breakage in breakages.with_cures()}, (
        "for each condition that uses a remedy, give a breakage in scripts/judging/breakages.yaml that `cure`. Then "
        "run its case of tests/e2e/tools/test_doctor_remedies.py with --long"
    )
    defined = {name.replace("_", "-") for name in functions(DOCTOR / "remedies.py") if not name.startswith("_")}
    assert defined == {cure.split()[1] for cure in offered}, (
        "let a condition use each function of remedies.py, or delete the function"
    )


def test_no_changing_command_hides_in_a_sentence() -> None:
    assert [(path.name, text) for path in ADVISERS for text in texts(parsed(path)) if changing_commands(text)] == [], (
        "write a command that changes anything as a function in components/kubette/tools/doctor/remedies.py"
    )


@pytest.mark.parametrize(
    "text", ["or: kubectl -n a delete pod X", "kubectl get pods; rm X", "cat X >> /etc/hosts", "systemctl X kubelet"]
)
def test_a_hidden_command_is_found(text: str) -> None:
    assert changing_commands(text)


def test_only_the_evidence_makes_proofs() -> None:
    makers = [path.name for path in DOCTOR.rglob("*.py") if re.search(r"\bProof\(|\bthing=", path.read_text())]
    assert makers == ["evidence.py"]


def test_a_remedy_that_sets_something_aside_or_undoes_it_needs_a_proof() -> None:
    discarding = re.compile(r"\b(mv|rm|cp) |\$aside|_rewriting\(|_with_new_kubelet_conf\(|certs renew|rollout undo")
    found = [node for node in functions(DOCTOR / "remedies.py").values() if discarding.search(ast.unparse(node))]
    assert len(found) > 10
    assert [node.name for node in found if not re.search(r"Proof\b(?! \| None)", ast.unparse(node.args))] == []


def unproved_orders(node: ast.AST) -> Iterator[str]:
    """Yield the sentences that tell the user to discard something, unless they take its name from a proof."""
    if isinstance(node, ast.JoinedStr | ast.Constant):
        sentence = "".join(texts(node))
        if DISCARDS.search(sentence) and "{proof.thing}" not in ast.unparse(node):
            yield sentence
    elif not (isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant)):
        for child in ast.iter_child_nodes(node):
            yield from unproved_orders(child)


def test_advice_in_words_discards_only_what_a_proof_names() -> None:
    assert [(path.name, text) for path in ADVISERS for text in unproved_orders(parsed(path))] == []


@pytest.mark.parametrize("source", ['f"restart it, and move {path} away"', '"restore a snapshot"'])
def test_an_order_without_a_proof_is_found(source: str) -> None:
    assert list(unproved_orders(ast.parse(f"advice = {source}")))
