"""The public annuaire and /health, in the national form
(docs/reference/national.md#annuaire-and-health)."""
