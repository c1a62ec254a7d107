"""Cuts a test client's connections to the demo's broker, for the acceptance book.

Invariant: only the pages that a demo has started get a `DemoCutter`, and it reaches no broker but
the one in that demo's folder (docs/reference/acceptance-book.md#cut-connections).

The management API can close a connection, but a quick client has its answers confirmed before that.
So the work is done inside the broker, which can block single connections as an alarm blocks all.
"""

import os
import sys
from pathlib import Path
from typing import Final

from clientlib.connect import ClientError
from deploy.local import BrokerNotFound, LocalCluster, LocalClusterError
from deploy.local.broker_command import VARIABLE
from router import names
from router.core.directory.clients import Client

PAGES: Final = (sys.executable, "-P", "-c", "from cli.ihm import serve_demo; serve_demo()")
"""The command that serves a demo's pages. Its argument is the demo's configuration file."""

_COMMON: Final = """
    Info = fun(Pid, Items) -> try rabbit_reader:info(Pid, Items) catch _:_ -> [] end end,
    Name = fun(Properties) -> rabbit_misc:table_lookup(Properties, <<"connection_name">>) end,
    Own = fun() ->
        [{Pid, Where}
         || Pid <- rabbit_networking:local_connections(),
            [{user, User}, {vhost, Where}, {client_properties, Properties}]
                <- [Info(Pid, [user, vhost, client_properties])],
            lists:member(User, Logins), Name(Properties) =/= {longstr, Spared}]
    end,
    Now = fun() -> erlang:monotonic_time(millisecond) end,
    Until = fun Again(Check, End) ->
        Check() orelse (Now() < End andalso begin timer:sleep(50), Again(Check, End) end)
    end,
    Wait = fun(Check, Seconds) -> Until(Check, Now() + 1000 * Seconds) end,
    IsConnected = fun() -> lists:keymember(Vhost, 2, Own()) end,
    Holder = binary_to_atom(<<"hubex demo holds ", Client/binary>>),
    Release = fun() -> catch Holder ! release end,
"""
"""The Erlang that each of the scripts below begins with."""

_HOLD: Final = """
    Block = fun(Pid, IsOn) ->
        rabbit_reader:conserve_resources(Pid, memory, {true, IsOn, node()})
    end,
    Hold = fun Again(Held, End) ->
        New = [Pid || {Pid, _} <- Own()] -- Held,
        [Block(Pid, true) || Pid <- New],
        case receive release -> false after 20 -> Now() < End end of
            true -> Again(New ++ Held, End);
            false ->
                Alarm = {resource_limit, memory, node()},
                IsAlarmed = lists:keymember(Alarm, 1, rabbit_alarm:get_alarms()),
                [Block(Pid, IsAlarmed) || Pid <- New ++ Held]
        end
    end,
    Release(),
    true = Wait(fun() -> whereis(Holder) =:= undefined end, 5),
    Wait(IsConnected, 5)
        andalso register(Holder, spawn(fun() -> Hold([], Now() + 120000) end)).
"""
"""Leaves a process that blocks each connection of the client, also a new one, at its next publish.

A blocked connection still gets deliveries, and one that only consumes is never blocked.
"""

_AWAIT_ANSWERS: Final = """
    IsAnswering = fun() ->
        lists:any(fun({Pid, _}) -> Info(Pid, [state]) =:= [{state, blocked}] end, Own())
    end,
    IsEmpty = fun(Queue) ->
        {ok, Found} = rabbit_amqqueue:lookup(rabbit_misc:r(Vhost, queue, Queue)),
        {ok, #{machine := #{num_messages := Count}}, _} =
            ra:member_overview(amqqueue:get_pid(Found)),
        Count =:= 0
    end,
    HasTakenAll = fun() -> IsEmpty(Dispatch) andalso IsEmpty(Inbox) end,
    Wait(fun() -> IsAnswering() orelse HasTakenAll() orelse not IsConnected() end, 30),
    Wait(fun() -> IsAnswering() andalso HasTakenAll() end, 5),
"""
"""Waits until the client has taken its messages for good, and an answer is stuck.

Only then does a cut lose something, since the broker delivers every other message again. Correct
software may get only halfway: it may send `basic.ack` after its answer is confirmed, for example.
"""

_CUT: Final = """
    Found = case Wait(IsConnected, 5) of true -> Own(); false -> [] end,
    Why = "the acceptance test cuts this connection",
    Closed = [Where || {Pid, Where} <- Found, (catch rabbit_reader:shutdown(Pid, Why)) =:= ok],
    Release(),
    case lists:member(Vhost, Closed) of true -> length(Closed); false -> 0 end.
"""


def pages_environment() -> dict[str, str]:
    """Return the variables that `PAGES` needs to run the tools of the demo's own RabbitMQ."""
    return {VARIABLE: os.environ.get(VARIABLE, "")}


class DemoCutter:
    """The `Cutter` of web/sandbox/recette/cutting.py, which describes the methods."""

    def __init__(self, folder: Path, spared_name: str) -> None:
        """`folder` is the running demo's. Connections named `spared_name` are left alone."""
        self._cluster = LocalCluster.open(folder.parent, folder.name)
        self._spared_name = spared_name

    def hold(self, client: Client, vhost: str) -> bool:
        return self._evaluate(_HOLD, client, vhost) == "true"

    def release(self, client: Client, vhost: str) -> None:
        self._evaluate("Release(), ok.", client, vhost)

    def cut(self, client: Client, vhost: str) -> int:
        return int(self._evaluate(_CUT, client, vhost))

    def cut_while_answering(self, client: Client, vhost: str, sender: str) -> int:
        queues = {"Dispatch": names.dispatch_queue(sender), "Inbox": client.inbox(names.MESSAGE)}
        return int(self._evaluate(_AWAIT_ANSWERS + _CUT, client, vhost, **queues))

    def _evaluate(self, script: str, client: Client, vhost: str, **more: str) -> str:
        """Run a script in the broker, with `more` as further variables, and return its value."""
        texts = {"Client": client.id, "Vhost": vhost, "Spared": self._spared_name, **more}
        variables = "".join(f"{name} = {_binary(text)}, " for name, text in texts.items())
        logins = f"Logins = [{', '.join(map(_binary, client.users))}],"
        try:
            output = self._cluster.ctl("eval", variables + logins + _COMMON + script)
        except (LocalClusterError, BrokerNotFound) as error:
            raise ClientError(str(error)) from None
        return output.strip().rpartition("\n")[2]


def _binary(text: str) -> str:
    """Write a text as an Erlang binary of numbers, so that no name can be read as code."""
    return f"<<{','.join(map(str, text.encode()))}>>"
