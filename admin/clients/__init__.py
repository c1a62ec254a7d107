"""The work behind `hubex clients`: add, move and remove clients, and show how they connect."""
