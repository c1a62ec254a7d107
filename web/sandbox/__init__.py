"""The sandbox, in which software vendors test their clients.

- `api/` has the HTTP handlers of a client's pages, and `state` the services that they share.
- `messages/` stores what each client sent and received.
- `connection/` decides whether the page or the vendor's software reads a client's inboxes.
- `robot/` is an automatic partner that answers messages.
- `recette/` runs acceptance tests, and `case/` finds contradictions between messages.
- `specs/` generates the specifications and a starter kit for each client.
- `stories` builds example messages.
"""
