"""A misspelt name of a model or a perimeter is found, with its right spelling."""

import pytest

from admin.directory.faults import declined_faults
from router.core.directory.clients import Client
from router.core.directory.sharing import SharingPolicy, SharingRule, use_case_faults
from router.core.directory.slips import model_slips, new_unknown_models, stored_slips
from router.core.directory.version import Content
from router.core.directory.vhosts import SHIPPED_PERIMETERS, Perimeter, Vhost
from router.core.protocol.overdue import Deadline
from router.names import DEFAULT_HUB_ID


def naming(use_case):
    return Content(
        vhosts=(Vhost("a", "v3", "own", (use_case,)),),
        perimeters=(Perimeter("own", (use_case,)),),
        deadlines=(Deadline(use_case, 5),),
    )


@pytest.mark.parametrize(
    ("typed", "right"),
    [
        ("rs-eda", "RS-EDA"),
        (" RS-EDA\u00a0", "RS-EDA"),
        ("RS_EDA", "RS-EDA"),
        ("RS\u2013EDA", "RS-EDA"),
        ("geo-*", "GEO-*"),
        ("CUSTOMCONTENT", "customContent"),
    ],
)
def test_a_use_case_in_another_spelling_is_a_slip_in_each_place(typed, right):
    slips = list(stored_slips(naming(typed), DEFAULT_HUB_ID))
    assert [slip.place.split()[0] for slip in slips] == ["vhost", "perimeter", "deadline"]
    assert all(slip.detail.endswith(f"is spelt {right!r}") for slip in slips)
    assert not list(new_unknown_models(naming(typed), Content(), ()))


@pytest.mark.parametrize("typed", ["RS-EDA", "*", "RC-*", "customContent", "OURS", "OU*"])
def test_a_use_case_that_matches_a_model_is_no_slip(typed):
    assert not list(model_slips(naming(typed)))
    assert not list(new_unknown_models(naming(typed), Content(), {"OURS"}))


def test_an_unknown_use_case_is_a_slip_only_while_it_is_new():
    content = naming("RS-EDAA")
    slip, _, _ = new_unknown_models(content, Content(), ())
    assert "the nearest is 'RS-EDA'" in slip.detail
    assert not list(new_unknown_models(content, content, ())) and not list(model_slips(content))


def test_a_perimeter_that_fails_to_replace_a_built_in_one_is_a_slip_unless_a_vhost_names_it():
    own = (Perimeter("15-smur", ("GEO-*",)),)
    (slip,) = model_slips(Content(perimeters=own))
    assert "'15-SMUR'" in slip.detail
    assert not list(model_slips(Content(perimeters=own, vhosts=(Vhost("a", "v3", "15-smur"),))))
    assert not list(model_slips(Content(perimeters=SHIPPED_PERIMETERS)))


def test_the_refusal_of_a_rule_or_of_declines_gives_the_right_spelling():
    policy = SharingPolicy(rule=(SharingRule("no", False, use_cases=("rs-eda",)),))
    (of_rule,) = use_case_faults(policy, {"RS-EDA"})
    (of_client,) = declined_faults([Client("fr.health.a", declines=("rs-eda",))], ())
    assert "spelt 'RS-EDA'" in str(of_rule) and "spelt 'RS-EDA'" in str(of_client)
