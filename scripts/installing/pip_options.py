"""Prints, as JSON, what the user's settings change in `pip install`. The installer runs this file as a program.

pip has no command for that: `pip config list` shows settings that are overridden, and some settings make it hide
others. So this asks the parser that `pip install` itself uses. That is no public API of pip. If it ever changes, this
program fails, and pip does the whole installation.
"""

import copy
import json


def main() -> None:
    from pip._internal.commands import create_command
    from pip._vendor.requests.utils import get_netrc_auth

    command = create_command("install")
    defaults = copy.deepcopy(command.parser.defaults)
    options, _ = command.parse_args([])
    # Several options may share one value, as --user and --no-user do. The first gives it its name.
    names: dict[str, str] = {}
    for option in command.parser.option_list_all:
        names.setdefault(option.dest, option.get_opt_string().removeprefix("--"))
    changed = {}
    for key, value in vars(options).items():
        default = defaults.get(key)
        # A switch that is off may be None, False or 0.
        if value != default and (value or default):
            changed[names[key]] = value
    if get_netrc_auth(options.index_url):
        changed["netrc"] = True
    print(json.dumps(changed, default=str))


if __name__ == "__main__":
    main()
