"""The model test: random stories on a real hub, judged by a small model (docs/contributing.md#the-model-test).

`oracle` and `ledger` are the model. They are written from docs/ and import nothing of the hub. `world` plays steps on
the hub, and `machine` lets Hypothesis choose them.
"""
