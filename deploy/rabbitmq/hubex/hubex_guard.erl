%% Closes a client's connections before the client raises the memory alarm, which would block all
%% publishers. See docs/concepts/broker.md#the-guard.
%%
%% RabbitMQ has no limit in bytes for three things, which this module measures:
%%
%% - Unsent deliveries, which a client has not read from its socket yet.
%% - Unstored publishes. RabbitMQ stops reading from a channel when 432 of its publishes are not
%%   stored yet. It does not add up the channels of a user, so a hundred channels could hold 42 GiB.
%%   Other methods wait in a busy channel without any limit, and count as unstored publishes here.
%% - Unfinished bodies. A connection keeps one for each of its 2 047 channels, for as long as the
%%   client withholds the rest.
%%
%% Invariants: a message that was confirmed and not acknowledged stays in its queue. A user that
%% publishes on one channel is never disconnected for that, however long its queue has no leader.
%%
%% It relies on the ETS tables `channel_created` and `connection_created`. A channel and its writer
%% process must have the same supervisor.
-module(hubex_guard).
-export([run/0]).

-define(MIB, (1024 * 1024)).
%% Unsent deliveries of all users together may always take this much, however short memory is.
-define(UNSENT_MIN_BYTES, (32 * ?MIB)).
%% A process that is smaller than this is not counted.
-define(SMALL_BYTES, (64 * 1024)).
%% Deliveries are measured each time the node's input or its binary memory changes by this much.
-define(UNSENT_STEP_BYTES, (2 * ?MIB)).
%% The most bytes of unstored publishes that one user may hold on this node, besides the bodies in
%% its fullest channel. It may hold as much again in unfinished bodies.
-define(UNSTORED_MAX_BYTES, (128 * ?MIB)).
-define(CHANNEL_MAX_PUBLISHES, 432).
%% Publishes are measured each time the node has read this many more bytes.
-define(UNSTORED_STEP_BYTES, (?UNSTORED_MAX_BYTES div 8)).
%% A channel or a connection takes up to this much for itself, which does not count. Spring AMQP opens
%% a channel for each unconfirmed message.
-define(IDLE_BYTES, (32 * 1024)).
-define(KILL_CHANNEL_MS, 500).
-define(END_CONNECTION_MS, 1000).
-define(ROUND_MS, 100).
%% How long `hubex health` shows that a user was disconnected.
-define(TOLD_SECONDS, 300).

