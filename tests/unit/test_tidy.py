"""The source keeps the rules that neither ruff nor import-linter know. What fails here says what to do instead."""

import ast
import graphlib
import pkgutil
import re
import tomllib
from collections.abc import Iterator
from dataclasses import dataclass
from functools import cache
from pathlib import Path

import pytest

from kubette.component_base.installation import programs
from kubette.machines.host import cluster_contents

pytestmark = [pytest.mark.slow, pytest.mark.more]  # scripts/lint runs this file.

ROOT = Path(__file__).parents[2]
SOURCE = ROOT / "components"
MODULES = {
    ".".join(path.relative_to(SOURCE).with_suffix("").parts).removesuffix(".__init__"): path
    for path in sorted((SOURCE / "kubette").rglob("*.py"))
    if not path.stem.endswith(("_pb2", "_pb2_grpc"))
}
TESTS = sorted((ROOT / "tests").rglob("*.py"))

# What a `Pure:` module may not know of. `random` and `signal` are allowed as types and numbers: a generator is handed
# in, nothing is sent.
IMPURE = {
    *(
        "aiohttp",
        "asyncio",
        "grpc",
        "http.client",
        "http.server",
        "logging",
        "multiprocessing",
        "os",
        "pathlib",
        "psutil",
        "secrets",
    ),
    *(
        "select",
        "selectors",
        "shutil",
        "socket",
        "ssl",
        "subprocess",
        "tempfile",
        "threading",
        "time",
        "urllib.request",
        "uuid",
    ),
}
# Bound to be called: pattern → what to use, and where the replacement itself lives.
BANS = {
    r"\btime\.time\(|\bdatetime\.(utc)?now\(": ("stdx.clock: take a Clock, or SYSTEM_CLOCK.wall()", r"stdx/clock\.py"),
    # TaskGroup.create_task is a scope of its own (`group.create_task`): it cannot leak a task.
    # A simulation's tasks outlive each run of its loop, and end with its process.
    r"(?<!group\.)\bcreate_task\(|\bensure_future\(": (
        "stdx.tasks.Scope.start",
        r"stdx/tasks\.py|rehearsal/simulation/cluster\.py",
    ),
    r"\b(ClientSession|HTTPS?Connection|urlopen)\(": (
        "component_base.http.http_client",
        r".*/(http_client|wget|curl)\.py",
    ),
    r"\{(error|failure) or ": ("str(error), because an exception is true even without a text", r"^$"),
    r"\basyncio\.shield\(": ("stdx.tasks.shielded", r"^$"),
    r"\bget_event_loop\(": ("asyncio.get_running_loop", r"^$"),
    r"^Object = dict\[": ("apimachinery.objects.Object", r"apimachinery/objects\.py"),
    r"(?<![*\w])options: Any\b": ("the program's class of options (component_base.cli.option)", r"^$"),
    # The accessors of meta.py are called so often that they do without a second call.
    r"\.get\([^(),]*\) or \{\}\)\.get\(": ("stdx.mappings.get_in", r"apimachinery/meta\.py"),
    r"\bkubette\.__(version|file)__": ("stdx.package", r"^$"),
    r"strerror.*\.lower\(\)": ("stdx.system_errors", r"kernel/.*"),
    r"^\s*(from|import) pyroute2": ("stdx.netlink", r"^$"),
    r"\bAF_NETLINK\b": ("stdx.netlink_messages", r"stdx/netlink_messages\.py"),
    r"/mountinfo\"|\(\"/proc/(self/)?mounts": ("kernel.mount_table", r"kernel/mount_table\.py"),
    # No tool reads a manifest, a unit or a command line itself. The doctor's conditions look for mistakes in pods.
    r"\bmanifests/(\{|etcd|kube-)|MANIFESTS\}/\{\w+\}\.yaml|\"(volumeMounts|ExecStart)\"|lstrip\(\"-\"\)": (
        "Disk.definition (program_options.definitions)",
        r"^(?!tools/)|tools/doctor/conditions/",
    ),
    r"\benter\.spawn\(": ("cluster.access.on_machines", r"cluster/access/on_machines\.py"),
    r"\bSEEK_(DATA|HOLE)\b": ("stdx.holes", r"stdx/holes\.py"),
    r"\bTarInfo\(": ("stdx.tar", r"stdx/tar\.py"),
    r"strconv\.(Atoi|ParseInt|ParseUint):": ("stdx.go_integers", r"^$"),
    # The exceptions read what our own programs have written, or stand for programs that are not written in Go.
    r"\burl(split|parse)\(": (
        "stdx.go_urls",
        r"runtime/(stand_ins/.*|streams/streaming\.py)|kubelet/serving/tunnel\.py|.*/proxied_links\.py|"
        r"explorer/running/envtest_stand_ins\.py",
    ),
    r"\.fromisoformat\(": ("stdx.go_time", r"runtime/crictl/container_logs\.py|tools/log_check/reader\.py"),
    r"illegal base64 data": ("stdx.go_base64", r"stdx/go_base64\.py"),
    r"minor(\(\))?(\[1\])? ([<>]=?|==|(not )?in) \(?(1, )?3\d\b": ("a named change from api.changes", r"^$"),
    # The exceptions make a copy, or tell the user about one.
    r"\.is_copy\b": (
        "an ability from machines.abilities",
        r"machines/(spec|client|disk/replacements)\.py|cli/(status|list|announcement)\.py|"
        r"cluster/(config|lifecycle|access/kubeconfig_file|provision/(styles|hollow_nodes))\.py|"
        r"tools/(doctor/copy_facts|ui/server)\.py",
    ),
    r"\"peercert\"|getpeercert\(\)": ("tls.subject_of, because our connections decode no certificate", r"^$"),
    r"\bFIXME\b|\bXXX\b": ("an issue, and its number", r"^$"),
    r"^\s*except Exception:\s*(pass|\.\.\.)": ("handle it, or say why not", r"^$"),
}
# Programs talk to people; the rest logs. A container's launcher and stand-ins write what the programs they stand for
# write. kubette's own commands print through stdx/terminal.py, and only their helpers on machines print directly.
PRINTERS = re.compile(
    r"^(stdx/terminal|cluster/progress|cli/container/sessions|tools/(snapshots/script|audit/survey|check/node_rules|"
    r"doctor/(machine_report|probes/from_machines))|etcdctl|kubeadm/"
    r"cli|runtime/(__main__|crictl|ctr|launcher|stand_ins/.*)|"
    r"init/(commands|__main__|execution/spawn)|component_base/run|"
    r"machines/(packages/apt|commands))(/|\.py$|$)"
)
DOCSTRING = re.compile(r'(#.*\n|\n)*r?"""\s*(?!""")\S')
COMPREHENSIONS = (ast.ListComp, ast.SetComp, ast.DictComp, ast.GeneratorExp)
DEFINITIONS = (ast.FunctionDef, ast.AsyncFunctionDef, ast.ClassDef)
HEADLESS = re.compile(r"Raises\b|((With|Without|Unless|If) )?`")
# A banner is a rule of dashes, or a heading that stands alone and is no sentence.
BANNER = re.compile(r"^ *# ?(--|==)|(?<=\n\n) *# (?!ruff:).*[^.\n]\n\n", re.MULTILINE)
# Somebody's home, or the directory this checkout happens to be in.
MACHINE_SPECIFIC = re.compile(
    rf"(?<!\w)(/home/[a-z]\w*/|/root/\.(cache|local|pyenv)|/Users/|{re.escape(str(ROOT.resolve()))}/)"
)


