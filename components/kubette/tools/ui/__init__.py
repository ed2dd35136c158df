"""The web page of `kubette ui`.

The `*_watch` modules fill one `world`, which remembers its past, and `server` sends it to the page (`page/`).
Everything that the page does is listed in `actions`. `recorder` collects the records from which `journey`
follows a request.
"""
