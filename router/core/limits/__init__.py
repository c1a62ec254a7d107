"""The limits that keep one sender from harming others. No I/O.

- `quota` bounds what one sender has waiting in an inbox, a retry queue or the parking queue.
- `backpressure` pauses the dispatch queue of a sender that is faster than its recipient.

The glossary (docs/reference/glossary.md) defines: dispatch queue, parked.
"""
