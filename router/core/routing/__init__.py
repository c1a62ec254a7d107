"""Decides what becomes of a delivery: forward, convert, refuse, retry or park. Pure.

Begin with `decide`.
"""
