"""A proxy between the API server and some of its clients, in which faults on their requests happen.

`service.py` runs it inside the chaos daemon. Named programs get a port of it, and `redirect.py` redirects pods to it.
`proxy.py` passes each request through the `interceptors.py` that are in force, and then to `backend.py`.
"""
