"""The endpoints that need no login: /health, and the list of recipients (the "annuaire").

Both answer in the national hub's format (docs/reference/national.md#annuaire-and-health).
"""
