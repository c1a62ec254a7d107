#!/usr/bin/env escript
%% Runs before the node starts. If its volume is empty, the other nodes first forget the node that had this name, so that it
%% joins as a new one; hubex_members.erl then gives it its queues. A node that they still count has forgotten its votes, and
%% its return closes their clients' connections.
%%
%% Law: an empty node starts only when a running cluster does not count it, or when all nodes are empty. Two empty nodes
%% never begin a new cluster beside a third that has messages. If the others go away after this check, the node waits for
%% them (nodes.conf).
-mode(compile).

-define(ASK_MS, 5000).
-define(ROUND_MS, 2000).

main([NodesFile, DataFolder]) ->
    Name = os:getenv("RABBITMQ_NODENAME"),
    filelib:is_dir(filename:join(DataFolder, Name)) andalso halt(0),
    {ok, Text} = file:read_file(NodesFile),
    {match, Named} = re:run(Text, "= (rabbit@\\S+)", [global, {capture, [1], binary}]),
    Own = list_to_atom(Name),
    listen(waiting_name(Own)),
    wait(Own, [binary_to_atom(Each) || [Each] <- Named] -- [Own], [], "").

%% Empty nodes know each other by this name. Both ends hear of a connection, so the first may go on at once.
waiting_name(Node) -> list_to_atom("empty@" ++ lists:last(string:split(atom_to_list(Node), "@"))).

listen(Name) ->
    os:cmd("epmd -daemon"),
    % The last port of RabbitMQ's tools, which the network policy opens.
    [application:set_env(kernel, Key, 35682) || Key <- [inet_dist_listen_min, inet_dist_listen_max]],
    net_kernel:monitor_nodes(true, [{node_type, all}]),
    % The tick is that of advanced.config.
    {ok, _} = net_kernel:start(Name, #{name_domain => longnames, hidden => true, net_ticktime => 10}).

wait(Own, Peers, SeenBefore, Said) ->
    Running = [Peer || Peer <- Peers, ask(Peer, rabbit, is_running, []) =:= true],
    Running =:= [] andalso [net_kernel:connect_node(waiting_name(Peer)) || Peer <- Peers],
    Seen = seen(SeenBefore),
    Unknown = [Peer || Peer <- Peers, not lists:member(waiting_name(Peer), Seen)],
    Counting = [Peer || Peer <- Running, counts(Peer, Own)],
    Why = if
        Counting =/= [] -> forget(hd(Counting), Own);
        Running =/= [] -> finish("it joins the cluster as a new node");
        Unknown =:= [] -> finish("so are all others: they form a new cluster");
        true -> io_lib:format("it waits until ~w run, or are empty too", [Unknown])
    end,
    Why =:= Said orelse say(Why),
    timer:sleep(?ROUND_MS),
    wait(Own, Peers, Seen, Why).

seen(Nodes) ->
    receive {nodeup, Node, _} -> seen(lists:usort([Node | Nodes])) after 0 -> Nodes end.

%% Returns whether the cluster or one of its quorum queues has this node as a member, and true if the peer does not say.
counts(Peer, Own) ->
    try
        Queues = erpc:call(Peer, rabbit_amqqueue, list_by_type, [rabbit_quorum_queue], ?ASK_MS),
        States = erpc:call(Peer, lists, map, [fun amqqueue:get_type_state/1, Queues], ?ASK_MS),
        [_ | _] = Nodes = erpc:call(Peer, rabbit_nodes, list_members, [], ?ASK_MS),
        lists:member(Own, Nodes ++ [Node || #{nodes := Members} <- States, Node <- Members])
    catch
        _:_ -> true
    end.

%% `shrink` does what an interrupted `forget_cluster_node` has left. Returns what to say.
forget(Peer, Own) ->
    Run = fun(Tool, Command) -> os:cmd(io_lib:format("~s -q -n ~s ~s ~s 2>&1", [Tool, Peer, Command, Own])) end,
    Told = Run("rabbitmqctl", "forget_cluster_node"),
    counts(Peer, Own) andalso Run("rabbitmq-queues", "shrink"),
    case counts(Peer, Own) of
        true -> io_lib:format("~s cannot forget it yet, which needs both other nodes: ~ts", [Peer, Told]);
        false -> "the cluster has forgotten the node that had this name"
    end.

ask(Peer, Module, Function, Arguments) -> rpc:call(Peer, Module, Function, Arguments, ?ASK_MS).

finish(Why) ->
    say(Why),
    halt(0).

say(Text) -> io:format("This node's volume is empty; ~ts.~n", [Text]).
