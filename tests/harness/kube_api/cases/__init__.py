"""Plays the text cases in `unit/kube_apiserver/cases/` on our API server and on upstream's.

A file has a server of its own. It has sections, which build on each other, and these have rows:

    == The title of a section
    kind v1 Secret

    # A comment says what the next few cases are for.
    create {type: ((Opaque|kubernetes.io/tls))}
      for Opaque
        201
      for kubernetes.io/tls
        422
        data[tls.crt]: Required value
        data[tls.key]: Required value

The indented lines are the response of upstream's server, and ours must give exactly the same. To add a case, write its
row and run `scripts/test --long tests/component/apiserver/test_api_cases.py -k FILE --rewrite`. That asks only
upstream's server.

If our server responds otherwise on purpose, write `kubette differs: NAME` below upstream's response, and ours below
that. `differences.py` has the names. Each server is then held to its own response.

A row begins with a word, and takes YAML in which the last of two equal keys counts. These modules list the words:

    servers.py       The flags of the server.
    player.py        Variables, alternatives, repetitions and waits.
    request_rows.py  Any request, with the fields of its response that matter.
    object_rows.py   Changes to the smallest object of a kind.
    cel_rows.py      CEL expressions and admission policies.

A long line goes on in a line that is indented by eight spaces. The two are joined with a space, or without one after
`|` and `↵`. That sign stands for a line break, and `…` for a value that differs from run to run.
"""
