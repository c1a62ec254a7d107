from collections.abc import Iterator
from pathlib import Path

import pytest

from deploy.local import LocalCluster
from tests.support.revocation import Answer, distribution_point
from tests.support.tls_site import Site


@pytest.fixture
def site(tls_cluster: LocalCluster, tmp_path: Path) -> Iterator[Site]:
    answers: dict[str, Answer] = {}
    with distribution_point(answers) as url:
        made = Site(tls_cluster, tmp_path, url, answers)
        own = set(made.authority.crl_folder.iterdir())
        yield made
    for file in set(made.authority.crl_folder.iterdir()) - own:
        file.unlink()
    made.authority.renew_lists()
