"""The HTTP handlers for logging in and out (docs/login.md).

A person enters by an invitation or, as an operator, through the team's identity provider.

The server stores nothing for a login that has only begun, so strangers cannot fill its memory. The
browser keeps a random seed in a cookie. The state, the nonce and the PKCE verifier are derived from
that seed and from a key of this process. The seed ends with the page to return to, so the state
covers that page too. Each attempt has its own cookie, because several tabs may log in at once.
"""

import asyncio
import hmac
import re
import secrets
import sqlite3
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from html import escape
from typing import Final
from urllib.parse import quote, unquote

from starlette.requests import Request
from starlette.responses import HTMLResponse, RedirectResponse, Response
from starlette.routing import Route

from router.observe.audit import Audit, AuditError, AuditOutcome
from router.observe.logs import complain_on_stderr
from router.observe.person import UNKNOWN, NameOrigin, Person
from router.settings.config import Config
from web.shared.access import in_force
from web.shared.provider import BY_ERROR, Identity, LoginAttempt, LoginError, LoginRefusal, Provider
from web.shared.requests import (
    COOKIE,
    ApiError,
    answer,
    find_guest,
    has_provider,
    hub_of,
    plain_page,
    set_cookie,
)

CALLBACK: Final = "/login/callback"
SEED_COOKIE_PREFIX: Final = "hubex-login-"
MOST_ATTEMPTS: Final = 4
"""How many seeds a browser keeps. A proxy refuses a request with too many cookies."""
ATTEMPT_SECONDS: Final = 600
SESSION_SECONDS: Final = 8 * 3600
"""A login through the provider lasts for one work shift."""
PROVIDER_SECONDS: Final = 20.0
THREADS: Final = 4
FIRST_PAGE: Final = "/exploitation"
_PAGE: Final = re.compile(r"/(?![/\\]|api/|login)[!-~]+")
"""Matches the path and query of a page to which a login may return."""
_PAGE_MAX_CHARACTERS: Final = 3000
"""The longest such address, percent-encoded. A browser drops a cookie of more than 4096 bytes."""


