#!/usr/bin/env escript
%%! -proto_dist inet_tls -ssl_dist_optfile /etc/rabbitmq/hubex/cluster-tls.config
%% Runs before the node starts. If its volume is empty, the other nodes first forget the node that had this name, so that it
%% joins as a new one; hubex_members.erl then gives it its queues. A node that they still count has forgotten its votes, and
%% its return closes their clients' connections.
%%
%% Invariant: an empty node starts only when a running cluster does not count it, or when all nodes are empty. Two empty nodes
%% never begin a new cluster beside a third that has messages. If the others go away after this check, the node waits for
%% them (nodes.conf).
-mode(compile).

-define(ROUND_MS, 2000).
-define(FORMATION_SECONDS, 300).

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
    Running = [Peer || Peer <- Peers, is_running(Peer)],
    Running =:= [] andalso [net_kernel:connect_node(waiting_name(Peer)) || Peer <- Peers],
    Seen = seen(SeenBefore),
    Unknown = [Peer || Peer <- Peers, not lists:member(waiting_name(Peer), Seen)],
    Counting = [Peer || Peer <- Running, counts(Peer, Own)],
    Why = if
        Counting =/= [] -> forget(hd(Counting), Own);
        Running =/= [] -> finish("it joins the cluster as a new node");
        Unknown =:= [] -> form_cluster(Own, Peers);
        true -> io_lib:format("it waits until ~w run, or are empty too", [Unknown])
    end,
    Why =:= Said orelse say(Why),
    timer:sleep(?ROUND_MS),
    wait(Own, Peers, Seen, Why).

%% Three empty nodes that start together may hear different peers first, and form two clusters. So the first two form the
%% cluster, and the third joins it.
form_cluster(Own, Peers) ->
    FirstTwo = lists:sublist(lists:sort([Own | Peers]), 2),
    lists:member(Own, FirstTwo) andalso finish("so are all others: it forms a new cluster"),
    say(io_lib:format("so are all others: it waits until ~w have formed a new cluster", [FirstTwo])),
    await_running(FirstTwo, erlang:monotonic_time(second) + ?FORMATION_SECONDS),
    finish("it starts as a new node").

%% The wait has an end, because one of the first two needs this node as its peer if the other's pod has restarted meanwhile.
await_running(Nodes, DeadlineSeconds) ->
    case lists:all(fun is_running/1, Nodes) orelse erlang:monotonic_time(second) > DeadlineSeconds of
        true -> ok;
        false ->
            timer:sleep(?ROUND_MS),
            await_running(Nodes, DeadlineSeconds)
    end.

seen(Nodes) ->
    receive {nodeup, Node, _} -> seen(lists:usort([Node | Nodes])) after 0 -> Nodes end.

%% A tool takes a second to start, so it asks only a peer that is there.
is_running(Peer) -> net_kernel:connect_node(Peer) andalso element(1, run("rabbitmq-diagnostics", Peer, "check_running")) =:= ok.

%% Returns whether the cluster or one of its quorum queues has this node as a member, and true if the peer does not say.
counts(Peer, Own) ->
    try
        #{<<"disk_nodes">> := [_ | _] = Nodes} = ask(Peer, "cluster_status"),
        lists:member(atom_to_binary(Own), Nodes) orelse lists:member(atom_to_binary(Own), members_of_queues(Peer))
    catch
        _:_ -> true
    end.

members_of_queues(Peer) ->
    [Node || #{<<"name">> := Vhost} <- ask(Peer, "list_vhosts"),
             #{<<"type">> := <<"quorum">>} = Queue <- ask(Peer, ["list_queues type members -p ", quoted(Vhost)]),
             Node <- maps:get(<<"members">>, Queue)].

%% The command takes the node out of the queues first, also when it is repeated. Returns what to say.
forget(Peer, Own) ->
    case run("rabbitmqctl", Peer, ["forget_cluster_node ", atom_to_list(Own)]) of
        {ok, _} -> "the cluster has forgotten the node that had this name";
        {error, Told} -> io_lib:format("~s cannot forget it yet, which needs both other nodes: ~ts", [Peer, Told])
    end.

ask(Peer, Command) ->
    {ok, Text} = run("rabbitmqctl", Peer, [Command, " --formatter json 2>/dev/null"]),
    json:decode(unicode:characters_to_binary(Text)).

quoted(Word) -> [$', string:replace(Word, "'", "'\\''", all), $'].

%% Returns `ok` or `error`, with what the tool printed.
run(Tool, Peer, Command) ->
    case string:split(os:cmd(io_lib:format("~s -q -n ~s ~ts; printf =$?", [Tool, Peer, Command])), "=", trailing) of
        [Told, "0"] -> {ok, Told};
        [Told, _] -> {error, Told}
    end.

finish(Why) ->
    say(Why),
    halt(0).

say(Text) -> io:format("This node's volume is empty; ~ts.~n", [Text]).
