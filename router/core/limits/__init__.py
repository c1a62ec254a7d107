"""The limits that keep one sender from harming others. No I/O.

- `parties` says against which sender a message counts.
- `quota` bounds what one sender has waiting in an inbox, a retry queue or the parking queue. It
  learns from `backlog` what is still unread.
- `backpressure` pauses the dispatch queue of a client that is faster than its recipient.
- `floods` detects a sender that an operator must stop.
"""
