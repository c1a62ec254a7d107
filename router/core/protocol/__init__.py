"""The parts of the protocol that clients see: error codes, ids and overdue notices. No I/O.

- `error_codes` has the codes, and the French and English texts of error reports.
- `overdue` has the deadlines for acknowledgements, and the texts of overdue notices.
- `traffic` tells cases, statuses, positions and answers apart, and gives their priorities.
- `message_ids` extracts and redacts the ids that may be logged.
- `reference` describes the message that an acknowledgement or error report answers.
- `field_names` masks field names that a sender invented, before they are logged.
"""
