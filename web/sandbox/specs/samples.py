"""Builds a starter kit's sample messages, by adapting templates to the models of a vhost.

The templates ("stories") are those of `web/sandbox/stories.py`, so a sample reads like a real
exercise. For a message with every field of a model, see `admin/models/examples.py`.
"""

import re
from collections.abc import Mapping
from datetime import datetime
from typing import Any, Final
from uuid import uuid4

import msgspec
import orjson

from admin.models.examples import value_for
from admin.models.fields import ModelField, Models
from clientlib.compose import KIND_OF_ROOT, date_time, new_id
from clientlib.messages import USE_CASES
from validators import Pack
from validators.limits import admit
from validators.manifest import UseCase
from validators.patterns import matcher
from web.sandbox import stories

_NAMES_IN_STORIES: Final = {
    "id": "resourceId",
    "idObs": "medicalNoteId",
    "idPat": "patientId",
    "mobilizedResource": "resource",
    "obsDatime": "datetime",
}
"""The templates' name for each field of pack v1 that newer packs have renamed."""
_TEXTS_OF_V1: Final = {
    "fileId": "EX2601200118",
    "ressourceFinessGeo": "500000001",
    "ressourceFinessLegal": "500000000",
    "ressourceStructure": "SMUR de l'exercice",
}
"""Values for the fields that only pack v1 requires, and that no template therefore has."""
_TYPES: Final = {
    "text": (str,),
    "boolean": (bool,),
    "integer": (int,),
    "number": (int, float),
    "group": (dict,),
}
_CASE_NUMBER: Final = re.compile(rb"\.EX([0-9a-f]{8})\d")
_VARYING: Final = re.compile(
    rb"\d{4}-\d\d-\d\dT[\d:.]+(Z|[+-]\d\d:\d\d)|[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}"
)
"""What differs between two samples of one case: their date-times and unique ids."""


def new_case_number() -> str:
    """Return the number that the case ids in the samples of one kit share."""
    return uuid4().hex[:8]


def is_sample(content: Mapping[str, Any], sender: str, models: Models) -> bool:
    """Return whether a message's content is an unchanged template from one of the sender's kits.

    The kit's programs send such a sample at each start.
    """
    case = next((case for case in models.manifest.use_cases if case.root in content), None)
    if case is None:
        return False
    number = _CASE_NUMBER.search(msgspec.json.encode(content))
    name, body = _story(case, sender, sender, number[1].decode() if number else "")
    sample = _fit_group(body, (), models, case) if name else None
    return sample is not None and _lasting(content[case.root]) == _lasting(sample)


def _lasting(body: Any) -> object:
    return msgspec.json.decode(_VARYING.sub(b"", msgspec.json.encode(body)))


def sample_message(
    models: Models, pack: Pack, case: UseCase, sender: str, recipient: str, case_number: str
) -> bytes:
    """Return a new sample message of the given type, as JSON.

    Samples with the same `case_number` share a case id if their templates are in the same group.
    """
    if case.root == models.manifest.header.root:
        return _header_alone(case, pack, sender, recipient)
    name, body = _story(case, sender, recipient, case_number)
    kind = stories.kind_of(name) if name else KIND_OF_ROOT.get(case.root, "Report")
    return stories.wrap(
        {case.root: _fit_group(body, (), models, case)}, pack, sender, recipient, kind
    )


def _header_alone(case: UseCase, pack: Pack, sender: str, recipient: str) -> bytes:
    """Return a sample for the model that is just a header, consistent with its envelope."""
    message = orjson.loads(stories.wrap({}, pack, sender, recipient, "Report"))
    embedded = message["content"][0]["jsonContent"]["embeddedJsonContent"]
    header = embedded["message"]
    embedded["message"] = (header if case.header else {}) | {case.root: header}
    return orjson.dumps(message)


def _story(
    case: UseCase, sender: str, recipient: str, case_number: str
) -> tuple[str, Mapping[str, Any]]:
    """Return the name and the body of the first template of a message type.

    If no template has this type, the name is "" and the body is a default.
    """
    for index, group in enumerate(stories.groups(), 1):
        for card in group["stories"]:
            if card["model"] == USE_CASES.get(case.root):
                content = stories.content(card["name"], sender, f"{sender}.EX{case_number}{index}")
                return card["name"], content[case.root]
    received_id = new_id(recipient, str(uuid4()))
    bodies: dict[str, Mapping[str, Any]] = {
        "reference": {"distributionID": received_id, "step": "RECU"},
        "error": {
            "errorCode": {"statusCode": 702, "statusString": "WRONG_MESSAGE_SEQUENCE"},
            "errorCause": (
                "EXERCICE. Cette mise à jour concerne un dossier que nous n'avons pas reçu."
            ),
            "referencedDistributionID": received_id,
        },
        "info": {
            "info": "EXERCICE. Notre logiciel sera arrêté cette nuit de 2 h à 3 h : téléphonez."
        },
    }
    return "", bodies.get(case.root, {})


def _fit_group(
    from_story: Mapping[str, Any], path: tuple[str, ...], models: Models, case: UseCase
) -> dict[str, Any]:
    """Adapt one object of a template to a model: drop invalid fields, and add required ones."""
    fields = [
        field
        for field in models.by_name[case.model].values()
        if field.path and field.path[:-1] == path
    ]
    if not fields:  # free content
        return dict(from_story)
    fitted: dict[str, Any] = {}
    for field in fields:
        name = field.path[-1]
        value = from_story.get(name, from_story.get(_NAMES_IN_STORIES.get(name, name)))
        items = [
            item
            for item in (value if isinstance(value, list) else [value])
            if _is_admitted(item, field)
        ]
        if len(items) < max(1, field.fewest):
            if not field.low:
                continue
            items = [_required_value(field, models)] * max(1, field.fewest)
        if field.kind == "group":
            items = [_fit_group(item, field.path, models, case) for item in items]
        fitted[name] = items[: field.high] if field.is_list else items[0]
    return fitted


def _required_value(field: ModelField, models: Models) -> Any:
    if field.kind == "group":
        return {}
    if field.is_date:
        return date_time(datetime.now().astimezone())
    text = _TEXTS_OF_V1.get(field.path[-1])
    return text if _is_admitted(text, field) else value_for(field, models)


def _is_admitted(value: Any, field: ModelField) -> bool:
    if type(value) not in _TYPES[field.kind]:
        return False
    if isinstance(value, str):
        is_listed = field.codes is None or value in field.codes
        has_form = not field.pattern or matcher(field.pattern)(value)
        return bool(is_listed and has_form and admit(field.limits, len(value)))
    return isinstance(value, dict | bool) or admit(field.limits, value)
