"""Any text that hubex writes into a URI, a TOML file or a page's address comes back whole."""

import asyncio
from urllib.parse import quote, unquote, urlsplit

from hypothesis import given
from hypothesis import strategies as st
from starlette.applications import Starlette
from starlette.middleware import Middleware
from starlette.responses import JSONResponse
from starlette.routing import Route

from admin.topology.links import link_shovels
from router.core.directory.clients import Client
from router.core.directory.listing import Listing
from router.core.directory.sharing import SharingPolicy, SharingRule
from router.core.directory.version import Content
from router.core.directory.vhosts import PartnerLink, Vhost
from router.directory.file import DirectoryFile, read_directory_file, write_directory_file
from web.shared.client_paths import ClientPaths, client_name

SIGNS = " +&=%#?/:@\"'\\[]{}$;,.\n\r\t\x7f\x85\u2028"
TEXTS = st.text(st.sampled_from(SIGNS) | st.characters(codec="utf-8"), min_size=1, max_size=20)
PATHS = st.text(st.sampled_from(SIGNS) | st.characters(codec="ascii"), max_size=20).map("/".__add__)


@given(vhost=TEXTS, far_vhost=TEXTS, login=TEXTS, ca_file=PATHS, certificate_file=PATHS)
def test_a_links_values_come_back_from_its_uris(vhost, far_vhost, login, ca_file, certificate_file):
    partner = Client("fr.fire.hub", logins=(login,))
    link = PartnerLink(partner.id, "host", vhost, ca_file, certificate_file, far_vhost=far_vhost)
    shovel, *_ = link_shovels("fr.health.hub", Content((partner,), links=(link,)), vhost)
    here, there = (urlsplit(shovel.value[end]) for end in ("src-uri", "dest-uri"))
    # As the broker reads a URI: it splits first, and does not take `+` for a blank.
    options = dict(option.split("=") for option in there.query.split("&"))
    found = (*here.path.split("/"), *there.path.split("/"), here.username)
    assert tuple(map(unquote, found)) == ("", vhost, "", far_vhost, login)
    assert unquote(options["cacertfile"]) == ca_file
    assert unquote(options["certfile"]) == unquote(options["keyfile"]) == certificate_file


@given(first=TEXTS, second=TEXTS)
def test_a_text_comes_back_from_the_directorys_file_when_it_is_written_and_edited(
    tmp_path_factory, first, second
):
    path = tmp_path_factory.mktemp("directory") / "clients.toml"
    for text in (first, second):
        content = Content(
            (Client("fr.health.a", editor=first, groups=(text,)),),
            SharingPolicy(rule=(SharingRule("no", False, (f"group:{text}",)),)),
            (Vhost(text, "v3", "15-15"),),
            listings=(Listing("fr.health.a", name=text),),
        )
        write_directory_file(path, DirectoryFile(1, content))
        assert read_directory_file(path).content == content


@given(vhost=TEXTS, message_id=TEXTS.filter(lambda text: "\n" not in text))
def test_a_clients_name_and_a_messages_id_come_back_from_a_pages_address(vhost, message_id):
    found = []

    async def handle(request):
        found.append((client_name(request), request.path_params["id"]))
        return JSONResponse({})

    async def ignore(*_):
        pass

    name = f"fr.health.a@{vhost}"
    address = f"/api/c/{quote(name, safe='')}/messages/{quote(message_id, safe='')}"
    scope = {
        "type": "http",
        "method": "GET",
        "path": unquote(address),
        "raw_path": address.encode(),
        "headers": [],
    }
    route = Route("/api/c/{client}/messages/{id:path}", handle)
    app = Starlette(routes=[route], middleware=[Middleware(ClientPaths)])
    asyncio.run(app(scope, ignore, ignore))
    assert found == [(name, message_id)]
