"""The state machine that chooses the steps of a story, and the search for the shortest story that
fails.

A new feature adds its step to `World`, a rule that chooses it here, and its effect to `oracle` or
`ledger`. A rule may look only at the model, never at what the hub has done so far, so that a seed
always gives the same steps.
"""

import itertools
import time
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import MISSING, fields, replace
from typing import Any, NamedTuple
from unittest import mock

import hypothesis
import pytest
from hypothesis import strategies as st
from hypothesis.internal.conjecture import providers
from hypothesis.internal.constants_ast import Constants
from hypothesis.stateful import (
    RuleBasedStateMachine,
    initialize,
    precondition,
    rule,
    run_state_machine_as_test,
)

from tests.support.model import bodies
from tests.support.model.ledger import Violation
from tests.support.model.oracle import (
    CODE_OF_FLAW,
    FIRE,
    HEALTH,
    HOSTILE,
    KIB,
    LOOPS_BEHIND,
    NEXSIS,
    PARTIES,
    PARTNER,
    PLATFORM,
    POLICIES,
    POSITIONS,
    SPOKEN_FOR,
    VHOSTS,
    Inbox,
    Message,
    is_health,
)
from tests.support.model.site import WORKERS
from tests.support.model.world import World
from tests.support.party import KINDS

STORY_RULES = 20
SHRINK_SECONDS = 180.0
SLOW = (
    "restore_broker",
    "cut_power",
    "add_vhost",
    "stop_router",
    "kill_worker",
    "flood",
    "poison",
    "ask_hub",
)
"""Shrinking tries early whether a story fails without these steps."""
USUAL = {
    HEALTH: ("RS-EDA", "RS-RI", "RS-SR", "RC-REF", "RS-DR", "RS-ERROR"),
    FIRE: ("RC-EDA", "RC-RI", "RC-REF", "RS-RR", "RS-ERROR"),
    "15-GPS": ("GEO-POS", "GEO-REQ", "RC-REF"),
    "15-SMUR": ("RS-EDA", "RS-BPV", "RC-REF"),
}
"""Three of four messages have one of these use cases, the others any."""

NOBODY = "fr.health.model.nobody"
"""Who writes to it gets a report."""
HOSTILE_VHOST = "v3"
BEHIND_PARTNERS = {*itertools.chain(*SPOKEN_FOR.values())}


class Step(NamedTuple):
    """A call of a method of `World`."""

    name: str
    arguments: tuple[Any, ...] = ()

    def play(self, world: World) -> None:
        getattr(world, self.name)(*self.arguments)

    def __str__(self) -> str:
        return f"world.{self.name}({', '.join(map(_shown, self.arguments))})"


class Found(BaseException):
    """A story has failed. It is no `Exception`, so that Hypothesis neither repeats nor shrinks it:
    that takes thousands of stories, and each one needs seconds here.
    """

    def __init__(self, steps: list[Step], error: Exception) -> None:
        self.steps, self.error = steps, error


def _at_most(times: int, name: str) -> Any:
    """Return a precondition that limits how often a story has a slow step."""
    return precondition(lambda story: sum(step.name == name for step in story._steps) < times)


