%% Answers the health check of the load balancer (deploy/haproxy): should clients use this node?
%%
%% Each connection gets one line, in the syntax of HAProxy's agent checks:
%%
%%   up #ok             The node sees a majority, and no other node sees more than it does.
%%   up #link cut       This node cannot reach a peer, but a third node (the "witness") can.
%%                      Clients should use the witness. This node also transfers the leadership of
%%                      its queues to the witness, which is the only change that this module makes.
%%   down #no majority  The node can store nothing.
%%
%% Invariant: the answer comes from memory. It never waits for a peer, a queue or an alarm
%% (docs/concepts/broker.md#which-nodes-have-clients).
-module(hubex_check).
-export([run/0]).
-import(hubex_node, [now_ms/0]).

-define(DEFAULT_PORT, "15690").
-define(ROUND_MS, 500).
-define(PING_MS, 1000).
%% A link counts as cut, or as restored, only after it has looked so for this long. A node that
%% returns reaches its two peers up to `net_setuptime` apart, and that must not move any clients.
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

%% Return the address of the management listener, as options for `gen_tcp:listen`. If that listener
%% has no address, the check listens on all addresses too.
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

%% Return the line for HAProxy. The majority is counted from Erlang's own connections
%% (`net_ticktime`), so that slow pings can never take all nodes out of service.
verdict(Peers, Connected, LinkCut) ->
    Lost = Peers -- Connected,
    if
        2 * length(Lost) >= length(Peers) + 1 -> "down #no majority\n";
        LinkCut -> "up #link cut\n";
        true -> "up #ok\n"
    end.

%% ---- the links -----------------------------------------------------------------------------------

%% Check the links to the peers, for ever. `Since` is the last time at which the links looked as
%% `LinkCut` says. A round that fails must not stop the answers to HAProxy.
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

%% Return the witnesses: the peers that can reach a peer which this node cannot reach. Each is asked
%% to send a ping now, because its own list of nodes has a lost node for some seconds more.
witnesses(Peers) ->
    Silent = lists:filter(fun is_silent/1, Peers),
    [Witness || Witness <- Peers -- Silent, lists:any(fun(Peer) -> answers([Witness, Peer]) end, Silent)].

%% Transfer to the witness the leadership of each Raft group that this node leads. Otherwise the two
%% nodes that cannot reach each other keep taking the leadership from one another, and messages may
%% wait as long as the link is cut. The next round retries a transfer that fails.
hand_over(Witness) ->
    [
        spawn(fun() -> ra:transfer_leadership(Leader, Heir) end)
     || {_, {_, Node} = Leader, Members} <- ra_leaderboard:overview(), Node =:= node(),
        {_, At} = Heir <- Members, At =:= Witness
    ].

%% Return whether a peer neither answers a ping nor sends anything. A busy link answers late, but
%% packets keep arriving on it; on a cut link, none arrive.
is_silent(Peer) ->
    Before = received_packets(Peer),
    not answers([Peer]) andalso received_packets(Peer) =< Before.

received_packets(Peer) ->
    case in_time(fun() -> net_kernel:node_info(Peer, in) end) of
        {ok, Packets} -> Packets;
        _ -> 0
    end.

answers(Path) -> in_time(fun() -> ping(Path) end) =:= lists:last(Path).

%% Return the result of `Ask`, or `timeout`. `Ask` runs in a process of its own, because a congested
%% connection between nodes suspends the sender, whatever the timeout of the call.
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
