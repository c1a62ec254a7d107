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
%% The most returned messages that are sorted. This is the largest prefetch that the broker grants.
-define(SORT_MAX_MESSAGES, 2000).
-define(SORT_TAG, <<"hubex-order">>).

%% The broker checks the login's permission only after its interceptors.
before_subscription(Name, Login, Arguments) ->
    case hubex_node:policy(Name) of
        {Queue, Policy} ->
            Link = lists:keyfind(?LINK_ARGUMENT, 1, Arguments),
            Link =/= false andalso hubex_node:may(Login, read, Name) andalso take_over(Queue, element(2, Login), Link),
            delays_nacks(Queue, Policy) andalso hubex_node:may(Login, read, Name) andalso
                within(?ASK_MS, fun() -> end_delays(Queue), sort_returned(Queue) end);
        none ->
            ok
    end.

delays_nacks(Queue, <<"hub-", _/binary>>) -> rabbit_policy:get(<<"delayed-retry-type">>, Queue) =/= undefined;
delays_nacks(_, _) -> false.

%% A reader that stops cleanly gives back what it has prefetched, which the queue takes for nacks.
%% The module is looked up, because RabbitMQ 4.2 has neither the delay nor this function.
end_delays(Queue) ->
    Type = amqqueue:get_type(Queue),
    Type:retry_delayed(Queue, all).

%% Returned messages wait in the order of their return, and a library that cancels gives back the
%% newest ones first. But the queue sorts by age the messages that one command delays. So take the
%% returned ones, and give them back: first the cases, and then the positions.
sort_returned(Queue) ->
    case ra:leader_query(amqqueue:get_pid(Queue), {rabbit_fifo, overview, []}) of
        {ok, {_, Overview}, Leader} ->
            #{num_ready_messages_return := Count, num_active_consumers := Consumers} = Overview,
            Consumers =:= 0 andalso Count > 1 andalso Count =< ?SORT_MAX_MESSAGES andalso sort(Queue, Leader, Count);
        {_, _WhyNoLeader} ->
            false
    end.

sort(Queue, Leader, Count) ->
    {Consumer, Priorities} = take(Queue, Leader, Count),
    {Positions, Cases} = lists:partition(fun({_, Priority}) -> Priority =:= 0 end, Priorities),
    [give_back(Queue, Leader, Consumer, proplists:get_keys(Each)) || Each <- [Cases, Positions], Each =/= []].

%% Return a cancelled consumer that holds the first messages, and the id and the priority of each.
take(Queue, Leader, Count) ->
    {ok, Idle} = rabbit_quorum_queue:init(Queue),
    {ok, #{key := Consumer}, Client} = rabbit_fifo_client:checkout(?SORT_TAG, {simple_prefetch, Count}, #{}, Idle),
    {ok, {ok, Held}, _} = ra:process_command(Leader, rabbit_fifo:make_checkout({?SORT_TAG, self()}, cancel, #{})),
    {Consumer, receive_priorities(Client, maps:get(num_checked_out, Held, 0))}.

receive_priorities(_, 0) ->
    [];
receive_priorities(Client, Missing) ->
    receive
        {'$gen_cast', {queue_event, Name, {From, Event}}} ->
            {ok, Next, Actions} = rabbit_fifo_client:handle_ra_event(Name, From, Event, Client),
            Arrived = [{Id, mc:priority(Message)} || {deliver, _, _, Messages} <- Actions, {_, _, Id, _, Message} <- Messages],
            Arrived ++ receive_priorities(Next, Missing - length(Arrived))
    end.

give_back(Queue, Leader, Consumer, Ids) ->
    ra:process_command(Leader, rabbit_fifo:make_return(Consumer, Ids)),
    end_delays(Queue).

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
%% The process has ended by then, so the queue takes back what it held before the subscription comes.
within(Ms, Work) ->
    {Pid, Monitor} = spawn_monitor(fun() -> exit(hubex_node:attempt(?MODULE, Work, failed)) end),
    receive
        {'DOWN', Monitor, _, _, Result} -> Result
    after Ms ->
        exit(Pid, kill),
        receive {'DOWN', Monitor, _, _, _} -> timeout end
    end.