class Story(RuleBasedStateMachine):
    """Each rule changes something, and then lets clients write to and for whom it concerns."""

    def __init__(self, world: World, played: Counter[str]) -> None:
        super().__init__()
        self.world, self._played = world, played
        self._steps: list[Step] = []
        self._has_failed = False
        self._do("begin")

    def teardown(self) -> None:
        if not self._has_failed and len(self._steps) > 1:
            # No fault follows that could excuse a missing notice about these.
            for (client, vhost), to in itertools.product(self._ways, self._clients):
                if client != to:
                    self._do("send", Message(client, vhost, to, "RS-DR"))
        if not self._has_failed:
            self._do("end")

    # ---- clients ---------------------------------------------------------------------------------

    # Hypothesis fills its simplest stories with the first rule by name, so that must be a cheap
    # one.
    @rule(data=st.data())
    def a_client_writes(self, data: Any) -> None:
        self._talk(data, self._pick(data, PARTIES))

    @rule(data=st.data())
    def a_client_writes_again(self, data: Any) -> None:
        self._talk(data, self._pick(data, PARTIES))
        self._do("send_again", self._pick(data, (1, 2, 5, 20)))
        self._do("expect_due")

    @rule(data=st.data())
    def a_client_tells_of_vehicles(self, data: Any) -> None:
        self._tell_of_vehicles(data, self._pick(data, PARTIES))

    @rule(data=st.data())
    def a_client_pauses_or_resumes(self, data: Any) -> None:
        client = self._pick(data, sorted(self.world.clients.paused) or self._clients)
        self._do(
            "resume_reading" if client in self.world.clients.paused else "stop_reading", client
        )
        self._talk(data, client)

    @rule(data=st.data())
    def a_client_hangs_up_or_returns(self, data: Any) -> None:
        client = self._pick(data, sorted(self.world.clients.absent) or self._clients)
        self._do("resume_reading" if client in self.world.clients.absent else "hang_up", client)
        self._talk(data, client)
        self._do("ask_hub")

    @rule(data=st.data())
    def clients_acknowledge(self, data: Any) -> None:
        """Let everybody write to a party, which acknowledges. Another client does so for what the
        party does not."""
        to = self._pick(data, PARTIES)
        for client, vhost in self._ways:
            by = self._pick(data, (to, to, self._pick(data, self._clients)))
            self._do(
                "send",
                *[Message(client, vhost, to, "RS-DR", acknowledged_by=by)]
                * self._pick(data, (1, 3)),
            )
            self._do("expect_due")
        self._do("ask_hub")

    @rule(data=st.data())
    def clients_speak_for_others(self, data: Any) -> None:
        """Let each client acknowledge in the name of another party of its force."""
        to = self._pick(data, [client for client in self._clients if is_health(client)])
        for client, vhost in self._ways:
            others = [
                party
                for party in PARTIES
                if party != client and is_health(party) is is_health(client)
            ]
            self._do(
                "send",
                Message(client, vhost, to, "RC-REF", "Ack", speaks_as=self._pick(data, others)),
            )
        self._maybe_wait(data)

    @rule(data=st.data())
    def health_writes_of_patients_to_nexsis(self, data: Any) -> None:
        """Let each health client write a case to the id of NEXSIS, which looks like one of their
        own force."""
        for client, vhost in self._ways:
            if is_health(client) and (perimeter := VHOSTS[vhost].perimeter) in (HEALTH, FIRE):
                self._do(
                    "send",
                    Message(client, vhost, NEXSIS, "RS-EDA" if perimeter == HEALTH else "RC-EDA"),
                )
        self._talk(data, NEXSIS)

    @rule(data=st.data())
    def an_inbox_fills(self, data: Any) -> None:
        client = self._pick(data, self._clients)
        vhost = self._pick(data, self.world.directory.members[client].receives)
        self._do("fill_inbox", Inbox(client, vhost, self._pick(data, ("message", "info", *KINDS))))
        self._talk(data, client)
        self._talk(data, client)
        if self._pick(data, (True, False)):
            self._do("let_minutes_pass")

    @rule(data=st.data())
    def a_case_follows_many_positions(self, data: Any) -> None:
        to = self._pick(data, [client for client in self._clients if is_health(client)] or PARTIES)
        if self._ways:
            position = Message(*self._pick(data, self._ways), to, self._pick(data, POSITIONS))
            case = Message(*self._pick(data, self._ways), to, "RS-DR")
            self._do("send_behind_positions", position, 20, case)

    @rule(data=st.data())
    def a_link_breaks_repeatedly(self, data: Any) -> None:
        client = self._pick(data, self._clients)
        self._do("stop_reading", client)
        self._talk(data, client)
        self._do("expect_settled")
        self._do("break_repeatedly", client, self._pick(data, (3, 25, 45)))
        self._do("resume_reading", client)
        self._do("expect_due")

    # ---- the hostile client ----------------------------------------------------------------------

    @_at_most(2, "flood")
    @rule(data=st.data())
    def hostile_client_floods(self, data: Any) -> None:
        """A flood may exceed its quota several times, but it stays below three quarters of an
        inbox."""
        victim = self._pick(data, self._clients)
        if self._pick(data, (True, False)):
            self._do("fill_inbox", Inbox(HOSTILE, HOSTILE_VHOST, "info"))
        sizes = self._pick(data, ((0,), (64 * KIB,), (0, 0, 64 * KIB), (0, 512 * KIB)))
        burst = [
            self._message(data, HOSTILE, HOSTILE_VHOST, to) for to in (victim, NOBODY) if 0 in sizes
        ]
        for size, flaw in zip(sizes, ("", "invalid", ""), strict=False):
            burst.append(
                Message(HOSTILE, HOSTILE_VHOST, victim, "RS-DR", flaw=flaw, padding_bytes=size)
            )
        burst.append(
            Message(HOSTILE, HOSTILE_VHOST, victim, "RS-DR", padding_bytes=min(sizes[-1], 64 * KIB))
        )
        times = {0: 100, 64 * KIB: 20}.get(sizes[-1], 6)
        self._do("flood", victim, tuple(burst), times, self._neighbours(data, victim))

    @_at_most(2, "flood")
    @rule(data=st.data())
    def hostile_party_floods_through_its_partner_hub(self, data: Any) -> None:
        victim = self._pick(data, self._clients)
        case = Message(PARTNER, "fire", victim, "RS-DR")
        burst = (replace(case, speaks_as=LOOPS_BEHIND, padding_bytes=64 * KIB),)
        neighbours = tuple(replace(case, speaks_as=party) for party in SPOKEN_FOR[PARTNER])
        self._do("flood", victim, burst, 20, neighbours)

    @_at_most(2, "poison")
    @rule(data=st.data())
    def hostile_client_sends_poison(self, data: Any) -> None:
        victim = self._pick(data, self._clients)
        poison = Message(
            HOSTILE,
            HOSTILE_VHOST,
            victim,
            "RS-DR",
            xml=self._pick(data, (False, True)),
            poison=True,
        )
        self._do("poison", poison, self._neighbours(data, victim))

    # ---- the operator ----------------------------------------------------------------------------

    @rule(data=st.data())
    def the_operator_adds(self, data: Any) -> None:
        client = self._pick(data, [party for party in PARTIES if party not in BEHIND_PARTNERS])
        self._do("add_client", client, self._pick(data, self.world.directory.vhosts))
        self._talk(data, client)

    @rule(data=st.data())
    def the_operator_moves(self, data: Any) -> None:
        """As the runbook has it: the right, the move, and perhaps the end of the old right."""
        directory, client = self.world.directory, self._pick(data, self._clients)
        receives = directory.members[client].receives
        perimeters = {VHOSTS[vhost].perimeter for vhost in receives}
        others = [vhost for vhost in directory.vhosts if vhost not in receives]
        to = self._pick(
            data,
            [each for each in others if VHOSTS[each].perimeter in perimeters] or others or receives,
        )
        self._do("add_client", client, to)
        self._talk(data, client)
        self._do("move_client", client, to, self._pick(data, (False, True)))
        self._talk(data, client)
        if self._pick(data, (False, False, True)):
            self._do("leave_vhost", client, self._pick(data, receives))
            self._talk(data, client)

    @rule(data=st.data())
    def the_operator_gives_a_client_several_vhosts(self, data: Any) -> None:
        """Let it receive on both vhosts of 15-15, or turn their order round. Then everybody writes
        to it."""
        client = self._pick(data, self._clients)
        now = self.world.directory.members[client].receives_in(HEALTH)
        vhosts = self._pick(
            data, [each for each in itertools.permutations(("v2", "v3")) if each != now]
        )
        for vhost in vhosts:
            self._do("add_client", client, vhost)
        self._do("receive_on", client, vhosts)
        for sender, vhost in self._ways:
            to = NOBODY if sender == client else client
            self._do("send", Message(sender, vhost, to, "RC-REF", "Ack"))
        self._talk(data, client)

    @rule(data=st.data())
    def the_operator_blocks_or_unblocks(self, data: Any) -> None:
        blocked = [
            client for client, member in self.world.directory.members.items() if member.blocked
        ]
        client = self._pick(
            data, blocked or self._pick(data, (self._clients, self._sharing or self._clients))
        )
        self._do("unblock" if blocked else "block", client)
        for each in dict.fromkeys(
            (client, *self._sharing) if client in self._sharing else (client,)
        ):
            self._talk(data, each)

    @precondition(lambda self: len(self._clients) > 3)
    @rule(data=st.data())
    def the_operator_removes(self, data: Any) -> None:
        client = self._pick(data, self._clients)
        self._talk(data, client)
        self._do("remove_client", client)
        self._talk(data, client)

    @rule(data=st.data())
    def the_operator_changes_a_group(self, data: Any) -> None:
        client = self._pick(data, self._clients)
        self._do("change_group", client)
        self._talk(data, client)

    @rule(data=st.data())
    def the_operator_changes_the_policy(self, data: Any) -> None:
        self._do(
            "change_policy",
            self._pick(data, [name for name in POLICIES if name != self.world.directory.policy]),
        )
        members = self.world.directory.members
        self._talk(
            data,
            self._pick(data, [client for client in members if members[client].in_group] or PARTIES),
        )

    @_at_most(1, "add_vhost")
    @rule(data=st.data())
    def the_operator_opens_a_vhost(self, data: Any) -> None:
        vhost = self._pick(
            data, [vhost for vhost in VHOSTS if vhost not in self.world.directory.vhosts]
        )
        client = self._pick(data, self._clients)
        self._do("add_vhost", vhost)
        self._do("add_client", client, vhost)
        self._do("move_client", client, vhost, True)
        self._talk(data, client)

    @rule(data=st.data())
    def the_operator_applies_a_stale_file(self, data: Any) -> None:
        self._do("apply_stale_file", self._pick(data, (1, 2, 5)), self._pick(data, (False, True)))
        self._talk(data, self._pick(data, PARTIES))

    @rule(data=st.data())
    def the_operator_replays(self, data: Any) -> None:
        self._do("let_minutes_pass")
        self._do("replay")
        self._maybe_wait(data)

    # ---- faults ----------------------------------------------------------------------------------

    @_at_most(2, "kill_worker")
    @rule(data=st.data())
    def worker_dies(self, data: Any) -> None:
        client = self._pick(data, PARTIES)
        self._talk(data, client)
        self._do("kill_worker", self._pick(data, range(WORKERS)))
        self._talk(data, client)

    @_at_most(1, "stop_router")
    @rule(data=st.data())
    def router_restarts(self, data: Any) -> None:
        """The watch does too, as on their common machine."""
        self._do("stop_router")
        self._talk(data, self._pick(data, PARTIES))
        self._do("kill_watch", self._pick(data, (True, False)))
        self._do("start_router")
        self._maybe_wait(data)

    @_at_most(1, "restore_broker")
    @rule(data=st.data())
    def broker_is_restored(self, data: Any) -> None:
        party = self._pick(data, PARTIES)
        self._tell_of_vehicles(data, party)
        self._do("restore_broker")
        self._tell_of_vehicles(data, party)
        self._talk(data, party)

    @_at_most(1, "cut_power")
    @rule(data=st.data())
    def the_power_fails(self, data: Any) -> None:
        party = self._pick(data, PARTIES)
        self._tell_of_vehicles(data, party)
        self._do("cut_power")
        self._talk(data, party)

    # ---- choosing --------------------------------------------------------------------------------

    @property
    def _clients(self) -> list[str]:
        """All but the hostile client."""
        return [client for client in self.world.directory.members if client != HOSTILE]

    @property
    def _sharing(self) -> list[str]:
        """The clients of the shared login."""
        return [
            client for client in self._clients if self.world.directory.login_of(client) == PLATFORM
        ]

    @property
    def _ways(self) -> list[tuple[str, str]]:
        """Who may publish where."""
        members = ((client, self.world.directory.members[client]) for client in self._clients)
        return [
            (client, vhost)
            for client, member in members
            if not member.blocked
            for vhost in member.vhosts
        ]

    def _neighbours(self, data: Any, victim: str) -> tuple[Message, ...]:
        """Let everybody write to the hostile client's victim, and some to the hostile client, which
        rejects all."""
        to_victim = [
            Message(client, vhost, victim, "RS-DR")
            for client, vhost in self._ways
            if client != victim
        ]
        ways = [self._pick(data, self._ways) for _ in range(3 if self._ways else 0)]
        return (
            *to_victim,
            *(replace(self._message(data, *way, HOSTILE), rejected=True) for way in ways),
        )

    def _talk(self, data: Any, party: str) -> None:
        """Let others write to a party, and the party to others."""
        if self._pick(data, (False, False, True)):
            self._tell_of_vehicles(data, party)
        for _ in range(self._pick(data, (2, 3, 4))):
            for ways, to in (
                ([way for way in self._ways if way[0] != party], party),
                ([way for way in self._ways if way[0] == party], self._pick(data, PARTIES)),
            ):
                if ways:
                    self._do("send", self._message(data, *self._pick(data, ways), to))
        self._maybe_wait(data)

    def _tell_of_vehicles(self, data: Any, party: str) -> None:
        """Let a party and one of the other force tell each other of their vehicles."""
        other = self._pick(
            data, [each for each in PARTIES if is_health(each) is not is_health(party)]
        )
        for sender, to in ((party, other), (other, party)):
            client = self.world.directory.reader_of(sender)
            ways = [
                way
                for way in self._ways
                if way[0] == client and VHOSTS[way[1]].perimeter in (HEALTH, FIRE)
            ]
            if not ways:
                continue
            client, vhost = self._pick(data, ways)
            speaks_as = "" if sender == client else sender
            for use_case in (
                ("RC-RI",) * 2 if VHOSTS[vhost].perimeter == FIRE else ("RS-RI", "RS-SR", "RS-SR")
            ):
                vehicles, kind = (
                    self._pick(data, (1, 2)),
                    self._pick(data, ("Update", "Report", "Update", "Cancel")),
                )
                self._do(
                    "send",
                    Message(
                        client, vhost, to, use_case, kind, speaks_as=speaks_as, vehicles=vehicles
                    ),
                )
                self._maybe_wait(data)

    def _message(self, data: Any, client: str, vhost: str, to: str) -> Message:
        def rarely(one_in: int) -> bool:
            return self._pick(data, range(one_in)) == one_in - 1

        pack, perimeter = VHOSTS[vhost]
        use_case = self._pick(data, list(bodies.use_cases(pack)) if rarely(4) else USUAL[perimeter])
        kind = {"RC-REF": "Ack", "RS-ERROR": "Error"}.get(use_case)
        speaks_as = (
            self._pick(data, SPOKEN_FOR[client])
            if self.world.directory.members[client].speaks_for and not rarely(3)
            else ""
        )
        if rarely(12):
            speaks_as = self._pick(data, [party for party in PARTIES if party != client])
        # The hub of another force need not publish persistent messages.
        flaws = [flaw for flaw in CODE_OF_FLAW if flaw != "transient" or is_health(client)]
        flaw = self._pick(data, flaws) if rarely(8) else ""
        return Message(
            client,
            vhost,
            to,
            use_case,
            kind or self._pick(data, ("Report", "Update", "Cancel")),
            xml=rarely(3) and flaw != "cut_json",
            speaks_as=speaks_as,
            flaw=flaw,
            exercise=rarely(8),
            short_lived=rarely(8),
            rejected=rarely(6),
            case=self._pick(data, (1, 2)),
            vehicles=self._pick(data, (1, 2)),
            acknowledged_by=to if rarely(3) and not kind and HOSTILE not in (client, to) else "",
        )

    def _maybe_wait(self, data: Any) -> None:
        """Mostly wait for what is due. Otherwise the next step meets messages under way."""
        if self._pick(data, (True, True, False)):
            self._do("expect_due")

    @staticmethod
    def _pick[T](data: Any, choices: Sequence[T]) -> T:
        return choices[data.draw(st.sampled_from(range(len(choices))))]

    def _do(self, name: str, *arguments: Any) -> None:
        self._steps.append(Step(name, arguments))
        self._played[name] += 1
        try:
            self._steps[-1].play(self.world)
        except Exception as error:
            self._has_failed = True
            raise Found(
                [step for step in self._steps if step.name not in ("begin", "end")], error
            ) from None


