"""What the hub reports about its work: log lines, events for the watch, metrics, the audit log.

For the path of a message, start at `recorder`: it turns each delivery into events (`events`), which
`logs` writes and `stream` batches for the watch, and into metrics (`catalogue`).
"""
