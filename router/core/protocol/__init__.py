"""The terms of the protocol that clients see: error codes, ids, references and overdue notices.
Pure."""
