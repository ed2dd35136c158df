"""Container images as the Open Container Initiative and Docker define them: fetched, read from archives, unpacked and
kept.

The modules that write run on the host (`pull`, `archive`, `store`), with the user's network; a machine sees the store
read-only (`index`, `layers`) and asks for what it lacks by `store_protocol`.
"""
