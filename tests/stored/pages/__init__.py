"""The SQLite file that `ihm.file` names: invitations, sessions and messages."""
