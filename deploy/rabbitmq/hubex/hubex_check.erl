%% Tells the balancer (deploy/haproxy) whether this node should have clients.
%%
%% Whoever connects gets one line, in the words of HAProxy's agent checks:
%%
%%   up #ok             The node sees a majority, and no other node sees more than it does.
%%   up #link cut       A peer is silent for this node but answers a third one, which should have the clients.
%%                      This node also hands it the queues that it leads: the only change that the check makes.
%%   down #no majority  The node can store nothing.
%%
%% Law: the answer comes from memory. It waits for no peer, queue or alarm (docs/concepts/broker.md#which-nodes-have-clients).
-module(hubex_check).
-export([run/0]).
-import(hubex_node, [now_ms/0]).

-define(DEFAULT_PORT, "15690").
-define(ROUND_MS, 500).
-define(PING_MS, 1000).
%% A link counts as cut, or as mended, when it has looked so for this long. A node that returns reaches its two peers
%% up to `net_setuptime` apart, and that must move nobody's clients.
-define(STEADY_MS, 5000).

run() ->
    spawn_link(fun() -> watch(false, now_ms()) end),
    listen().

%% ---- the answer ----------------------------------------------------------------------------------

listen() ->
    %% Load must not make a healthy node look frozen.
    process_flag(priority, high),
    Port = list_to_integer(os:getenv("HUBEX_CHECK_PORT", ?DEFAULT_PORT)),
    {ok, Listener} = gen_tcp:listen(Port, [{active, false}, {reuseaddr, true}, {backlog, 128} | address()]),
    answer(Listener).

%% Returns the address of the management listener, as options; without one, the check listens on all addresses too.
address() ->
    Listeners = [application:get_env(rabbitmq_management, Key, []) || Key <- [ssl_config, tcp_config]],
    case proplists:get_value(ip, lists:append(Listeners)) of
        undefined -> [];
        Text when is_list(Text) -> {ok, Address} = inet:parse_address(Text), [{ip, Address}];
        Address -> [{ip, Address}]
    end.

answer(Listener) ->
    case gen_tcp:accept(Listener) of
        {ok, Socket} ->
            {Peers, LinkCut} = persistent_term:get(?MODULE, {[], false}),
            gen_tcp:send(Socket, verdict(Peers, nodes(), LinkCut)),
            gen_tcp:close(Socket);
        {error, Reason} when Reason =/= closed ->
            timer:sleep(100)
    end,
    answer(Listener).

%% The majority is judged by Erlang's own connections (`net_ticktime`), so that slow pings never take out all nodes.
verdict(Peers, Connected, LinkCut) ->
    Lost = Peers -- Connected,
    if
        2 * length(Lost) >= length(Peers) + 1 -> "down #no majority\n";
        LinkCut -> "up #link cut\n";
        true -> "up #ok\n"
    end.

%% ---- the links -----------------------------------------------------------------------------------

%% `Since` is when the links last looked as `LinkCut` says. A look that fails must not end the answers.
watch(LinkCut, Since) ->
    {Cut, At} = try
        hubex_node:attempt(?MODULE, fun() -> look(LinkCut, Since) end, {LinkCut, Since})
    catch
        _:_ -> {LinkCut, Since}
    end,
    timer:sleep(?ROUND_MS),
    watch(Cut, At).

look(LinkCut, Since) ->
    Peers = hubex_node:members() -- [node()],
    Witnesses = witnesses(Peers),
    Looks = Witnesses =/= [],
    Now = now_ms(),
    {Cut, At} = if
        Looks =:= LinkCut -> {LinkCut, Now};
        Now - Since < ?STEADY_MS -> {LinkCut, Since};
        true -> logger:warning("hubex_check: link to a peer ~s", [if Looks -> "cut"; true -> "mended" end]), {Looks, Now}
    end,
    persistent_term:put(?MODULE, {Peers, Cut}),
    Cut andalso Looks andalso hand_over(hd(Witnesses)),
    {Cut, At}.

%% Returns the peers through which a silent peer answers. They are asked to try now, and not what they believe: for
%% some seconds they still list a node that is gone.
witnesses(Peers) ->
    Silent = lists:filter(fun is_silent/1, Peers),
    [Witness || Witness <- Peers -- Silent, lists:any(fun(Peer) -> answers([Witness, Peer]) end, Silent)].

%% Asks a witness to lead each Raft group that this node leads. Otherwise the two nodes that miss each other take the
%% lead from one another, and messages wait for up to the whole cut (measured on 4.2.5). The next round repeats what fails.
hand_over(Witness) ->
    [
        spawn(fun() -> ra:transfer_leadership(Leader, Heir) end)
     || {_, {_, Node} = Leader, Members} <- ra_leaderboard:overview(), Node =:= node(),
        {_, At} = Heir <- Members, At =:= Witness
    ].

%% A link under load answers late, but bytes arrive on it all the time. On a cut one none do.
is_silent(Peer) ->
    Before = received_packets(Peer),
    not answers([Peer]) andalso received_packets(Peer) =< Before.

received_packets(Peer) ->
    case in_time(fun() -> net_kernel:node_info(Peer, in) end) of
        {ok, Packets} -> Packets;
        _ -> 0
    end.

answers(Path) -> in_time(fun() -> ping(Path) end) =:= lists:last(Path).

%% In a process of its own, because a full connection suspends its sender whatever the timeout.
in_time(Ask) ->
    {Pid, Monitor} = spawn_monitor(fun() -> exit(Ask()) end),
    receive
        {'DOWN', Monitor, process, Pid, Answer} -> Answer
    after ?PING_MS ->
        exit(Pid, kill),
        demonitor(Monitor, [flush]),
        timeout
    end.

ping([Peer]) -> rpc:call(Peer, erlang, node, [], ?PING_MS);
ping([Witness, Peer]) -> rpc:call(Witness, rpc, call, [Peer, erlang, node, [], ?PING_MS], ?PING_MS).
