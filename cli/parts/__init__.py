"""Code that several commands share. There are no commands here."""