_TELL_ADMINISTRATOR: Final = "Prévenez l'administrateur du hub.", "Tell the hub's administrator."
_SENTENCES: Final = {
    LoginRefusal.UNREACHABLE: (
        "Le fournisseur d'identité ne répond pas. Les messages n'en dépendent pas, "
        "ni les commandes hubex.",
        "The identity provider does not answer. Messages do not depend on it, "
        "nor do the hubex commands.",
    ),
    LoginRefusal.SETTINGS: (
        "Le hub et le fournisseur d'identité ne sont pas réglés l'un pour l'autre.",
        "The hub and the identity provider are not set up for each other.",
    ),
    LoginRefusal.CLIENT: (
        "Le fournisseur d'identité n'accepte pas le nom ou le secret du hub.",
        "The identity provider does not accept the hub's name or secret.",
    ),
    LoginRefusal.STATE: (
        "Cette connexion n'a pas commencé dans ce navigateur, ou elle date de plus de dix minutes.",
        "This login did not begin in this browser, or it is more than ten minutes old.",
    ),
    LoginRefusal.DENIED: (
        "Le fournisseur d'identité a refusé la connexion, ou vous l'avez annulée.",
        "The identity provider refused the login, or you cancelled it.",
    ),
    LoginRefusal.CODE: (
        "Le code de cette connexion a déjà servi, ou n'est plus valable.",
        "The code of this login was used already, or is no longer valid.",
    ),
    LoginRefusal.SIGNATURE: (
        "Le jeton ne porte pas la signature du fournisseur d'identité.",
        "The token does not bear the identity provider's signature.",
    ),
    LoginRefusal.ISSUER: (
        "La réponse vient d'un autre fournisseur d'identité que celui du hub.",
        "The answer comes from another identity provider than the hub's.",
    ),
    LoginRefusal.AUDIENCE: (
        "Le jeton est destiné à une autre application.",
        "The token is meant for another application.",
    ),
    LoginRefusal.EXPIRED: (
        "Le jeton a expiré, ou les horloges du hub et du fournisseur d'identité diffèrent.",
        "The token has expired, or the clocks of the hub and the identity provider differ.",
    ),
    LoginRefusal.NONCE: (
        "Le jeton appartient à une autre connexion.",
        "The token belongs to another login.",
    ),
    LoginRefusal.CLAIMS: (
        "Le jeton ne dit pas clairement qui vous êtes.",
        "The token does not say clearly who you are.",
    ),
    LoginRefusal.LEVEL: (
        "Le fournisseur d'identité n'atteste pas le niveau d'authentification exigé, "
        "par exemple un second facteur.",
        "The identity provider does not attest the required level of authentication, "
        "such as a second factor.",
    ),
    LoginRefusal.NO_GROUPS_CLAIM: (
        "Le fournisseur d'identité n'a pas transmis vos groupes au hub.",
        "The identity provider did not tell the hub your groups.",
    ),
    LoginRefusal.GROUP: (
        "Votre compte n'est pas dans un groupe d'exploitants. Demandez à y être ajouté, "
        "ou prenez un autre compte.",
        "Your account is in no group of the hub's operators. Ask to be added, "
        "or use another account.",
    ),
    LoginRefusal.NOT_RECORDED: (
        "Le hub ne peut pas enregistrer cette connexion.",
        "The hub cannot record this login.",
    ),
}
_OF_THE_TOKEN: Final = (
    LoginRefusal.SIGNATURE,
    LoginRefusal.ISSUER,
    LoginRefusal.AUDIENCE,
    LoginRefusal.EXPIRED,
    LoginRefusal.NONCE,
    LoginRefusal.CLAIMS,
    LoginRefusal.LEVEL,
)
_FOR_ADMINISTRATOR: Final = (
    *_OF_THE_TOKEN,
    LoginRefusal.SETTINGS,
    LoginRefusal.CLIENT,
    LoginRefusal.NO_GROUPS_CLAIM,
    LoginRefusal.NOT_RECORDED,
)
_ASK_AGAIN: Final = LoginRefusal.LEVEL, LoginRefusal.NO_GROUPS_CLAIM, LoginRefusal.GROUP
"""Refusals after which the provider should prompt again, because another account may work."""
_STATUS: Final = {
    LoginRefusal.UNREACHABLE: 502,
    LoginRefusal.SETTINGS: 502,
    LoginRefusal.CLIENT: 502,
    LoginRefusal.NOT_RECORDED: 503,
}
"""The HTTP status of refusals that the installation causes. All other refusals are 403."""


async def enter(request: Request) -> Response:
    """Accept an invitation: exchange its token for a cookie."""
    hub = hub_of(request)
    cookie = hub.access.enter((await request.body()).decode("ascii", "replace"))
    guest = None if cookie is None else in_force(hub.access.guest(cookie), has_provider(request))
    if cookie is None or guest is None:
        raise ApiError(
            401, "Cette invitation n'est plus valable.", "This invitation is no longer valid."
        )
    Audit.of(hub.parties.config, guest.person).note(
        "ihm enter", AuditOutcome.SUCCESS, guest=guest.name, clients=guest.clients
    )
    entered = answer({"clients": guest.clients})
    set_cookie(request, entered, COOKIE, cookie, int(guest.ends_at - time.time()))
    return entered


async def leave(request: Request) -> Response:
    """End the browser's session, even if the audit log cannot be written."""
    hub = hub_of(request)
    cookie = request.cookies.get(COOKIE, "")
    if (guest := hub.access.guest(cookie)) is not None:
        hub.access.leave(cookie)
        with suppress(AuditError):
            Audit.of(hub.parties.config, guest.person).note("ihm leave", AuditOutcome.SUCCESS)
    left = answer({})
    left.delete_cookie(COOKIE)
    return left


def page_after_login(asked: str) -> str:
    """Return the address that was asked for if it is a page of this site, or else the first one."""
    is_page = _PAGE.fullmatch(asked) and len(quote(asked, safe="")) <= _PAGE_MAX_CHARACTERS
    return asked if is_page else FIRST_PAGE


def _seed_cookie(state: str) -> str:
    return SEED_COOKIE_PREFIX + state[:12]


