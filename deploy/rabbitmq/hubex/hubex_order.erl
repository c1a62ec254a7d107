%% Lets a new subscription begin with the messages that an earlier consumer has left behind, so that
%% later ones do not overtake them. hubex_consumers.erl calls it in the channel that subscribes. See
%% docs/concepts/broker.md#the-order-after-a-new-subscription.
%%
%% Invariant: it acts only for a login that may read the queue, and holds the channel for seconds at
%% most. The only other channel that it ends is that of the same login and the same link.
-module(hubex_order).
-export([before_subscription/3]).

%% The consumer argument in which the shovel of a strict link names itself; see admin/topology/links.py.
-define(LINK_ARGUMENT, <<"x-hub-link">>).
-define(ASK_MS, 2000).
%% This is longer than hubex_failover.erl needs to remove the consumers of a lost node.
-define(TAKEOVER_MS, 3000).
-define(POLL_MS, 50).

%% The broker checks the login's permission only after its interceptors.
before_subscription(Name, Login, Arguments) ->
    case hubex_node:policy(Name) of
        {Queue, Policy} ->
            Link = lists:keyfind(?LINK_ARGUMENT, 1, Arguments),
            Link =/= false andalso hubex_node:may(Login, read, Name) andalso take_over(Queue, element(2, Login), Link),
            delays_nacks(Queue, Policy) andalso hubex_node:may(Login, read, Name) andalso end_delays(Queue);
        none ->
            ok
    end.

delays_nacks(Queue, <<"hub-", _/binary>>) -> rabbit_policy:get(<<"delayed-retry-type">>, Queue) =/= undefined;
delays_nacks(_, _) -> false.

%% A reader that stops cleanly gives back what it has prefetched, which the queue takes for nacks.
%% The module is looked up, because RabbitMQ 4.2 has neither the delay nor this function.
end_delays(Queue) ->
    Type = amqqueue:get_type(Queue),
    within(?ASK_MS, fun() -> Type:retry_delayed(Queue, all) end).

%% A link has one shovel for each queue, so its older consumer belongs to a dead connection. Until
%% that one has ended, the new one is refused, and the shovel tries again.
take_over(Queue, User, Link) ->
    Deadline = hubex_node:now_ms() + ?TAKEOVER_MS,
    IsAlone = within(?TAKEOVER_MS + ?ASK_MS, fun() -> has_leader(Queue) andalso end_older(Queue, User, Link, Deadline) end),
    IsAlone =:= true orelse hubex_node:close_channel_once(resource_locked,
        "l'ancienne connexion de ce lien lit encore / this link's earlier connection still reads").

%% Without a leader, the broker would list no consumer.
has_leader(Queue) ->
    amqqueue:get_type(Queue) =/= rabbit_quorum_queue orelse element(1, ra:members(amqqueue:get_pid(Queue), ?ASK_MS)) =:= ok.

%% Return whether the link's older consumers have given their messages back. RabbitMQ 4.2 goes on
%% listing those of a lost node, although it has taken their messages.
end_older(Queue, User, Link, Deadline) ->
    Older = [{Channel, Status} || {Channel, _, _, _, _, Status, Arguments, Owner} <- rabbit_amqqueue:consumers(Queue),
                                  Owner =:= User, lists:member(Link, Arguments)],
    [exit(Channel, kill) || {Channel, _} <- Older],
    case Older =/= [] andalso hubex_node:now_ms() < Deadline of
        true -> timer:sleep(?POLL_MS), end_older(Queue, User, Link, Deadline);
        false -> lists:all(fun({_, Status}) -> Status =:= suspected_down end, Older)
    end.

%% Return what `Work` returns, or `timeout`. A queue without a leader answers only after half a minute.
within(Ms, Work) ->
    {Pid, Monitor} = spawn_monitor(fun() -> exit(hubex_node:attempt(?MODULE, Work, failed)) end),
    receive
        {'DOWN', Monitor, _, _, Result} -> Result
    after Ms ->
        demonitor(Monitor, [flush]),
        exit(Pid, kill),
        timeout
    end.
