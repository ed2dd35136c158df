"""`kubette config check FILE` and `kubette config schema`."""

import json

from kubette.cli import common_flags
from kubette.cluster import config as cluster_config
from kubette.cluster import config_file
from kubette.cluster.progress import Progress
from kubette.component_base.cli.flags import FlagError, FlagSet, Options
from kubette.stdx.terminal import print_exact

USAGE = "kubette config check FILE | schema"


def flags() -> FlagSet:
    description = f"Check a configuration file and print it in kubette's form, or print the JSON Schema: {USAGE}"
    return common_flags.flag_set("config", description, positional=True, options=Options)


def run(options: Options) -> int:
    match options.args:
        case ["schema"]:
            print_exact(json.dumps(config_file.json_schema(), indent=2))
        case ["check", path]:
            _check(path)
        case _:
            raise FlagError(f"expected '{USAGE}'")
    return 0


def _check(path: str) -> None:
    import yaml

    from kubette.cluster import lifecycle

    progress = Progress()
    config = cluster_config.ClusterConfig.from_dict(config_file.read(path, warn=progress.warn))
    with config_file.naming_look_alikes(path):
        lifecycle.check(config, progress)
    print_exact(yaml.safe_dump(config_file.document(config), sort_keys=False, allow_unicode=True), end="")
