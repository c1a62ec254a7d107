%% Removes the consumers of a lost node from the hub's queues, so that other consumers get their
%% messages. RabbitMQ 4.3 waits a minute before it does so, and may then keep a dead consumer for
%% ever. See docs/concepts/broker.md#consumers-of-a-lost-node.
%%
%% Invariant: the module only removes consumers; their unacknowledged messages return to their
%% places in the queue. The channel of a removed consumer is closed as soon as any node can reach
%% it, so that no client believes that it is still subscribed.
-module(hubex_failover).
-export([run/0, close_when_reached/2]).

-define(ROUND_MS, 1000).
%% How long the module keeps checking after its start, and after a node came or went. During that
%% time, queues elect leaders and replay their logs.
-define(UNSETTLED_MS, 300000).
-define(ASK_MS, 1000).

run() ->
    net_kernel:monitor_nodes(true),
    watch(hubex_node:now_ms()).

watch(ChangedAt) ->
    Members = hubex_node:members(),
    Absent = Members -- [node() | nodes()],
    % Without a majority, it is this node that is lost.
    2 * length(Absent) < length(Members)
        andalso (Absent =/= [] orelse hubex_node:now_ms() - ChangedAt < ?UNSETTLED_MS)
        andalso look(),
    receive
        {Event, _} when Event =:= nodeup; Event =:= nodedown -> watch(hubex_node:now_ms())
    after ?ROUND_MS ->
        watch(ChangedAt)
    end.

look() ->
    Consumers = [Consumer || Server <- hubex_node:queue_members(), maps:get(state, ra:key_metrics(Server)) =:= leader,
                             Consumer <- consumers(Server)],
    ByNode = maps:groups_from_list(fun(#{channel := Channel}) -> node(Channel) end, Consumers),
    [remove(Node, lost(Node, Its)) || {Node, Its} <- maps:to_list(ByNode)].

%% Return the consumers of a queue. A queue that does not answer is asked again in the next round.
consumers(Server) ->
    Query = fun(State) -> {rabbit_fifo:query_consumers(State), delays_nacks(State)} end,
    [maps:put(delays_nacks, DelaysNacks, consumer(Server, Row))
     || {ok, {_, {Rows, DelaysNacks}}, _} <- [catch ra:local_query(Server, Query, ?ASK_MS)],
        Row <- maps:values(Rows)].

%% Return whether a queue delays nacked messages. One whose state is still of RabbitMQ 4.2 does not.
delays_nacks(State) ->
    case catch rabbit_fifo:overview(State) of
        #{config := #{delayed_retry := Delay}} -> Delay =/= disabled;
        _ -> false
    end.

%% Describe a consumer. A consumer that is both active and `suspected_down` is stuck: it was
%% suspected twice, and the queue will never deliver to it again.
consumer(Server, {Channel, Tag, _, _, IsActive, Status, _, _}) ->
    #{server => Server, channel => Channel, tag => Tag, is_stuck => IsActive andalso Status =:= suspected_down}.

%% Return those consumers of a node that cannot receive messages. A node that is connected but slow
%% keeps all its consumers.
lost(Node, Consumers) ->
    case lists:member(Node, [node() | nodes()]) andalso rpc:call(Node, erlang, processes, [], ?ASK_MS) of
        false ->
            Consumers;
        {badrpc, _} ->
            [];
        Pids ->
            Living = maps:from_keys(Pids, true),
            [Each || #{channel := Channel, is_stuck := IsStuck} = Each <- Consumers, IsStuck orelse not is_map_key(Channel, Living)]
    end.

%% Remove consumers from their queues, and have their channels closed. Every remaining node tries to
%% close the channels, so that they are closed even if one of those nodes restarts.
remove(_, []) ->
    ok;
remove(Node, Consumers) ->
    logger:warning("hubex_failover: removing ~b consumers of ~s", [length(Consumers), Node]),
    Channels = lists:usort([Channel || #{channel := Channel} <- Consumers]),
    erpc:multicast([node() | nodes()], ?MODULE, close_when_reached, [Node, Channels]),
    [ra:pipeline_command(Server, removal(Consumer)) || #{server := Server} = Consumer <- Consumers].

%% Return the command that removes a consumer. A queue treats the messages of a removed consumer as
%% nacked, so an inbox would delay them and let later ones overtake. An inbox is therefore told that
%% the channel has ended. That counts against a delivery limit, which only the other queues have.
removal(#{delays_nacks := true, channel := Channel}) ->
    {down, Channel, noproc};
removal(#{tag := Tag, channel := Channel}) ->
    rabbit_fifo:make_checkout({Tag, Channel}, remove, #{}).

%% Kill channels, and thereby their connections. A signal that is sent over a failing link is lost,
%% so retry until the other node confirms each kill.
close_when_reached(Node, Channels) ->
    case lists:member(Node, [node() | nodes()])
        andalso lists:all(fun(Channel) -> rpc:call(Node, erlang, exit, [Channel, kill], ?ASK_MS) =:= true end, Channels)
    of
        true -> ok;
        false -> timer:sleep(?ROUND_MS), close_when_reached(Node, Channels)
    end.
