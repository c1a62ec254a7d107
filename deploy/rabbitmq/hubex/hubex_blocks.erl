%% Refuses the reads and publishes of each client that a hub's directory blocks, whatever its
%% permissions say. An import of older definitions brings permissions back, but no older directory.
%% See docs/concepts/broker.md#blocked-clients.
%%
%% Invariant: only a login that is a hub's client waits or is refused, and only for the inboxes and
%% routing keys of a blocked client. No refusal rests on an old reading while a new one can be had.
%%
%% hubex_node calls `start` before the node boots, so that no client is served without the
%% module. Only `run` and `report` may use the facts of hubex_node.
%%
%% It relies on the ETS table `consumer_created`, on the layout of the records `content`,
%% `basic.consume`, `basic.get` and `basic.publish`, and on a quorum queue's command `peek`.
-module(hubex_blocks).
-behaviour(rabbit_channel_interceptor).
-export([start/0, run/0, description/0, init/1, applies_to/0, intercept/3]).
-import(hubex_node, [now_ms/0]).

-define(READER, hubex_blocks_reader).
%% Unlike the directory's stream, this queue is synced to disk, so no power cut takes an unblock back.
-define(COPY, <<"hub.directory.copy">>).
-define(COPY_POLICY, <<"hub-directory-copy">>).
-define(ENTRANCE, <<"hubsante">>).
-define(KINDS, [<<"message">>, <<"ack">>, <<"info">>]).
%% The positions of fields in RabbitMQ's records `content` and `P_basic`.
-define(PROPERTIES, 3).
-define(BODY_PARTS, 6).
-define(HEADERS, 4).

-define(ROUND_MS, 1000).
-define(POLL_MS, 50).
-define(ASK_MS, 2000).
-define(START_MAX_MS, 30000).

%% ---- for health ----------------------------------------------------------------------------------

run() ->
    spawn_link(fun report/0),
    hubex_node:intercept_channels(?MODULE, [{consumer_created, 7}]).

report() ->
    is_pid(whereis(?READER)) orelse begin
        hubex_node:report_broken(?MODULE, "its reader of the directory has ended"),
        start()
    end,
    phase() =:= unread andalso
        hubex_node:report_broken(?MODULE, "it has not read the directory, so only their permissions keep blocked clients out"),
    timer:sleep(?ROUND_MS),
    report().

%% ---- the channels --------------------------------------------------------------------------------

description() -> [{description, <<"Keeps a hub's blocked clients out">>}].

init(Channel) -> try {rabbit_channel:get_vhost(Channel), rabbit_channel:get_user(Channel)} catch error:_ -> {<<>>, none} end.

%% The list is empty on purpose; hubex_consumers.erl explains why.
applies_to() -> [].

intercept({'channel.open', _} = Method, Content, {Vhost, Login}) ->
    phase() =:= starting andalso hubex_node:is_client(Login, Vhost) andalso wait_while_starting(now_ms() + ?START_MAX_MS),
    {Method, Content};
intercept({'basic.consume', _, Queue, _, _, _, _, _, _} = Method, Content, Who) ->
    refuse_if_blocked([{inbox, Queue}], Who),
    {Method, Content};
intercept({'basic.get', _, Queue, _} = Method, Content, Who) ->
    refuse_if_blocked([{inbox, Queue}], Who),
    {Method, Content};
intercept({'basic.publish', _, ?ENTRANCE, Key, _, _} = Method, Content, {Vhost, _} = Who) ->
    case map_size(blocked(Vhost)) of
        0 ->
            {Method, Content};
        _ ->
            {Decoded, Copies} = with_keys_of_copies(Content),
            refuse_if_blocked([{key, Each} || Each <- [Key | Copies]], Who),
            {Method, Decoded}
    end;
intercept(Method, Content, _) ->
    {Method, Content}.

wait_while_starting(Deadline) ->
    phase() =:= starting andalso now_ms() < Deadline andalso begin timer:sleep(?POLL_MS), wait_while_starting(Deadline) end.

