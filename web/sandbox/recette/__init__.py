"""Acceptance testing ("recette"), by which a vendor proves that its software works.

Names in the code call the software's vendor the "editor" (French "éditeur").

An acceptance book is a list of test cases. A case is a sequence of steps, in each of which the
vendor's software sends or receives one message. A run is one execution of a case against a robot,
and ends with a verdict (docs/reference/acceptance-book.md).

- `book` reads books. The book that hubex ships is in `examples/messages/book/`.
- `run` is a run's state. `transitions` and `arrivals` change it, and `verdicts` sums it up.
- `ownership` chooses the run to which a vendor's message belongs.
- `step_content` says what a step's message must contain. `judging` checks the vendor's message,
  through `comparison`, `times` and `story`.
- The modules above, except `book`, do no I/O. Neither do `values`, `texts` and `confirmation`.
- `runner` executes runs through the robot, `store` saves them, and `api` serves them.
- `ack_check` fails the steps that the software has read with automatic acknowledgement.
- `actions` is what a tester can do in a run.
- `cutting` plays the steps in which a demo's hub cuts connections. `cuts` has their rules.
- `view` and `report` present the results.
- `remote` is the API's client, for `hubex recette run` and for the simulated vendor in `play`.
"""
