"""Implements `hubex demo`, which starts a private broker and hub, and sends messages through them.

The demo plays the ten steps of an exchange between a fire service (SDIS, emergency number 18) and
an emergency medical service (SAMU, emergency number 15). With --serve it plays nothing, and runs a
hub for a vendor's tests (`throwaway`, `vendor`, `readiness`, `description`).
"""
