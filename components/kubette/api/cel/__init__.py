"""Pure: the Common Expression Language as Kubernetes speaks it (apiserver's pkg/cel). Import its modules only once an expression exists.

Google's cel-expr-python reads the text (`syntax`), RE2 matches (`regex`). Types (`checker`), the worst cost (`estimate`) and the run
(`evaluation`) are ours: the API's verdicts depend on cel-go's units of cost, on types made of schemas and on comprehensions of two variables,
which no library for Python has. `program` joins the steps. The API server runs expressions; the controller manager checks the types of policies.
"""
