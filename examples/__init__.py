"""Whole clients of the hub for editors to copy: see README.md. A package only so that the wheel has them."""
