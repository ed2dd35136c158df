"""The handlers of the API's verbs, with one module per verb.

Each is `async handle(call) -> Answer | StreamResponse`; what they share is in the modules named by nouns.
"""
