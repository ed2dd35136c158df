"""The web page of `kubette ui`.

The `*_watch` modules fill one `world`, which remembers its past, and `server` sends it to the page (`page/`).
`status_watch` adds what is stale or absent (`confirmations`), and the `verdict` on the `problems`. `trials` has the
doctor try what no status shows.
Everything that the page does is listed in `actions`. `recorder` collects the records from which `journey`
follows a request.
"""