%% The headers CC and BCC route a message too. Those that cannot be decoded are left for the channel to refuse.
with_keys_of_copies(Content) ->
    try
        Decoded = rabbit_binary_parser:ensure_content_decoded(Content),
        {Decoded, [Key || Key <- rabbit_basic:header_routes(element(?HEADERS, element(?PROPERTIES, Decoded)))]}
    catch
        _:_ -> {Content, []}
    end.

refuse_if_blocked(Names, {Vhost, Login}) ->
    IsBlocked = fun() -> Blocked = blocked(Vhost), lists:any(fun(Name) -> is_map_key(Name, Blocked) end, Names) end,
    % An unblocked client has its permissions back sooner than the next round comes.
    IsBlocked() andalso hubex_node:is_client(Login, Vhost) andalso begin ask_for_a_round(), IsBlocked() end
        andalso hubex_node:close_channel_once(access_refused, "ce client est suspendu / this client is blocked").

ask_for_a_round() ->
    Alias = monitor(process, ?READER, [{alias, reply_demonitor}]),
    catch ?READER ! {read, Alias},
    receive
        {Alias, done} -> ok;
        {'DOWN', Alias, _, _, _} -> ok
    after ?ASK_MS ->
        demonitor(Alias, [flush]),
        receive {Alias, done} -> ok after 0 -> ok end
    end.

%% Return `starting` while clients wait, `unread` if they have waited in vain, or `read`.
phase() -> persistent_term:get({?MODULE, phase}, starting).

