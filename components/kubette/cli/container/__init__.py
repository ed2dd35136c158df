"""The part of the launcher, `scripts/container/kubette`, that runs in the container. Users never call it.

For each command, the launcher starts two processes here. `run` runs the command with the user's input and output, and
`requests` prints what the command needs from the user's computer (`cluster/access/launcher.py`). The launcher answers
through `receive`, and passes signals on through `signal`. `forward` and `share` are the programs of its helper
containers. While a cluster runs, one more session has `watch-ports` in the place of `run`, and publishes new ports.

The last command to end has the launcher remove the containers if no cluster runs, and the volume if no cluster exists.
So a new image takes effect at the next start.
"""
