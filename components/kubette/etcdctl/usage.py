"""Pure: the help of a command, in the layout that etcdctl has in place of cobra's."""

from kubette.component_base.cli.command_tree import Place
from kubette.component_base.cli.flags import Flag, FlagSet, format_duration
from kubette.etcdctl import golang


def of(place: Place, version: tuple[str, str], with_help: bool = True) -> str:
    """Return the help. `version` is the program's and that of its API."""
    command = place.command
    lines = ["NAME:", f"\t{_title(place)} - {command.short}", "", "USAGE:", f"\t{place.use}", ""]
    listed = command.listed()
    if not place.parent:
        lines += ["VERSION:", f"\t{version[0]}", ""]
        listed = sorted((_title(each), each.command.short) for each in place.walk() if not each.command.commands)
    if listed:
        lines += ["API VERSION:", f"\t{version[1]}", "", "", "COMMANDS:"]
        lines += [*("\t" + each for each in golang.tabbed(listed)), ""]
    if description := command.description():
        lines += ["DESCRIPTION:", *("\t" + each for each in description.strip("\n").split("\n")), ""]
    lines += ["OPTIONS:", *_flag_lines(place.own_flags(), command.name if with_help else ""), ""]
    if place.parent:
        lines += ["GLOBAL OPTIONS:", *_flag_lines(place.inherited_flags(), ""), ""]
    return "\n".join(lines)


def _title(place: Place) -> str:
    return place.name.partition(" ")[2] or place.name


def _flag_lines(flags: FlagSet, help_of: str) -> list[str]:
    rows = {flag.name: (_flag_text(flag), flag.help) for flag in flags.flags.values()}
    if help_of:
        rows["help"] = ("  -h, --help[=false]", f"help for {help_of}")
    return golang.tabbed([rows[name] for name in sorted(rows)])


def _flag_text(flag: Flag) -> str:
    short = f"  -{flag.shorthand}, " if flag.shorthand else "      "
    default = flag.default
    if flag.kind == "bool":
        return f"{short}--{flag.name}[={str(default).lower()}]"
    if flag.kind == "string":
        return f'{short}--{flag.name}="{default}"'
    if flag.kind == "strings":
        return f"{short}--{flag.name}=[{','.join(default)}]"
    return f"{short}--{flag.name}={format_duration(default) if flag.kind == 'duration' else default}"