%% Return a map that has `{inbox, Name}` and `{key, RoutingKey}` of a vhost's blocked clients.
blocked(Vhost) -> maps:get(Vhost, persistent_term:get(?MODULE, #{}), #{}).

%% ---- the reader ----------------------------------------------------------------------------------

start() -> register(?READER, spawn(fun() -> await_broker(#{}) end)).

await_broker(Readings) ->
    persistent_term:put({?MODULE, phase}, starting),
    case rabbit:is_running() of
        true -> follow(Readings, now_ms() + ?START_MAX_MS, []);
        false -> timer:sleep(?POLL_MS), await_broker(Readings)
    end.

%% `Before` has the last reading of each hub's directory, by the name of its queue. A reading is
%% `{the position in the queue's log, the blocked names by vhost}`.
follow(Before, Deadline, Askers) ->
    {IsWhole, Readings} = try read_all(Before) catch exit:_ -> {false, Before}; error:badarg -> {false, Before} end,
    Readings =:= Before orelse put_in_force([Names || _ := {_, Names} <- Readings]),
    IsWhole andalso persistent_term:put({?MODULE, phase}, read),
    phase() =:= starting andalso now_ms() > Deadline andalso persistent_term:put({?MODULE, phase}, unread),
    Waiting = case IsWhole of true -> [Alias ! {Alias, done} || Alias <- Askers], []; false -> Askers end,
    PauseMs = case phase() =:= starting orelse Waiting =/= [] of true -> ?POLL_MS; false -> ?ROUND_MS end,
    Next = receive {read, First} -> [First | askers()] after PauseMs -> [] end,
    case rabbit:is_running() of
        true -> follow(Readings, Deadline, lists:sublist(Next ++ Waiting, 1000));
        false -> await_broker(Readings)
    end.

askers() -> receive {read, Alias} -> [Alias | askers()] after 0 -> [] end.

%% Return whether every directory has answered, and the readings. One that has not keeps its last reading, and
%% so does one whose queue is emptied or deleted. The policy tells a hub's queue from another application's.
read_all(Before) ->
    Names = [{resource, Vhost, queue, ?COPY} || Vhost <- rabbit_vhost:list_names()],
    Answers = #{Name => read(amqqueue:get_pid(Queue), maps:get(Name, Before, {none, #{}}))
                || Name <- Names, {Queue, Policy} <- [hubex_node:policy(Name)], Policy =:= ?COPY_POLICY orelse is_map_key(Name, Before)},
    {not lists:keymember(old, 1, maps:values(Answers)),
     maps:merge(maps:with(Names, Before), #{Name => Reading || Name := {_, Reading} <- Answers})}.

%% Return `{new, Reading}`, or `{old, Last}` if the queue does not answer or a router holds its message.
read(Member, {Position, _} = Last) ->
    case overview(Member) of
        {_, 0, _} -> {new, Last};
        {_, 1, Position} -> {new, Last};
        {Leader, 1, Now} ->
            case ra:aux_command(Leader, {peek, 1}) of
                {ok, {_, Message}} -> try {new, {Now, blocked_in(rabbit_json:decode(body(Message)))}} catch error:_ -> {old, Last} end;
                _ -> {old, Last}
            end;
        _ -> {old, Last}
    end.

%% Return a queue's leader, its number of messages and the position of the first, or `none`. The position
%% has the log's id, because a queue that is made again counts from the start. A member that has just started
%% may be behind, so a consistent query, whose answer does not matter, first finds a leader that is not.
overview(Member) ->
    maybe
        {ok, _, Leader} ?= ra:consistent_query(Member, {erlang, is_list, []}, ?ASK_MS),
        {ok, #{uid := Log, machine := #{num_messages := Count} = Machine}, _} ?= ra:member_overview(Leader, ?ASK_MS),
        {Leader, Count, {Log, maps:get(smallest_raft_index, Machine)}}
    else
        _ -> none
    end.

body(Message) ->
    Content = mc:protocol_state(mc:prepare(read, mc:convert(mc_amqpl, Message))),
    iolist_to_binary(lists:reverse(element(?BODY_PARTS, Content))).

%% Return the blocked names by vhost. `Version` is that of router/core/directory/version.py. Older
%% definitions may have a client's former key.
blocked_in(#{<<"content">> := Content} = Version) ->
    {Blocked, Others} = lists:partition(fun(Client) -> maps:get(<<"blocked">>, Client, false) end, maps:get(<<"client">>, Content, [])),
    Ids = [Id || #{<<"id">> := Id} <- Blocked],
    Former = [Client || #{<<"client">> := #{<<"id">> := Id} = Client} <- maps:get(<<"former">>, Version, []), lists:member(Id, Ids)],
    Names = maps:without(lists:flatmap(fun names/1, Others), maps:from_keys(lists:flatmap(fun names/1, Blocked ++ Former), blocked)),
    #{Vhost => Names || #{<<"name">> := Vhost} <- maps:get(<<"vhost">>, Content, [])}.

%% Return a client's inboxes and routing keys, in both naming schemes of router/names.py. The `$` of a
%% permission's pattern also lets a key pass that ends in a line feed.
names(#{<<"id">> := Id} = Client) ->
    Key = maps:get(<<"key">>, Client, Id),
    Keys = [Key | [<<Key/binary, ".out.", Kind/binary>> || Kind <- ?KINDS]],
    [{inbox, <<Id/binary, Middle/binary, Kind/binary>>} || Middle <- [<<".">>, <<".in.">>], Kind <- ?KINDS]
        ++ [{key, <<Each/binary, End/binary>>} || Each <- Keys, End <- [<<>>, <<"\n">>]].

put_in_force(OfEachHub) ->
    All = lists:foldl(fun(Next, Sum) -> maps:merge_with(fun(_, Some, More) -> maps:merge(Some, More) end, Sum, Next) end, #{}, OfEachHub),
    persistent_term:put(?MODULE, #{Vhost => Names || Vhost := Names <- All, map_size(Names) > 0}),
    % hubex_publishes and the tables are missing only before any client is served.
    try end_blocked_consumers() catch error:_ -> ok end.

%% A client may have subscribed while the directory was unread.
end_blocked_consumers() ->
    Reading = [Channel || [Vhost, Queue, Channel] <- ets:match(consumer_created, {{{resource, '$1', queue, '$2'}, '$3', '_'}, '_', '_', '_', '_', '_', '_'}),
                          is_map_key({inbox, Queue}, blocked(Vhost))],
    [exit(Channel, kill) || Reading =/= [], _ := Channels <- hubex_publishes:channels_by_user(), Channel <- Channels, lists:member(Channel, Reading)].
