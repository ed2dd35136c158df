"""Pure: how a component is started, as a static pod or as a unit. Nothing else reads its flags or maps its paths.

`machines/disk/outside_view.py` finds the files on a machine's disk or in a saved `/etc/kubernetes`. A mirror pod goes
to `static_pods.of_pod`, and the command line of a process to `command_lines`.
"""
