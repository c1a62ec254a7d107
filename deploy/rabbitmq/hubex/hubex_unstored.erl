%% Closes the connections of a client that publishes, on many channels at once, faster than its
%% queue can store. See docs/concepts/broker.md#the-guard.
%%
%% RabbitMQ stops reading from a channel when 432 of its publishes are not stored yet. It does not
%% add up the channels of a user, so a hundred channels could hold 42 GiB. A connection also keeps an
%% unfinished body for each of its 2 047 channels, for as long as the client withholds the rest.
%%
%% Invariant: a user's fullest channel does not count. So a user that publishes on one channel is
%% never disconnected, however long its queue has no leader.
-module(hubex_unstored).
-export([run/0]).

%% The most bytes that one user may hold on this node, in all its channels but the fullest. It
%% may hold as much again in unfinished bodies.
-define(MAX_BYTES, (128 * 1024 * 1024)).
%% Channels are measured each time the node has read this many more bytes.
-define(STEP_BYTES, (?MAX_BYTES div 8)).
%% A channel or a connection takes up to this much for itself, which does not count. Spring AMQP opens
%% a channel for each unconfirmed message.
-define(IDLE_BYTES, (32 * 1024)).
-define(ROUND_MS, 100).
-define(KILL_CHANNEL_MS, 500).
-define(END_CONNECTION_MS, 1000).
-define(WHY, "trop de publications en cours : attendez les confirmations / too many publishes under way: wait for confirms").

run() ->
    process_flag(priority, high),
    watch(0).

watch(MeasuredAt) ->
    timer:sleep(?ROUND_MS),
    {{input, Input}, _} = statistics(io),
    case Input - MeasuredAt >= ?STEP_BYTES andalso rabbit:is_running() of
        true ->
            maps:foreach(fun enforce/2, hubex_publishes:channels_by_user()),
            maps:foreach(fun enforce_unfinished/2, connections_by_user()),
            watch(Input);
        false ->
            watch(MeasuredAt)
    end.

enforce(_, [_]) ->
    ok;
enforce(User, Channels) ->
    Sizes = measure(Channels),
    lists:sum(Sizes) - lists:max(Sizes) > ?MAX_BYTES andalso close(User, Channels).

%% The first sum includes garbage, and only spares most users the slower measurement.
enforce_unfinished(User, Connections) ->
    lists:sum(lists:map(fun hubex_guard:size_bytes/1, Connections)) > ?MAX_BYTES andalso
        lists:sum(measure(Connections)) > ?MAX_BYTES andalso
        close(User, [Channel || {Channel, Facts} <- ets:tab2list(channel_created),
                                lists:member(proplists:get_value(connection, Facts), Connections)]).

connections_by_user() ->
    Rows = [Row || {Connection, _} = Row <- ets:tab2list(connection_created), node(Connection) =:= node()],
    maps:groups_from_list(fun({_, Facts}) -> proplists:get_value(user, Facts) end, fun({Connection, _}) -> Connection end, Rows).

%% Return the bytes that each channel or connection holds. They are measured in parallel: on a flooded
%% node each answer is slow, and measuring them in turn would take seconds.
measure(Pids) ->
    Self = self(),
    Measurers = [spawn_urgent(fun() -> Self ! {self(), held_bytes(Pid)} end) || Pid <- Pids],
    [receive {Measurer, Bytes} -> Bytes end || Measurer <- Measurers].

%% Return the bytes of a process with its mailbox. The mailbox is outside the heap, so the size of
%% the process does not include it. The mailbox is read last, so that no body counts twice.
held_bytes(Pid) ->
    garbage_collect(Pid),
    HeapBytes = hubex_guard:size_bytes(Pid),
    max(0, HeapBytes + erlang:external_size(process_info(Pid, messages)) - ?IDLE_BYTES).

%% Close the connections of these channels. A connection stops reading as soon as it is asked to
%% shut down, and sends the reason to the client when its channels have ended.
%%
%% The request goes directly to the connection: rabbit_networking would first ask all nodes, while
%% the flood goes on. Later the connection is ordered to terminate, because a flooding client may
%% never answer. It is not killed, because it would then count against its user's connection limit
%% for ever.
close(User, Channels) ->
    hubex_publishes:delay_new_channels(User),
    Connections = lists:usort([proplists:get_value(connection, Facts)
                               || Channel <- Channels, {_, Facts} <- ets:lookup(channel_created, Channel)]),
    [spawn_urgent(fun() -> catch rabbit_reader:shutdown(Connection, ?WHY) end) || Connection <- Connections],
    [timer:kill_after(?KILL_CHANNEL_MS, Channel) || Channel <- Channels],
    [timer:send_after(?END_CONNECTION_MS, Connection, terminate_connection) || Connection <- Connections],
    hubex_guard:report_closed(User).

spawn_urgent(Work) -> spawn_opt(Work, [link, {priority, high}]).
