"""A record of passwords that a release has stored still tells the current one from an old one."""

import json
import re

import pytest

from admin.topology.password_record import read_record, write_record
from tests.stored import fixtures
from tests.stored.passwords.writer import CURRENT, OLD, USER, Resources, stored_parameters


def parameters(fixture):
    return json.loads((fixture / "parameters.json").read_text())


def format_of(stored):
    return re.sub(r'"[\w+/]{20,}=*"', "BASE64", json.dumps(stored, sort_keys=True))


@pytest.mark.parametrize("fixture", fixtures("passwords"), ids=lambda path: path.name)
def test_a_record_knows_its_passwords_also_after_it_is_written_again(fixture):
    api = Resources(parameters(fixture))
    for _ in range(2):
        record, _ = read_record(api, USER)
        assert record.is_current(CURRENT) and not record.is_replaced(CURRENT)
        assert record.is_replaced(OLD) and not record.is_current(OLD)
        assert not record.is_current("another") and not record.is_replaced("another")
        write_record(api, USER, record)


def test_todays_format_has_a_fixture():
    known = [format_of(parameters(fixture)) for fixture in fixtures("passwords")]
    assert format_of(stored_parameters()) in known
