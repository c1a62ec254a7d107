"""Says whom a change of the directory breaks (docs/how-to/edit-the-directory.md).

`reading` compares the packs and asks the watch, `matching` finds the clients, and `gaps` says
what the history cannot know. `results` holds the answer, and `text` words it.
"""
