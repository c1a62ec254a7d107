"""TLS for the hub's own connections, and the reading of certificates.

`contexts` builds TLS contexts from the configured files. The other modules do no I/O.
"""
