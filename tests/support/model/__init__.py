"""The model test: random stories on a real hub, judged by a small model (docs/contributing.md#the-model-test).

`oracle` and `ledger` are the model. They are written from docs/ and import nothing of the hub. `machine` lets
Hypothesis choose steps, and `world` plays them on a `stage`: the hub's `site`, its `clients` and its `hub_log`.
"""
