"""The web page of `kubette ui`.

The `*_watch` modules fill one `world` with `things`, and it remembers their past. `status_watch` adds what is stale or
absent (`confirmations`), and the `verdict` on the `problems`. `trials` has the doctor try what no status shows.
`feed` sends the things to the page (`page/`), together with their `counts` and the `drain_cards`.
Everything that the page does is listed in `actions`, and `runs` follows those that change the cluster. `recorder`
collects the records from which `journey` follows a request.
"""
