"""Random stories on a real hub, judged by a small model
(docs/how-to/contributors/run-the-tests.md#the-model-test).

`oracle` and `ledger` are the model. They are written from docs/ and import nothing of the hub.
`machine` lets Hypothesis choose steps, and `world` plays them on a `stage`: the hub's `site`, its
`clients` and its `hub_log`. A test gets its world from `fixtures`.
"""