class LoginRoutes:
    """Serves the login and logout routes. Use it only on the event loop's thread."""

    def __init__(self, config: Config) -> None:
        """Prepare the login without contacting the identity provider.

        Raises SettingsError if the OpenID Connect client secret cannot be read.
        """
        config.login.secret()
        self._config = config
        self._key = secrets.token_bytes(32)
        self._provider = Provider(config.login, config.ihm.address + CALLBACK)
        # Use dedicated threads, so that a provider that hangs does not delay the other pages.
        self._threads = ThreadPoolExecutor(THREADS, "hubex-login")

    def routes(self) -> list[Route]:
        pages = (
            [Route("/login", self._begin), Route(CALLBACK, self._finish)]
            if self._config.login.issuer
            else []
        )
        posts = [
            Route("/api/enter", enter, methods=["POST"]),
            Route("/api/leave", leave, methods=["POST"]),
        ]
        return [Route("/api/login", self._state), *posts, *pages]

    async def _state(self, request: Request) -> Response:
        """Return whether the pages should offer a login, and who is logged in."""
        guest = find_guest(request)
        name = guest.name if guest is not None and guest.source is NameOrigin.PROVIDER else None
        return answer({"is_offered": has_provider(request), "name": name})

    async def _begin(self, request: Request) -> Response:
        """Redirect the browser to the identity provider. `next` names the page to return to."""
        page = page_after_login(request.query_params.get("next", ""))
        seed = f"{int(time.time())}.{secrets.token_urlsafe(24)}.{quote(page, safe='')}"
        attempt = self._attempt(seed)
        ask_again = "again" in request.query_params
        try:
            url = await self._ask(lambda: self._provider.login_url(attempt, ask_again=ask_again))
        except LoginError as error:
            return self._refuse(error, page)
        response = RedirectResponse(url, 303)
        # Lax: the browser comes back from the provider's site, and would hold back a strict cookie.
        name = _seed_cookie(attempt.state)
        set_cookie(request, response, name, seed, ATTEMPT_SECONDS, samesite="lax")
        # A browser sends the oldest cookie first.
        earlier = [each for each in request.cookies if each.startswith(SEED_COOKIE_PREFIX)]
        for abandoned in earlier[: 1 - MOST_ATTEMPTS]:
            response.delete_cookie(abandoned)
        return response

    async def _finish(self, request: Request) -> Response:
        """Handle the browser's return from the provider, and start the operator's session.

        If the login is refused, return the page that explains why.
        """
        seed_cookie = _seed_cookie(request.query_params.get("state", ""))
        seed = request.cookies.get(seed_cookie, "")
        page = page_after_login(unquote(seed.split(".", 2)[-1]))
        try:
            attempt = self._attempt_of(request, seed)
            cookie = self._admit(request, await self._identify(request, attempt))
        except LoginError as error:
            return self._refuse(error, page)
        # Answer with a page, not a redirect. After a redirect, the browser would treat the next
        # request as cross-site, and withhold the strict session cookie.
        address = self._config.ihm.address + page
        link = f'<p><a href="{escape(address)}">Continuer</a></p>'
        response = HTMLResponse(
            plain_page("Connexion", link), headers={"Refresh": f"0; url={address}"}
        )
        set_cookie(request, response, COOKIE, cookie, SESSION_SECONDS)
        response.delete_cookie(seed_cookie)
        return response

    def _attempt(self, seed: str) -> LoginAttempt:
        """Derive the state, nonce and PKCE verifier of a login from the browser's seed."""
        digests = (
            hmac.digest(self._key, f"{use} {seed}".encode(), "sha256")
            for use in LoginAttempt.__struct_fields__
        )
        return LoginAttempt(*(digest.hex() for digest in digests))

    def _attempt_of(self, request: Request, seed: str) -> LoginAttempt:
        """Return the login attempt that this browser began.

        Raises LoginError if the provider's answer belongs to another attempt, or comes too late.
        """
        attempt = self._attempt(seed)
        is_ours = hmac.compare_digest(
            attempt.state.encode(), request.query_params.get("state", "").encode()
        )
        if not is_ours or time.time() - int(seed.partition(".")[0]) > ATTEMPT_SECONDS:
            raise LoginError(LoginRefusal.STATE)
        return attempt

    async def _identify(self, request: Request, attempt: LoginAttempt) -> Identity:
        code = request.query_params.get("code", "")
        word = request.query_params.get("error", "")
        if word or not code:
            raise LoginError(
                BY_ERROR.get(word, LoginRefusal.DENIED), f"the provider says {word!r:.60}"
            )
        try:
            return await self._ask(lambda: self._provider.identify(code, attempt))
        except LoginError as error:
            # Do not audit refusals that any stranger can cause, or strangers could fill the disk.
            if error.refusal in _OF_THE_TOKEN:
                self._audit_refusal(UNKNOWN, error.refusal)
            raise

    def _admit(self, request: Request, identity: Identity) -> str:
        """Begin an operator's session, and return its cookie.

        Raises LoginError if the person is in none of the operators' groups, or if the login cannot
        be recorded.
        """
        person = Person(identity.name, NameOrigin.PROVIDER)
        access = hub_of(request).access
        settings = self._config.login
        if identity.groups is None:
            self._audit_refusal(person, LoginRefusal.NO_GROUPS_CLAIM, subject=identity.subject)
            advice = "let the provider send it, or change login.groups_claim or login.scopes"
            raise LoginError(
                LoginRefusal.NO_GROUPS_CLAIM, f"no claim {settings.groups_claim} came: {advice}"
            )
        if not any(group in settings.operator_groups for group in identity.groups):
            self._audit_refusal(person, LoginRefusal.GROUP, subject=identity.subject)
            raise LoginError(
                LoginRefusal.GROUP,
                f"the claim {settings.groups_claim} has none of login.operator_groups",
            )
        try:
            with Audit.of(self._config, person).begin(
                "ihm login", subject=identity.subject, issuer=settings.issuer
            ):
                access.leave(request.cookies.get(COOKIE, ""))
                return access.log_in(identity.name, SESSION_SECONDS)
        except (AuditError, sqlite3.Error) as error:
            raise LoginError(LoginRefusal.NOT_RECORDED, str(error)) from None

    def _audit_refusal(self, person: Person, refusal: LoginRefusal, **facts: str) -> None:
        with suppress(AuditError):  # refused either way
            Audit.of(self._config, person).note(
                "ihm login refused", AuditOutcome.FAILURE, reason=refusal.name.lower(), **facts
            )

    async def _ask[T](self, question: Callable[[], T]) -> T:
        """Call the provider in a thread. Raises LoginError, also after `PROVIDER_SECONDS`."""
        asked = asyncio.get_running_loop().run_in_executor(self._threads, question)
        try:
            return await asyncio.wait_for(asked, PROVIDER_SECONDS)
        except TimeoutError:
            raise LoginError(LoginRefusal.UNREACHABLE, "the provider is too slow") from None

    def _refuse(self, error: LoginError, page: str) -> Response:
        """Return the page that explains a refused login, in French and in English.

        The technical details go to the server's log only. Another attempt returns to `page`.
        """
        refusal = error.refusal
        if error.detail:
            complain_on_stderr(f"login refused ({refusal.name.lower()}): {error.detail}")
        french, english = _SENTENCES[refusal]
        if refusal in _FOR_ADMINISTRATOR:
            french = f"{french} {_TELL_ADMINISTRATOR[0]}"
            english = f"{english} {_TELL_ADMINISTRATOR[1]}"
        # Link to the full public address. A browser that came by another host name has its seed
        # cookie on a host to which the provider does not redirect.
        query = f"next={quote(page, safe='')}{'&again' * (refusal in _ASK_AGAIN)}"
        again = escape(f"{self._config.ihm.address}/login?{query}")
        content = f"""<h1>Connexion impossible</h1><p role="alert">{escape(french)}</p>
<p><a href="{again}">Se connecter à nouveau</a></p>
<div class="stack" lang="en"><h2>You are not logged in</h2><p>{escape(english)}</p>
<p><a href="{again}">Log in again</a></p></div>"""
        return HTMLResponse(plain_page("Connexion impossible", content), _STATUS.get(refusal, 403))
