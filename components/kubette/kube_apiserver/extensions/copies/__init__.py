"""How the API server of a copy differs (`api/copies/`). It opens no connection that an object names.

Admission webhooks are not called, and a new pod gets what they have added to its siblings. Custom resources are served
in the version in which they are stored. Aggregated APIs are not served, and no kubelet, pod or Service is reached.
The response to every write has a warning that names the copy.
"""
