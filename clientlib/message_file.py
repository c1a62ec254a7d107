"""Makes a message of any file that `hubex validate` accepts, for `hubex send` and `hubex route`."""

from collections.abc import Sequence
from datetime import datetime
from uuid import uuid4

from msgspec import Struct

from clientlib.compose import KIND_OF_ROOT, MessageIdentity, new_id, new_message
from clientlib.connect import ClientError
from clientlib.send import Unsendable, fresh_body, with_recipient
from validators import ContentFaults, Fault, Pack, Unwritable
from validators.documents import Document, UnknownModel, judge, use_case_named


class MessageFile(Struct, frozen=True):
    """A whole message or a bare use case. `model` names the model of JSON without a root key."""

    body: bytes
    model: str | None = None

    def addressed(
        self, pack: Pack, sender: str, recipient: str, now: datetime, *, fresh: bool = True
    ) -> bytes:
        """Return a whole message for the recipient, in the file's format. Raises ClientError.

        A bare use case gets a new envelope. A whole message keeps its id, sender and dates unless
        `fresh` is set, and its recipient if `recipient` is empty. The result may be invalid, so
        that the user can see how the hub refuses it.
        """
        try:
            document = judge(pack, self.body, use_case_named(pack, self.model))
        except UnknownModel as error:
            raise ClientError(str(error)) from None
        for fault in document.faults:
            if fault.rule == "repeated":  # writing the message anew would drop one of the fields
                raise Unsendable(fault)
        if not document.whole:
            identity = MessageIdentity(new_id(sender, str(uuid4())), sender, now)
            return _in_envelope(pack, document, identity, recipient)
        if fresh:
            return fresh_body(self.body, sender, recipient, now)
        return with_recipient(self.body, recipient)


def _in_envelope(
    pack: Pack, document: Document, identity: MessageIdentity, recipient: str
) -> bytes:
    # XML is written anew from what could be read of it, which would hide its errors from the hub.
    is_invalid_xml = document.format == "xml" and document.faults
    if document.json is None or not document.models or is_invalid_xml:
        raise _no_use_case(pack, document.faults)
    if not recipient:
        raise ClientError("a bare use case names no recipient: give --to")
    case = next(each for each in pack.manifest.use_cases if each.model in document.models)
    kind = KIND_OF_ROOT.get(case.root, "Report")
    content = document.value
    try:
        message = new_message(identity, recipient, kind, "Actual", content, has_header=case.header)
    except ContentFaults as refused:
        raise Unsendable(refused.faults[0]) from None
    if document.format == "json":
        return message
    try:
        return pack.xml.write_message(message)
    except Unwritable as error:
        raise _no_use_case(pack, error.faults) from None


def _no_use_case(pack: Pack, faults: Sequence[Fault]) -> ClientError:
    reason = Unsendable(faults[0])
    return ClientError(f"no envelope or use case of {pack.name} can be read in the file: {reason}")
