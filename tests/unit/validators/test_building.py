"""A pack builds only what a file needs, and all that the router needs when it is compiled."""

from functools import cached_property

from router.settings.pack_folders import shipped_packs
from tests.unit.validators.support import OWN
from validators import Pack, load_pack
from validators.documents import judge

LAZY = {name for name, member in vars(Pack).items() if isinstance(member, cached_property)}


def test_a_valid_json_file_needs_only_the_decoder_of_its_type() -> None:
    pack = load_pack(shipped_packs() / "v3")
    assert judge(pack, (OWN / "rc-eda.json").read_bytes()).models == ("RC-EDA",)
    assert list(pack._acceptor_by_root) == ["createCase"] and LAZY.isdisjoint(vars(pack))


def test_a_compiled_pack_has_nothing_left_to_build() -> None:
    pack = load_pack(shipped_packs() / "v3")
    pack.compile()
    assert LAZY and vars(pack).keys() >= LAZY
    assert pack._acceptor_by_root.keys() == pack.use_cases.keys()
