"""What the national hub tells anybody, in its form: the annuaire and /health (docs/national.md#annuaire-and-health)."""
