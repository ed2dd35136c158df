"""The server and the protocols of exec, attach and port-forward."""