@dataclass(frozen=True)
class Outline:
    """What the tests need of a module's syntax. Whole trees would slow every later garbage collection of the run."""

    docstring: str
    imports: tuple[str, ...]


def tree(module: str) -> ast.Module:
    return ast.parse(MODULES[module].read_text())


@cache
def outline(module: str) -> Outline:
    parsed = tree(module)
    return Outline(ast.get_docstring(parsed) or "", tuple(imports(module, parsed)))


def is_pure(module: str) -> bool:
    return outline(module).docstring.startswith("Pure:")


def statements(node: ast.AST) -> Iterator[ast.AST]:
    """Every statement below a node, except those that only a type checker sees."""
    for child in ast.iter_child_nodes(node):
        if isinstance(child, ast.expr):
            continue
        if isinstance(child, ast.If) and is_type_checking(child.test):
            continue
        yield child
        yield from statements(child)


def is_type_checking(condition: ast.expr) -> bool:
    return isinstance(condition, ast.Name | ast.Attribute) and ast.unparse(condition).endswith("TYPE_CHECKING")


def imports(module: str, parsed: ast.Module) -> Iterator[str]:
    """Absolute names of what is imported at run time: of our own modules exactly, of others as written."""
    path = MODULES[module]
    package = module.split(".") if path.name == "__init__.py" else module.split(".")[:-1]
    for node in statements(parsed):
        if isinstance(node, ast.Import):
            yield from (alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            base = (
                ".".join([*package[: len(package) + 1 - node.level], *([node.module] if node.module else [])])
                if node.level
                else node.module or ""
            )
            inner = [name for alias in node.names if (name := f"{base}.{alias.name}") in MODULES]
            yield from inner or [base]


def relative(path: Path) -> str:
    return (
        path.relative_to(SOURCE / "kubette").as_posix()
        if path.is_relative_to(SOURCE)
        else path.relative_to(ROOT).as_posix()
    )


def test_every_module_says_what_it_is() -> None:
    silent = [relative(path) for module, path in MODULES.items() if not outline(module).docstring]
    silent += [relative(path) for path in TESTS if path.name != "__init__.py" and not DOCSTRING.match(path.read_text())]
    assert silent == []


def test_imports_make_no_circle() -> None:
    ours = {module: (set(outline(module).imports) & MODULES.keys()) - {module} for module in MODULES}
    assert len(list(graphlib.TopologicalSorter(ours).static_order())) == len(MODULES)  # a CycleError names the circle


def test_init_hides_no_import_from_the_checks_of_circles_and_layers() -> None:
    parts = [path for module, path in MODULES.items() if module.startswith("kubette.init.")]
    assert parts
    assert [relative(path) for path in parts if "TYPE_CHECKING" in path.read_text()] == []


def test_pure_modules_keep_their_word() -> None:
    broken = []
    for module in filter(is_pure, MODULES):
        for name in outline(module).imports:
            if name in IMPURE or name.split(".")[0] in IMPURE:
                broken.append(f"{module} is Pure and imports {name}")
            elif name in MODULES and not is_pure(name):
                broken.append(f"{module} is Pure and imports {name}, which is not")
        text = MODULES[module].read_text()
        broken += [
            f"{module} is Pure and calls {call}"
            for call in re.findall(r"\brandom\.[a-z]\w*\(|(?<![\w.])open\(|\bsignal\.[a-z]\w+\(", text)
        ]
    assert broken == []


@pytest.mark.parametrize("pattern", BANS)
def test_what_is_banned_has_a_replacement(pattern: str) -> None:
    instead, home = BANS[pattern]
    banned = re.compile(pattern)
    found = [
        f"{relative(path)}:{number}: use {instead}"
        for path in MODULES.values()
        if not re.search(home, relative(path))
        for number, line in enumerate(path.read_text().splitlines(), 1)
        if banned.search(line)
    ]
    assert found == []


def lapses_of_style(module: str) -> Iterator[tuple[int, str]]:
    """What STYLE.md forbids and the linter cannot check."""
    for node in ast.walk(tree(module)):
        if isinstance(node, COMPREHENSIONS) and sum(isinstance(inner, COMPREHENSIONS) for inner in ast.walk(node)) > 1:
            yield node.lineno, "a comprehension inside another"
        elif isinstance(node, ast.Assign) and is_several_assignments(node):
            yield node.lineno, "several assignments in one line"
        elif isinstance(node, DEFINITIONS) and HEADLESS.match(ast.get_docstring(node) or ""):
            yield node.lineno, "a docstring that does not begin with what the thing is or does"
    text = MODULES[module].read_text()
    for banner in BANNER.finditer(text):
        yield text.count("\n", 0, banner.start()) + 1, "a banner"


def is_several_assignments(node: ast.Assign) -> bool:
    names = node.targets[0]
    if not isinstance(names, ast.Tuple) or not isinstance(node.value, ast.Tuple):
        return False
    is_swap = sorted(map(ast.unparse, names.elts)) == sorted(map(ast.unparse, node.value.elts))
    return not is_swap


@pytest.mark.slow
def test_the_source_keeps_the_rules_of_style() -> None:
    found = []
    for module, path in MODULES.items():
        found += [f"{relative(path)}:{line}: {lapse}" for line, lapse in lapses_of_style(module)]
    assert found == []


def test_only_programs_print() -> None:
    found = [
        f"{relative(path)}:{node.lineno}: log it (component_base.logs), or use stdx/terminal.py"
        for module, path in MODULES.items()
        if not PRINTERS.match(relative(path)) and "print(" in path.read_text()
        for node in ast.walk(tree(module))
        if isinstance(node, ast.Call) and isinstance(node.func, ast.Name) and node.func.id == "print"
    ]
    assert found == []


def test_nothing_names_a_folder_of_one_machine() -> None:
    texts = [*MODULES.values(), *(p for p in TESTS if p != Path(__file__))]
    texts += [
        p
        for folder in ("scripts", "systemd", "manifests", ".ci", ".github")
        for p in (ROOT / folder).rglob("*")
        if p.is_file() and p.suffix != ".pyc"
    ]
    texts += [*ROOT.glob("*.md"), ROOT / "pyproject.toml"]
    found = [
        f"{path.relative_to(ROOT)}: {hit.group()}"
        for path in texts
        for hit in MACHINE_SPECIFIC.finditer(path.read_text())
    ]
    assert found == []


def test_every_program_exists() -> None:
    for name, target in programs.PROGRAMS.items():
        module, _, function = target.partition(":")
        functions = {node.name for node in tree(module).body if isinstance(node, ast.FunctionDef)}
        imported = {
            alias.asname or alias.name
            for node in tree(module).body
            if isinstance(node, ast.ImportFrom)
            for alias in node.names
        }
        assert function in functions | imported, f"{name} = {target}"


def test_the_package_installs_no_program_that_a_host_may_have_itself() -> None:
    """In an activated environment, or beside a user's own programs, it would hide the host's systemctl."""
    scripts = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["scripts"]
    assert scripts == {"kubette": "kubette.cli.__main__:main"}


def test_nobody_is_told_to_install_the_bare_name() -> None:
    """kubette is not on PyPI, so that would install whatever a stranger has put there."""
    bare = re.compile(r"""\b((pip[3x]?|uv tool) (install|run)|uv add|uvx)( -\S+)* ["']?kubette(?![\w/-]| ?@)""")
    texts = list(ROOT.glob("*.md"))
    for folder in ("docs", "manifests", "systemd", ".github"):
        texts += [path for path in (ROOT / folder).rglob("*") if path.suffix in (".md", ".py", ".yaml", ".yml", ".sh")]
    assert [relative(path) for path in texts if bare.search(path.read_text())] == []


HOST_LAYERS = ("cli/", "cluster/", "library/", "machines/", "testing/", "tools/")
MAY_DELETE_TREES = {
    "machines/host/ownership.py",
    "machines/host/tree_deletion.py",
    # These delete only on a machine's disk, or in a copy of one.
    "machines/gateway/local_path/folders.py",
    "machines/host/packed_tree.py",
    "machines/host/tree_copy.py",
    "tools/addons/registry.py",
}


def host_sources() -> dict[str, str]:
    return {relative(path): path.read_text() for path in MODULES.values() if relative(path).startswith(HOST_LAYERS)}


def test_trees_on_the_host_are_deleted_only_with_proof_of_ownership() -> None:
    banned = re.compile(r'\brmtree\b(?!`)|\bremovedirs\b|shutil\.move\b|\btree_(deletion|removal)\b|"rm", "-f?r')
    found = {name for name, text in host_sources().items() if banned.search(text)}
    assert found - MAY_DELETE_TREES == set(), "use ownership.remove or ownership.publish"


def test_a_purge_knows_every_entry_of_a_clusters_directory() -> None:
    names = set(re.findall(r'(?:cluster_dir|place|self)\.root / "([\w.-]+)"', "".join(host_sources().values())))
    known = {*cluster_contents.DIRECTORIES, *cluster_contents.FILES}
    assert names - known == set(), (
        "list the name in machines/host/cluster_contents.py, or a purge leaves it behind as one of the user's files"
    )


def imports_in_strings(path: Path) -> Iterator[str]:
    """Yield the names of kubette that a file gives to `python -m` or `python -c`. No linter reads those."""
    text = path.read_text()
    yield from re.findall(r"""-m(?:", "| )(kubette[\w.]*\w)(?![\w.{])""", text)
    for node in ast.walk(ast.parse(text)):
        if isinstance(node, ast.Constant) and isinstance(node.value, str):
            for package, names in re.findall(r"\bfrom (kubette[\w.]*) import (\w+(?:, \w+)*)", node.value):
                yield from (f"{package}.{name}" for name in names.split(", "))


def test_programs_in_strings_import_what_exists() -> None:
    missing = []
    for path in (*TESTS, *(ROOT / "scripts").rglob("*.py")):
        for name in imports_in_strings(path):
            try:
                pkgutil.resolve_name(name)
            except AttributeError:
                missing.append(f"{relative(path)}: {name}")
    assert missing == []


def test_the_top_of_scripts_has_only_what_a_person_runs() -> None:
    files = [path for path in (ROOT / "scripts").iterdir() if path.is_file() and path.name != "README.md"]
    listed = re.findall(r"^\| `scripts/([\w-]+)` \|", (ROOT / "scripts/README.md").read_text(), re.MULTILINE)
    advice = "give a script a row in scripts/README.md, and put a helper into a directory, such as scripts/support"
    assert {path.name for path in files} == set(listed), advice


def test_one_module_reads_the_stat_file_of_a_process() -> None:
    path_of_stat = re.compile(r'(\}|/self)/stat"|/ "stat"')
    readers = [name for name, path in MODULES.items() if path_of_stat.search(path.read_text())]
    assert readers == ["kubette.kernel.proc_stat"], "use kernel/proc_stat.py, which copes with any name of a process"
