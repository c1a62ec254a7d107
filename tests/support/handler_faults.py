"""Errors that a vendor's handler can meet, as statements in the language of each kit client.

Each statement raises what the library in its name raises, so that no database is needed.
docs/protocol.md#when-your-handler-fails says which errors refuse a message.
"""

from collections.abc import Iterator
from typing import Final, NamedTuple


class HandlerFaults(NamedTuple):
    """The faults of one language, by name."""

    always: str
    """A line that runs `STATEMENT` for the message whose id contains `_NAME_`."""
    once: str
    """The same line, but only for the first attempt at that message."""
    refused: dict[str, str]
    kept: dict[str, str]

    def lines(self) -> Iterator[str]:
        """Yield the lines to add to the handler. A kept message is stored at its second attempt."""
        for line, statements in (self.always, self.refused), (self.once, self.kept):
            for name, statement in statements.items():
                yield line.replace("NAME", name).replace("STATEMENT", statement)


def _named(name: str, *arguments: str) -> str:
    """Return Python for an exception of a driver's own class."""
    return f"type('{name}', (Exception,), {{}})({', '.join(arguments)})"


def _while_handling(first: str, second: str) -> str:
    """Return Python that raises `second` as if in an `except` block for `first`."""
    return f"error = {second}; error.__context__ = {first}; raise error"


# Django derives a class for each model from `ObjectDoesNotExist`.
_DJANGO_MISSING_ROW: Final = (
    f"type('DoesNotExist', (type({_named('ObjectDoesNotExist')}),), {{}})()"
)

PYTHON: Final = HandlerFaults(
    always='if "_NAME_" in identifier: STATEMENT',
    once='if "_NAME_" in identifier and globals().setdefault("NAME", body) is body: STATEMENT',
    refused={
        "null": "None.strip()",
        "missing-key": "{}['key']",
        "wrapped-bug": "raise RuntimeError() from TypeError()",
        "deep-recursion": "raise RecursionError()",
        "psycopg-long-text": f"raise {_named('DataError')}",
        "wrapped-constraint": f"raise RuntimeError() from {_named('IntegrityError')}",
        "pg8000-long-text": f"raise {_named('DatabaseError', 'dict(C=22001)')}",
        "asyncpg-constraint": "error = Exception(); error.sqlstate = '23502'; raise error",
        "django-missing-row": f"raise {_DJANGO_MISSING_ROW}",
        "sqlalchemy-missing-row": f"raise {_named('NoResultFound')}",
        "bug-in-get-or-create": _while_handling(_DJANGO_MISSING_ROW, "ValueError()"),
    },
    kept={
        "psycopg-read-only": f"raise {_named('InternalError')}",
        "memory": "raise MemoryError()",
        "wrapped-outage": "raise ValueError() from ConnectionError()",
        "outage-with-odd-cause": f"raise {_named('OperationalError')} from IndexError()",
        "bug-in-cleanup": _while_handling("TimeoutError()", "AttributeError()"),
        "outage-after-cache-miss": _while_handling("KeyError()", "RuntimeError()"),
        "error-page-of-a-proxy": "json.loads('<html>')",
        "expired-certificate": "raise ssl.SSLCertVerificationError()",
        "outage-in-get-or-create": _while_handling(_DJANGO_MISSING_ROW, _named("OperationalError")),
        "read-only-in-get-or-create": _while_handling(_DJANGO_MISSING_ROW, _named("InternalError")),
        "missing-row-after-outage": _while_handling("TimeoutError()", _DJANGO_MISSING_ROW),
        "outage-as-missing-row": f"raise {_named('NoResultFound')} from ConnectionError()",
    },
)

NODE: Final = HandlerFaults(
    always='if (id.includes("_NAME_")) STATEMENT;',
    once='if (id.includes("_NAME_") && (globalThis["NAME"] ??= body) === body) STATEMENT;',
    refused={
        "null": "null.trim()",
        "wrapped-bug": "throw new Error('', {cause: new TypeError()})",
        "pg-long-text": "throw Object.assign(new Error(), {code: '22001'})",
        "mysql2-constraint": "throw Object.assign(new Error(), {code: 'ER_', sqlState: '23000'})",
        "wrapped-constraint": "throw new Error('', {cause: {code: '23P01'}})",
        "sequelize-long-text": "throw Object.assign(new Error(), {original: {code: '22001'}})",
        "sequelize-null": "throw Object.assign(new Error(), {name: 'SequelizeValidationError'})",
        "postgres-js-undefined": "throw Object.assign(new Error(), {code: 'UNDEFINED_VALUE'})",
    },
    kept={
        "pg-read-only": "throw Object.assign(new Error(), {code: '25006'})",
        "pg-timeout": "throw new Error('Query read timeout')",
        "fetch-server-down": "await fetch('http://127.0.0.1:2/')",
        "fetch-timeout": "throw new DOMException('', 'TimeoutError')",
        "error-page-of-a-proxy": "JSON.parse('<html>')",
        "no-error-object": "await Promise.reject()",
    },
)

JAVA: Final = HandlerFaults(
    always='if (id.contains("_NAME_")) STATEMENT;',
    once='if (id.contains("_NAME_") && System.setProperty("NAME", "") == null) STATEMENT;',
    refused={
        "null": "((String) null).trim()",
        "missing-key": "java.util.Optional.empty().get()",
        "gson-null": "com.google.gson.JsonNull.INSTANCE.getAsString()",
        "hibernate-null": (
            "{ class PropertyValueException extends Exception {} "
            "throw new PropertyValueException(); }"
        ),
        "wrapped-bug": "throw new RuntimeException(new ClassCastException())",
        "deep-recursion": "throw new StackOverflowError()",
        "jdbc-long-text": 'throw new java.sql.SQLException("", "22001")',
        "wrapped-constraint": 'throw new RuntimeException(new java.sql.SQLException("", "23502"))',
    },
    kept={
        "wrapped-read-only": 'throw new RuntimeException(new java.sql.SQLException("", "25006"))',
        "wrapped-outage": "throw new IllegalArgumentException(new IOException())",
        "closed-pool": "throw new IllegalStateException()",
        "exhausted-pool": "throw new java.sql.SQLException(new java.util.NoSuchElementException())",
        "unknown-host": "throw new IOException(new java.nio.channels.UnresolvedAddressException())",
        "memory": "throw new OutOfMemoryError()",
    },
)

BY_SOURCE: Final = {"client.py": PYTHON, "client.js": NODE, "Client.java": JAVA}
