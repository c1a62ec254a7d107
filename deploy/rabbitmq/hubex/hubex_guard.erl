%% Closes the connections of a client before they raise the memory alarm, which stops all publishers.
%% See docs/concepts/broker.md#the-guard.
%%
%% RabbitMQ keeps two things in memory without a limit of bytes: what a transaction has published until the commit, and
%% deliveries that a client has not read from its socket yet.
%%
%% Law: what was confirmed and not acknowledged stays in its queue.
-module(hubex_guard).
-export([run/0, close/4, report_closed/1, size_bytes/1]).

-define(MIB, (1024 * 1024)).
-define(CLIENT_MAX_BYTES, (16 * ?MIB)). % in the open transactions of one user, on this node
-define(NODE_MAX_BYTES, (64 * ?MIB)).   % in those of all users together; above it, the user that holds most is closed
-define(UNSENT_MIN_BYTES, (32 * ?MIB)). % so much may always wait for the sockets of all users together
-define(SMALL_BYTES, (64 * 1024)).      % a smaller process does not count
-define(STEP_BYTES, (2 * ?MIB)).        % channels are measured each time the node's input or its binaries change by so much
-define(ROUND_MS, 100).
-define(TOLD_SECONDS, 300).

run() ->
    process_flag(priority, high),
    watch({0, 0}, #{}, #{}).

watch({InputThen, BinariesThen} = MeasuredAt, Measuring, ClosedBefore) ->
    [enforce(Kind, #{}) || Kind <- [uncommitted, unsent]],
    Closed = closed(ClosedBefore, os:system_time(second)),
    hubex_node:tell(closed, Closed),
    % Deliveries from a backlog come from the disk, which is no input.
    {{{input, Input}, _}, Binaries} = {statistics(io), erlang:memory(binary)},
    {At, Measurers} = case max(Input - InputThen, abs(Binaries - BinariesThen)) >= ?STEP_BYTES of
        true -> {{Input, Binaries}, measure_all(Measuring)};
        false -> {MeasuredAt, Measuring}
    end,
    timer:sleep(?ROUND_MS),
    watch(At, Measurers, Closed).

%% Return user => when it was last closed, in seconds since 1970.
closed(Closed, Now) ->
    receive
        {closed, User} -> closed(Closed#{User => Now}, Now)
    after 0 ->
        maps:filter(fun(_, At) -> Now - At < ?TOLD_SECONDS end, Closed)
    end.

%% ---- measuring -----------------------------------------------------------------------------------

%% Start to measure each channel that may hold much, unless that is still under way. Return channel => its measurer.
measure_all(Before) ->
    Busy = maps:filter(fun(_, Pid) -> is_process_alive(Pid) end, Before),
    Channels = [Channel || rabbit:is_running(), Channel <- rabbit_channel:list_local(),
                           size_bytes(Channel) > ?SMALL_BYTES orelse busy_writer(Channel) =/= []],
    New = [{Channel, spawn(hubex_node, attempt, [?MODULE, fun() -> measure(Channel) end, ok])}
           || Channel <- Channels, not is_map_key(Channel, Busy)],
    maps:merge(Busy, maps:from_list(New)).

%% Tell the guard what a channel holds. Runs in a process of its own, because a channel may not answer.
measure(Channel) ->
    case catch rabbit_channel:info(Channel, [messages_uncommitted, user, connection]) of
        [{_, Messages}, {_, User}, {_, Connection}] ->
            Holders = [{uncommitted, Channel} || Messages > 0] ++ [{unsent, Pid} || Pid <- busy_writer(Channel)],
            [?MODULE ! {holds, Kind, Pid, {User, Connection, Bytes}}
             || {Kind, Pid} <- Holders, garbage_collect(Pid), Bytes <- [size_bytes(Pid)], Bytes > ?SMALL_BYTES];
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

%% Return the writer of a channel if deliveries wait in its mailbox, as a list. Both have the same supervisor.
busy_writer(Channel) ->
    [Pid || {parent, Supervisor} <- [process_info(Channel, parent)], {links, Pids} <- [process_info(Supervisor, links)],
            Pid <- Pids -- [Channel], {message_queue_len, Waiting} <- [process_info(Pid, message_queue_len)], Waiting > 0].

%% ---- closing -------------------------------------------------------------------------------------

%% Close the connections in which users hold too much of a kind, by the measures that have come in.
enforce(Kind, Held) ->
    receive
        {holds, Kind, Pid, Holding} -> enforce(Kind, Held#{Pid => Holding})
    after 0 ->
        Add = fun(_, {User, _, Bytes}, Sums) -> Sums#{User => Bytes + maps:get(User, Sums, 0)} end,
        ByUser = [{Bytes, User} || {User, Bytes} <- maps:to_list(maps:fold(Add, #{}, Held))],
        Users = excessive(lists:reverse(lists:sort(ByUser)), Kind),
        [close(Kind, User, Connection, Pid) || {Pid, {User, Connection, _}} <- maps:to_list(Held), lists:member(User, Users)]
    end.

%% Return the users that hold too much, from a list of {Bytes, User} with the largest first.
excessive([{Bytes, User} | Others] = All, Kind) ->
    {OneMaxBytes, AllMaxBytes} = limits(Kind),
    case Bytes > OneMaxBytes orelse lists:sum([Each || {Each, _} <- All]) > AllMaxBytes of
        true -> [User | excessive(Others, Kind)];
        false -> []
    end;
excessive([], _) ->
    [].

%% Return the most bytes that one user, and all together, may hold. A recipient on a slow line that reads a backlog does
%% nothing wrong, so unsent deliveries may take a third of what is left below the alarm.
limits(uncommitted) ->
    {?CLIENT_MAX_BYTES, ?NODE_MAX_BYTES};
limits(unsent) ->
    MaxBytes = max(?UNSENT_MIN_BYTES, (vm_memory_monitor:get_memory_limit() - vm_memory_monitor:get_process_memory()) div 3),
    {MaxBytes, MaxBytes}.

%% Close a user's connection, and report it. A client that does not read its socket delays the close, so the process that
%% holds the bytes is killed: a channel after a second, a writer at once.
close(Kind, User, Connection, Pid) ->
    {Why, KillMs} = case Kind of
        uncommitted -> {"transaction trop volumineuse : validez plus souvent / transaction too large: commit more often", 1000};
        unsent -> {"lecture trop lente : baissez le prefetch / reading too slowly: lower the prefetch", 0};
        pinned -> {"acquittez votre plus ancien message / acknowledge your oldest message", 1000}
    end,
    spawn(fun() -> catch rabbit_networking:close_connection(Connection, Why) end),
    timer:kill_after(KillMs, Pid),
    report_closed(User).

report_closed(User) -> ?MODULE ! {closed, User}.
