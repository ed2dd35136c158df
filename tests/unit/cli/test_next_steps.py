"""What `kubette up` proposes can be typed."""

from pathlib import Path

from kubette.cli import next_steps


def programs(folder: Path, *names: str) -> Path:
    folder.mkdir(parents=True)
    for name in names:
        (folder / name).touch(mode=0o755)
    return folder


def test_a_program_is_named_as_the_user_s_path_finds_it(tmp_path: Path) -> None:
    ours = programs(tmp_path / "venv/bin", "kubette", "kubectl")
    hosts = programs(tmp_path / "bin", "kubectl")
    older = programs(tmp_path / "older", "kubette")
    links = programs(tmp_path / "local")
    (links / "kubette").symlink_to(ours / "kubette")  # as pipx and uv install it

    def typed(*path: Path, **more: str) -> list[str]:
        name = next_steps.Typed(
            {program: ours / program for program in ("kubette", "kubectl")}, {"PATH": ":".join(map(str, path)), **more}
        )
        return [name("kubette"), name("kubectl")]

    assert typed(hosts) == [f"{ours}/kubette", "kubectl"]
    assert typed(ours, hosts) == ["kubette", "kubectl"]
    assert typed(links) == ["kubette", f"{ours}/kubectl"]
    assert typed(older) == [f"{ours}/kubette", f"{ours}/kubectl"]
    assert typed(ours, UV="/usr/bin/uv") == [f"{ours}/kubette", f"{ours}/kubectl"]