RULES = [
    name
    for name, value in vars(Story).items()
    if callable(value) and name[0] != "_" and name != "teardown"
]


def _skip_simplest(data: Any) -> None:
    """Reject the story that Hypothesis tries first: its simplest one is not worth a minute."""
    hypothesis.assume(data.draw(st.booleans()))


class RandomStory(Story):
    """A story that leaves many rules out, and repeats the rest."""

    @initialize(data=st.data())
    def is_not_the_simplest(self, data: Any) -> None:
        _skip_simplest(data)


def _once(name: str) -> Any:
    def play(story: Story, data: Any) -> None:
        if story._steps == [Step("begin")]:
            _skip_simplest(data)
        getattr(story, name)(data)

    play.__name__ = f"once_{name}"
    return initialize(data=st.data())(play)


Tour = type("Tour", (Story,), {f"once_{name}": _once(name) for name in RULES})
"""A story that has each rule once, in any order."""


def explore(world: World, seed: int, *, tour: bool, shrinks: bool = True) -> Counter[str]:
    """Play the tour of a seed, or its random story, and return how often each step was played.

    Raises Violation with the seed and the shortest steps that were found to break the same
    invariant.
    """
    played: Counter[str] = Counter()
    machine, rules = (Tour, len(RULES)) if tour else (RandomStory, STORY_RULES)
    settings = hypothesis.settings(
        max_examples=1,
        stateful_step_count=rules,
        phases=[hypothesis.Phase.generate],
        database=None,
        suppress_health_check=list(hypothesis.HealthCheck),
    )
    try:
        # With --nightly, Hypothesis also draws the constants of every imported module. A seed that
        # fails there must give the same story in any other run.
        with mock.patch.object(providers, "_get_local_constants", Constants):
            run_state_machine_as_test(
                hypothesis.seed(seed)(lambda: machine(world, played)), settings=settings
            )
    except Found as found:
        steps, error = found.steps, found.error
    else:
        return played
    if isinstance(error, pytest.exit.Exception):
        raise error
    log, length = world.hub.tail(), len(steps)
    if shrinks:
        steps, error = shrink(world, steps, error)
    story = "\n".join(f"    {step}" for step in (Step("begin"), *steps, Step("end")))
    violation = Violation(
        _invariant(error), f"seed {seed}, {len(steps)} of its {length} steps\n{story}\n{error}"
    )
    violation.add_note(f"When it first failed:\n{log}")
    raise violation from error


