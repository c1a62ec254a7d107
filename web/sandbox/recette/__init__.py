"""The acceptance book ("recette"): an editor proves that its software works
(docs/reference/acceptance-book.md).

`values`, `texts`, `comparison`, `times`, `story`, `run` and `confirmation` are pure. `runner` plays
runs through the robot, and `api` serves them.
`remote` is that API's client, for `hubex recette run` and for the played editor in `play`. `own/`
is hubex's book.
"""
