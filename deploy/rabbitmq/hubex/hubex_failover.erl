%% Takes the consumers of a lost node off the hub's queues, so that others get their messages. RabbitMQ 4.3 waits a minute
%% for that, and may then keep a dead consumer for good. See docs/concepts/broker.md#consumers-of-a-lost-node.
%%
%% Law: it removes consumers only; what they held goes back to its place in the queue. A channel that has outlived its
%% consumer is closed as soon as any node reaches it, so that no client believes that it is still subscribed.
-module(hubex_failover).
-export([run/0, close_when_reached/2]).

-define(ROUND_MS, 1000).
%% After the start, and after a node came or went, queues elect leaders and replay their logs.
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

%% A queue that does not answer is asked again in the next round.
consumers(Server) ->
    [consumer(Server, Row)
     || {ok, {_, Rows}, _} <- [catch ra:local_query(Server, fun(State) -> rabbit_fifo:query_consumers(State) end, ?ASK_MS)],
        Row <- maps:values(Rows)].

%% One that is both active and suspected was suspected twice, and the queue will never serve it again.
consumer(Server, {Channel, Tag, _, _, IsActive, Status, _, _}) ->
    #{server => Server, channel => Channel, tag => Tag, is_stuck => IsActive andalso Status =:= suspected_down}.

%% Return the consumers of a node that cannot get messages. A node that is connected and slow keeps its own.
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

%% Each node that is left remembers the channels, so that the restart of one does not spare them.
remove(_, []) ->
    ok;
remove(Node, Consumers) ->
    logger:warning("hubex_failover: removing ~b consumers of ~s", [length(Consumers), Node]),
    Channels = lists:usort([Channel || #{channel := Channel} <- Consumers]),
    erpc:multicast([node() | nodes()], ?MODULE, close_when_reached, [Node, Channels]),
    [ra:pipeline_command(Server, rabbit_fifo:make_checkout({Tag, Channel}, remove, #{}))
     || #{server := Server, tag := Tag, channel := Channel} <- Consumers].

%% End channels, and thereby their connections. A signal that is sent on a dying link is lost, so this waits for proof.
close_when_reached(Node, Channels) ->
    case lists:member(Node, [node() | nodes()])
        andalso lists:all(fun(Channel) -> rpc:call(Node, erlang, exit, [Channel, kill], ?ASK_MS) =:= true end, Channels)
    of
        true -> ok;
        false -> timer:sleep(?ROUND_MS), close_when_reached(Node, Channels)
    end.
