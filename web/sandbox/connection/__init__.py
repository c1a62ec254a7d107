"""How a test client connects to the broker: through its web page, or with the editor's software.

Terms:

- editor: a vendor of control-room software (French: éditeur).
"""