run() ->
    process_flag(priority, high),
    spawn_urgent(fun() -> watch_publishes(0) end),
    watch_deliveries({0, 0}, #{}, #{}).

%% ---- unsent deliveries ---------------------------------------------------------------------------

watch_deliveries({InputThen, BinariesThen} = MeasuredAt, Measuring, ClosedBefore) ->
    enforce_unsent(#{}),
    Closed = closed(ClosedBefore, os:system_time(second)),
    hubex_node:tell(closed, Closed),
    % Watch the binaries too: deliveries from a backlog come from the disk, and do not count as
    % input.
    {{{input, Input}, _}, Binaries} = {statistics(io), erlang:memory(binary)},
    {At, Measurers} = case max(Input - InputThen, abs(Binaries - BinariesThen)) >= ?UNSENT_STEP_BYTES of
        true -> {{Input, Binaries}, measure_all(Measuring)};
        false -> {MeasuredAt, Measuring}
    end,
    timer:sleep(?ROUND_MS),
    watch_deliveries(At, Measurers, Closed).

%% Return a map from each recently disconnected user to the time of that, in seconds since 1970.
closed(Closed, Now) ->
    receive
        {closed, User} -> closed(Closed#{User => Now}, Now)
    after 0 ->
        maps:filter(fun(_, At) -> Now - At < ?TOLD_SECONDS end, Closed)
    end.

%% Start to measure each channel with unsent deliveries, unless it is still being measured.
%% Return a map from each channel to the process that measures it.
measure_all(Before) ->
    Busy = maps:filter(fun(_, Pid) -> is_process_alive(Pid) end, Before),
    Channels = [Channel || rabbit:is_running(), Channel <- rabbit_channel:list_local(), busy_writer(Channel) =/= []],
    New = [{Channel, spawn(hubex_node, attempt, [?MODULE, fun() -> measure(Channel) end, ok])}
           || Channel <- Channels, not is_map_key(Channel, Busy)],
    maps:merge(Busy, maps:from_list(New)).

%% Send the guard the number of bytes that a channel's writer holds. This runs in a process of its
%% own, because a channel may not answer.
measure(Channel) ->
    case catch rabbit_channel:info(Channel, [user, connection]) of
        [{_, User}, {_, Connection}] ->
            [?MODULE ! {holds, Pid, {User, Connection, Bytes}}
             || Pid <- busy_writer(Channel), garbage_collect(Pid), Bytes <- [size_bytes(Pid)], Bytes > ?SMALL_BYTES];
        {'EXIT', _} ->
            ok;
        timeout ->
            ok
    end.

%% Return the bytes of a process with its binaries, garbage included; 0 when it has ended.
size_bytes(Pid) ->
    {HeapBytes, Binaries} = memory_of(Pid),
    HeapBytes + sum_bytes(Binaries).

%% Return the bytes of a process without its binaries, and a map from each binary's address to its bytes.
memory_of(Pid) ->
    case process_info(Pid, [memory, binary]) of
        [{memory, HeapBytes}, {binary, Binaries}] -> {HeapBytes, maps:from_list([{Address, Bytes} || {Address, Bytes, _} <- Binaries])};
        undefined -> {0, #{}}
    end.

sum_bytes(Binaries) -> lists:sum(maps:values(Binaries)).

%% Return a list with the channel's writer process if deliveries wait in the writer's mailbox, or
%% else an empty list. A channel and its writer have the same supervisor.
busy_writer(Channel) ->
    [Pid || {parent, Supervisor} <- [process_info(Channel, parent)], {links, Pids} <- [process_info(Supervisor, links)],
            Pid <- Pids -- [Channel], {message_queue_len, Waiting} <- [process_info(Pid, message_queue_len)], Waiting > 0].

%% Close the connections of the users that hold too many bytes, according to the measurements in the
%% mailbox.
enforce_unsent(Held) ->
    receive
        {holds, Pid, Holding} -> enforce_unsent(Held#{Pid => Holding})
    after 0 ->
        Add = fun(_, {User, _, Bytes}, Sums) -> Sums#{User => Bytes + maps:get(User, Sums, 0)} end,
        ByUser = [{Bytes, User} || {User, Bytes} <- maps:to_list(maps:fold(Add, #{}, Held))],
        Users = excessive(lists:reverse(lists:sort(ByUser))),
        [close_reader(User, Connection, Pid) || {Pid, {User, Connection, _}} <- maps:to_list(Held), lists:member(User, Users)]
    end.

%% Return the users to disconnect so that the others fit the limit, from a list of {Bytes, User}
%% with the largest first.
excessive([{_, User} | Others] = All) ->
    case lists:sum([Bytes || {Bytes, _} <- All]) > max_bytes() of
        true -> [User | excessive(Others)];
        false -> []
    end;
excessive([]) ->
    [].

%% Return the most bytes that all users together may hold. A recipient on a slow line that reads a
%% backlog does nothing wrong, so unsent deliveries may take a third of what is left below the alarm.
max_bytes() ->
    max(?UNSENT_MIN_BYTES, (vm_memory_monitor:get_memory_limit() - vm_memory_monitor:get_process_memory()) div 3).

%% Close a user's connection, and report it. A client that does not read its socket delays the close, so the writer that
%% holds the bytes is killed.
close_reader(User, Connection, Writer) ->
    Why = "lecture trop lente : baissez le prefetch / reading too slowly: lower the prefetch",
    spawn(fun() -> catch rabbit_networking:close_connection(Connection, Why) end),
    timer:kill_after(0, Writer),
    report_closed(User).

report_closed(User) -> ?MODULE ! {closed, User}.

%% ---- unstored publishes and unfinished bodies ----------------------------------------------------

%% The tables belong to hubex_publishes and to RabbitMQ. If one is gone, deliveries are still watched.
watch_publishes(MeasuredAt) ->
    timer:sleep(?ROUND_MS),
    {{input, Input}, _} = statistics(io),
    case Input - MeasuredAt >= ?UNSTORED_STEP_BYTES andalso rabbit:is_running() of
        true ->
            hubex_node:attempt(?MODULE, fun enforce_on_publishers/0, ok),
            watch_publishes(Input);
        false ->
            watch_publishes(MeasuredAt)
    end.

enforce_on_publishers() ->
    maps:foreach(fun enforce_unstored/2, hubex_publishes:channels_by_user()),
    maps:foreach(fun enforce_unfinished/2, connections_by_user()).

%% The bodies in the fullest channel do not count, up to what RabbitMQ lets one channel's publishes
%% take. Its heap counts: a small method takes many times its size there.
enforce_unstored(User, Channels) ->
    {Sizes, BodySizes} = held_bytes_of_each(Channels),
    {ok, MessageMaxBytes} = application:get_env(rabbit, max_message_size),
    ExemptBytes = min(lists:max(BodySizes), ?CHANNEL_MAX_PUBLISHES * MessageMaxBytes),
    lists:sum(Sizes) - ExemptBytes > ?UNSTORED_MAX_BYTES andalso close_publisher(User, Channels).

%% The first sum includes garbage, and only spares most users the slower measurement.
enforce_unfinished(User, Connections) ->
    lists:sum(lists:map(fun size_bytes/1, Connections)) > ?UNSTORED_MAX_BYTES andalso
        lists:sum(element(1, held_bytes_of_each(Connections))) > ?UNSTORED_MAX_BYTES andalso
        close_publisher(User, [Channel || {Channel, Facts} <- ets:tab2list(channel_created),
                                          lists:member(proplists:get_value(connection, Facts), Connections)]).

connections_by_user() ->
    Rows = [Row || {Connection, _} = Row <- ets:tab2list(connection_created), node(Connection) =:= node()],
    maps:groups_from_list(fun({_, Facts}) -> proplists:get_value(user, Facts) end, fun({Connection, _}) -> Connection end, Rows).

%% Return two lists: the bytes that each channel or connection holds, and those of its bodies alone.
%% The processes are measured in parallel: on a flooded node each answer is slow, and measuring them
%% in turn would take seconds.
held_bytes_of_each(Pids) ->
    Self = self(),
    Measurers = [spawn_urgent(fun() -> Self ! {self(), held_by(Pid)} end) || Pid <- Pids],
    Holdings = [receive {Measurer, Held} -> Held end || Measurer <- Measurers],
    {Sizes, _} = lists:mapfoldl(fun count_once/2, #{}, Holdings),
    lists:unzip(Sizes).

%% Return what memory_of/1 does, without garbage, and the bytes of the mailbox. The mailbox is outside
%% the heap, so its bodies are not among the binaries. It is read last, so that no body counts twice.
held_by(Pid) ->
    garbage_collect(Pid),
    {HeapBytes, Binaries} = memory_of(Pid),
    {HeapBytes, Binaries, erlang:external_size(process_info(Pid, messages))}.

%% Size one process without the binaries that were counted for another. A body refers to the whole
%% buffer that it was read into, and one buffer can hold the bodies of many channels.
count_once({HeapBytes, Binaries, MailboxBytes}, Counted) ->
    New = maps:filter(fun(Address, _) -> not is_map_key(Address, Counted) end, Binaries),
    BodyBytes = sum_bytes(New) + MailboxBytes,
    Bytes = max(0, HeapBytes + BodyBytes - ?IDLE_BYTES),
    {{Bytes, BodyBytes}, maps:merge(Counted, New)}.

%% Close the connections of these channels. A connection stops reading as soon as it is asked to
%% shut down, and sends the reason to the client when its channels have ended.
%%
%% The request goes directly to the connection: rabbit_networking would first ask all nodes, while
%% the flood goes on. Later the connection is ordered to terminate, because a flooding client may
%% never answer. It is not killed, because it would then count against its user's connection limit
%% for ever.
close_publisher(User, Channels) ->
    Why = "trop de publications ou de demandes en cours : attendez les confirmations"
          " / too many publishes or requests under way: wait for confirms",
    hubex_publishes:delay_new_channels(User),
    Connections = lists:usort([proplists:get_value(connection, Facts)
                               || Channel <- Channels, {_, Facts} <- ets:lookup(channel_created, Channel)]),
    [spawn_urgent(fun() -> catch rabbit_reader:shutdown(Connection, Why) end) || Connection <- Connections],
    [timer:kill_after(?KILL_CHANNEL_MS, Channel) || Channel <- Channels],
    [timer:send_after(?END_CONNECTION_MS, Connection, terminate_connection) || Connection <- Connections],
    report_closed(User).

spawn_urgent(Work) -> spawn_opt(Work, [link, {priority, high}]).
