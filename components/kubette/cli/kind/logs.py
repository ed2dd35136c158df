"""`kind export logs`."""

import tempfile
from pathlib import Path

from kubette.cli.kind import names, options
from kubette.stdx.terminal import print_path


def export(given: options.Named) -> None:
    from kubette.tools.log_export import export as log_export

    name = given.cluster_name()
    cluster_dir = names.find(name, f'unknown cluster "{name}"')
    directory = given.args[0] if given.args else tempfile.mkdtemp()
    options.say(f'Exporting logs for cluster "{name}" to:')
    print_path(directory)
    for missing in log_export.export(cluster_dir, Path(directory)):
        options.say(f"WARNING: not exported: {missing}")
