"""Reads and checks the body of one message, and writes error reports. No I/O.

- `envelope` parses the body and validates it against the schemas. Start there.
- `trial` checks a valid body against a second pack, without any effect on it.
- `formats` detects JSON or XML, and converts between them.
- `id_lengths` finds ids that are too long.
- `perimeter` keeps patient data inside the health force.
- `answers` removes the free text from answers that the sharing policy would otherwise forbid.
- `report` writes the hub's error reports (RS-ERROR).
"""
