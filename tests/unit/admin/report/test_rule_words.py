"""Each rule that the history can hold has words."""

from admin.report.rule_words import RULE_WORDS, Words, words_of
from router.cause import RULES_OF_THE_HUB
from router.core.protocol.error_codes import _SENTENCES
from validators.faults import RULES
from watch.history.api import OTHER


def test_each_rule_has_its_own_words_in_both_languages_and_no_words_lack_a_rule() -> None:
    assert set(RULE_WORDS) == {*RULES, *_SENTENCES, *RULES_OF_THE_HUB, OTHER}
    texts = [text for words in RULE_WORDS.values() for text in words]
    assert all(texts)
    assert len(set(texts)) == len(texts)


def test_the_words_say_whether_the_hub_is_to_blame() -> None:
    blameless = {rule for rule, words in RULE_WORDS.items() if "no error of the sender" in words.en}
    assert blameless == RULES_OF_THE_HUB


def test_a_rule_of_a_later_release_keeps_its_name() -> None:
    assert words_of("new_rule") == Words("new_rule", "new_rule")
