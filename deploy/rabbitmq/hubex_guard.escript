%% /etc/rabbitmq/hubex_guard.escript: runs inside each node; rabbitmq-env.conf starts it. See README.md, "The guard".
%%
%% RabbitMQ keeps what a transaction has published in memory until the commit, without a limit. One client could raise
%% the memory alarm, which stops all publishers. The guard closes its connections first. Nothing confirmed is lost.

ClientMaxBytes = 16 * 1024 * 1024. % in the open transactions of one user, on this node
NodeMaxBytes = 64 * 1024 * 1024.   % of all users together; above it, the user that holds most is closed
SmallBytes = 64 * 1024.            % a smaller channel is not asked
InputBytes = 2 * 1024 * 1024.      % channels are measured each time the node has received so much
RoundMs = 100.
Guard = self().

%% Return the bytes of a process with its binaries, garbage included; 0 when it has ended.
Size = fun(Pid) ->
    case process_info(Pid, [memory, binary]) of
        [{memory, Heap}, {binary, Binaries}] -> Heap + lists:sum([Bytes || {_, Bytes, _} <- lists:ukeysort(1, Binaries)]);
        undefined -> 0
    end
end.

%% Tell the guard what a channel holds uncommitted. Runs in a process of its own, because a channel may not answer.
Measure = fun(Channel) ->
    case catch rabbit_channel:info(Channel, [messages_uncommitted, user, connection]) of
        [{_, Messages}, {_, User}, {_, Connection}] when Messages > 0 ->
            garbage_collect(Channel),
            Guard ! {holds, Channel, {User, Connection, Size(Channel)}};
        _ ->
            ok
    end
end.

%% Start to measure each large channel, unless that is still under way. Return channel => the process that measures.
MeasureAll = fun(Before) ->
    Busy = maps:filter(fun(_, Pid) -> is_process_alive(Pid) end, Before),
    Channels = [Channel || rabbit:is_running(), Channel <- rabbit_channel:list_local(), Size(Channel) > SmallBytes],
    New = [{Channel, spawn(fun() -> Measure(Channel) end)} || Channel <- Channels, not is_map_key(Channel, Busy)],
    maps:merge(Busy, maps:from_list(New))
end.

%% Return the users that hold too much, from a list of {Bytes, User} with the largest first.
Excessive = fun
    Next([{Bytes, User} | Others] = All) ->
        case Bytes > ClientMaxBytes orelse lists:sum([Each || {Each, _} <- All]) > NodeMaxBytes of
            true -> [User | Next(Others)];
            false -> []
        end;
    Next([]) ->
        []
end.

%% A client that does not read its socket can delay the close, so its channels are killed a second later.
Close = fun(Connection, Channel) ->
    Why = "transaction trop volumineuse : validez plus souvent / transaction too large: commit more often",
    spawn(fun() -> catch rabbit_networking:close_connection(Connection, Why) end),
    timer:kill_after(1000, Channel)
end.

%% Close the connections in which users hold too much, by the measures that have come in. Return these users.
Enforce = fun Collect(Held) ->
    receive
        {holds, Channel, Holding} -> Collect(Held#{Channel => Holding})
    after 0 ->
        Add = fun(_, {User, _, Bytes}, Sums) -> Sums#{User => Bytes + maps:get(User, Sums, 0)} end,
        ByUser = [{Bytes, User} || {User, Bytes} <- maps:to_list(maps:fold(Add, #{}, Held))],
        Users = Excessive(lists:reverse(lists:sort(ByUser))),
        [Close(Connection, Channel) || {Channel, {User, Connection, _}} <- maps:to_list(Held), lists:member(User, Users)],
        Users
    end
end.

%% What `hubex health` needs to know of this node. `Closed`: user => when it was last closed, seconds since 1970.
Facts = fun(Closed) ->
    % 3.x has no such setting, and no AMQP 1.0 without a plugin.
    AcceptsAmqp10 = application:get_env(rabbit, session_max_per_connection, 0) =/= 0,
    Recent = maps:filter(fun(_, At) -> os:system_time(second) - At < 300 end, Closed),
    #{closed => Recent, accepts_amqp10 => AcceptsAmqp10, peers => lists:sort(nodes())}
end.

%% Publish the facts as the description of an empty application. A monitoring user reads that for each node in
%% /api/nodes, it needs no majority, and it does not outlive the node.
Publish = fun(Shown) ->
    application:stop(hubex_guard),
    application:unload(hubex_guard),
    Description = binary_to_list(iolist_to_binary(rabbit_json:encode(Shown))),
    ok = application:load({application, hubex_guard, [{description, Description}, {vsn, "1"}]}),
    ok = application:start(hubex_guard)
end.

Loop = fun Round(MeasuredAtBytes, Measuring, Closed, Shown) ->
    timer:sleep(RoundMs),
    NowClosed = maps:merge(Closed, maps:from_keys(Enforce(#{}), os:system_time(second))),
    NowShown = Facts(NowClosed),
    NowShown =:= Shown orelse Publish(NowShown),
    case statistics(io) of
        {{input, Bytes}, _} when Bytes - MeasuredAtBytes >= InputBytes ->
            Round(Bytes, MeasureAll(Measuring), NowClosed, NowShown);
        _ ->
            Round(MeasuredAtBytes, Measuring, NowClosed, NowShown)
    end
end.

%% A guard that fails withdraws its facts, so that health says so, and starts again.
process_flag(priority, high).
(fun Run() ->
    try Loop(0, #{}, #{}, none) catch _:Error -> logger:error("hubex guard failed: ~tp", [Error]) end,
    application:stop(hubex_guard),
    timer:sleep(10000),
    Run()
end)().
