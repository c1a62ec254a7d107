%% Closes the connections of a client that publishes faster than its queue stores, on many channels at once.
%% See docs/concepts/broker.md#the-guard.
%%
%% RabbitMQ stops reading a channel when 432 of its publishes are not stored yet. It does not add up a user's channels, so
%% a hundred of them could hold 42 GiB.
%%
%% Invariant: a user's fullest channel does not count. So a user that publishes on one channel is never disconnected,
%% however long its queue has no leader.
-module(hubex_unstored).
-export([run/0]).

%% In the other channels of one user, on this node.
-define(MAX_BYTES, (128 * 1024 * 1024)).
%% Channels are measured each time the node has read so much.
-define(STEP_BYTES, (?MAX_BYTES div 8)).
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
        true -> maps:foreach(fun enforce/2, hubex_publishes:channels_by_user()), watch(Input);
        false -> watch(MeasuredAt)
    end.

enforce(_, [_]) ->
    ok;
enforce(User, Channels) ->
    Sizes = measure(Channels),
    lists:sum(Sizes) - lists:max(Sizes) > ?MAX_BYTES andalso close(User, Channels).

%% All are measured at once: on a flooded node each answer takes long, and one after the other would take seconds.
measure(Channels) ->
    Self = self(),
    Measurers = [spawn_urgent(fun() -> Self ! {self(), held_bytes(Channel)} end) || Channel <- Channels],
    [receive {Measurer, Bytes} -> Bytes end || Measurer <- Measurers].

%% A channel's mailbox lies outside its heap, where its size does not show it. It is read last, so that no body counts twice.
held_bytes(Channel) ->
    garbage_collect(Channel),
    HeapBytes = hubex_guard:size_bytes(Channel),
    HeapBytes + erlang:external_size(process_info(Channel, messages)).

%% A connection stops reading as soon as it is told, and gives the reason when its channels have ended. It is told directly:
%% rabbit_networking would first ask all nodes, while the flood goes on. Then it is told to end, since a flooder need not
%% answer. It is not killed, because it would then count against its user's limit of connections for ever.
close(User, Channels) ->
    hubex_publishes:delay_new_channels(User),
    Connections = lists:usort([proplists:get_value(connection, Facts)
                               || Channel <- Channels, {_, Facts} <- ets:lookup(channel_created, Channel)]),
    [spawn_urgent(fun() -> catch rabbit_reader:shutdown(Connection, ?WHY) end) || Connection <- Connections],
    [timer:kill_after(?KILL_CHANNEL_MS, Channel) || Channel <- Channels],
    [timer:send_after(?END_CONNECTION_MS, Connection, terminate_connection) || Connection <- Connections],
    hubex_guard:report_closed(User).

spawn_urgent(Work) -> spawn_opt(Work, [link, {priority, high}]).
