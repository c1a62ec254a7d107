%% Closes a client's connections before the client raises the memory alarm, which would block all
%% publishers. See docs/concepts/broker.md#the-guard.
%%
%% RabbitMQ keeps the deliveries that a client has not read from its socket yet (`unsent`) in memory,
%% without a limit in bytes.
%%
%% Invariant: a message that was confirmed and not acknowledged stays in its queue.
-module(hubex_guard).
-export([run/0, report_closed/1, size_bytes/1]).

-define(MIB, (1024 * 1024)).
%% Unsent deliveries of all users together may always take this much, however short memory is.
-define(UNSENT_MIN_BYTES, (32 * ?MIB)).
%% A process that is smaller than this is not counted.
-define(SMALL_BYTES, (64 * 1024)).
%% Channels are measured each time the node's input or its binary memory changes by this much.
-define(STEP_BYTES, (2 * ?MIB)).
-define(ROUND_MS, 100).
%% How long `hubex health` shows that a user was disconnected.
-define(TOLD_SECONDS, 300).

run() ->
    process_flag(priority, high),
    watch({0, 0}, #{}, #{}).

watch({InputThen, BinariesThen} = MeasuredAt, Measuring, ClosedBefore) ->
    enforce(#{}),
    Closed = closed(ClosedBefore, os:system_time(second)),
    hubex_node:tell(closed, Closed),
    % Watch the binaries too: deliveries from a backlog come from the disk, and do not count as
    % input.
    {{{input, Input}, _}, Binaries} = {statistics(io), erlang:memory(binary)},
    {At, Measurers} = case max(Input - InputThen, abs(Binaries - BinariesThen)) >= ?STEP_BYTES of
        true -> {{Input, Binaries}, measure_all(Measuring)};
        false -> {MeasuredAt, Measuring}
    end,
    timer:sleep(?ROUND_MS),
    watch(At, Measurers, Closed).

%% Return a map from each recently disconnected user to the time of that, in seconds since 1970.
closed(Closed, Now) ->
    receive
        {closed, User} -> closed(Closed#{User => Now}, Now)
    after 0 ->
        maps:filter(fun(_, At) -> Now - At < ?TOLD_SECONDS end, Closed)
    end.

%% ---- measuring -----------------------------------------------------------------------------------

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
    case process_info(Pid, [memory, binary]) of
        [{memory, Heap}, {binary, Binaries}] -> Heap + lists:sum([Bytes || {_, Bytes, _} <- lists:ukeysort(1, Binaries)]);
        undefined -> 0
    end.

%% Return a list with the channel's writer process if deliveries wait in the writer's mailbox, or
%% else an empty list. A channel and its writer have the same supervisor.
busy_writer(Channel) ->
    [Pid || {parent, Supervisor} <- [process_info(Channel, parent)], {links, Pids} <- [process_info(Supervisor, links)],
            Pid <- Pids -- [Channel], {message_queue_len, Waiting} <- [process_info(Pid, message_queue_len)], Waiting > 0].

%% ---- closing -------------------------------------------------------------------------------------

%% Close the connections of the users that hold too many bytes, according to the measurements in the
%% mailbox.
enforce(Held) ->
    receive
        {holds, Pid, Holding} -> enforce(Held#{Pid => Holding})
    after 0 ->
        Add = fun(_, {User, _, Bytes}, Sums) -> Sums#{User => Bytes + maps:get(User, Sums, 0)} end,
        ByUser = [{Bytes, User} || {User, Bytes} <- maps:to_list(maps:fold(Add, #{}, Held))],
        Users = excessive(lists:reverse(lists:sort(ByUser))),
        [close(User, Connection, Pid) || {Pid, {User, Connection, _}} <- maps:to_list(Held), lists:member(User, Users)]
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
close(User, Connection, Writer) ->
    Why = "lecture trop lente : baissez le prefetch / reading too slowly: lower the prefetch",
    spawn(fun() -> catch rabbit_networking:close_connection(Connection, Why) end),
    timer:kill_after(0, Writer),
    report_closed(User).

report_closed(User) -> ?MODULE ! {closed, User}.