def shrink(world: World, steps: list[Step], error: Exception) -> tuple[list[Step], Exception]:
    """Leave out ever smaller groups of steps, as long as the rest breaks the same invariant and
    there is time."""
    deadline = time.monotonic() + SHRINK_SECONDS
    kept = dict(enumerate(steps))
    for group in _groups(steps, kept, error.messages if isinstance(error, Violation) else []):
        if time.monotonic() > deadline:
            break
        if group & kept.keys():
            again = _play(world, [step for index, step in kept.items() if index not in group])
            if again is not None and _invariant(again) == _invariant(error):
                error = again
                for index in group:
                    kept.pop(index, None)
    return list(kept.values()), error


def _groups(
    steps: list[Step], kept: dict[int, Step], suspects: list[Message]
) -> Iterator[set[int]]:
    """Yield the steps to leave out, the likeliest first. `kept` are the steps that are left by
    then."""
    yield {
        index
        for index, step in enumerate(steps)
        if step.name == "send" and step.arguments[0] not in suspects
    }
    yield {index for index, step in enumerate(steps) if step.name != "send"}
    yield {index for index, step in enumerate(steps) if step.name in SLOW}
    for name in sorted({step.name for step in steps} - {"send"}):
        yield {index for index, step in enumerate(steps) if step.name == name}
    size = len(kept)
    while size > 1:
        left, size = list(kept), (min(size, len(kept)) + 1) // 2
        yield from (set(left[at : at + size]) for at in range(0, len(left), size))


def _play(world: World, steps: list[Step]) -> Exception | None:
    try:
        for step in (Step("begin"), *steps, Step("end")):
            step.play(world)
    except pytest.exit.Exception:  # the run is being terminated
        raise
    except Exception as error:
        return error
    return None


def _invariant(error: Exception) -> str:
    return error.invariant if isinstance(error, Violation) else type(error).__name__


def _shown(argument: object) -> str:
    """Return an argument as Python, a message without its defaults."""
    if type(argument) is tuple:
        return f"({''.join(f'{_shown(each)}, ' for each in argument)})"
    if not isinstance(argument, Message):
        return repr(argument)
    values = ((each.name, getattr(argument, each.name), each.default) for each in fields(argument))
    given = [
        f"{'' if default is MISSING else f'{name}='}{value!r}"
        for name, value, default in values
        if value != default
    ]
    return f"Message({', '.join(given)})"
