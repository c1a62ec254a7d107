%% Runs the modules of this folder inside a node, and shows `hubex health` what they know. rabbitmq-env.conf starts it
%% when the node has booted. See docs/concepts/broker.md#the-hubs-modules.
%%
%% Law: the modules call RabbitMQ's internal functions, so none may fail in silence. One that is missing, names a function
%% that this RabbitMQ lacks, or crashes, is reported as broken. The node serves all the same, if it has hubex_tls.
-module(hubex_node).
-export([start/0, run/0, tell/2, attempt/3, expect_rows/2, intercept_channels/2]).
-export([members/0, policy/1, queue_members/0, excess_bytes/2, now_ms/0]).

%% In the order of their start, with the versions of RabbitMQ that need them: from the first, and before the second. The
%% balancer's check brings the clients, so the limits come before it.
-define(ALL, {[0], [infinity]}).
-define(MODULES, [
    {hubex_consumers, ?ALL}, {hubex_publishes, ?ALL}, {hubex_guard, ?ALL}, {hubex_unstored, ?ALL},
    {hubex_check, ?ALL}, {hubex_members, ?ALL}, {hubex_tls, ?ALL}, {?MODULE, ?ALL},
    {hubex_pinned, {[4, 0], [4, 3]}}, {hubex_compaction, {[4, 3], [infinity]}}, {hubex_failover, {[4, 3], [4, 4]}}
]).
%% The facts are the description of an empty application of this name. A monitoring user reads that for each node in
%% /api/nodes, it needs no majority, and it does not outlive the node.
-define(APPLICATION, hubex_guard).
-define(SHOW_MS, 200).
-define(ROUND_MS, 1000).
-define(RESTART_MS, 5000).
%% Longer than the restart and a module's round together, so that one that keeps failing stays broken.
-define(FAILURE_MS, 15000).

start() ->
    spawn(fun() ->
        % Of a row: {fact, Key}, its value and its teller; or {broken, Module}, why, and until when.
        ets:new(?MODULE, [named_table, public]),
        {ok, Text} = application:get_key(rabbit, vsn),
        Version = [element(1, string:to_integer(Part)) || Part <- string:lexemes(Text, ".")],
        [load(Module) || {Module, {First, End}} <- ?MODULES, First =< Version, Version < End],
        process_flag(priority, high),
        show(none)
    end).

load(Module) ->
    case compile:file(filename:join(os:getenv("HUBEX_MODULES"), Module), [binary, report_errors]) of
        {ok, Module, Code} ->
            Module =:= ?MODULE orelse code:load_binary(Module, "", Code),
            {ok, {_, [{imports, Called}]}} = beam_lib:chunks(Code, [imports]),
            Lacking = [name(Function) || Function <- Called, not exists(Function)],
            Lacking =:= [] orelse broken(Module, ["this RabbitMQ lacks " | lists:join(", ", Lacking)], never),
            spawn(fun() -> keep_running(Module) end);
        error ->
            broken(Module, "it is missing, or does not compile", never)
    end.

exists({Module, Function, Arity}) ->
    code:ensure_loaded(Module),
    erlang:function_exported(Module, Function, Arity).

%% Each run has a process of the module's name, so that its tables, sockets, linked processes and facts end with it.
keep_running(Module) ->
    {Pid, Monitor} = spawn_monitor(fun() -> register(Module, self()), Module:run() end),
    receive
        {'DOWN', Monitor, _, _, {_, [_ | _] = Stack}} -> failed(Module, Stack);
        {'DOWN', Monitor, _, _, _} -> failed(Module, [])
    end,
    ets:match_delete(?MODULE, {{fact, '_'}, '_', Pid}),
    timer:sleep(?RESTART_MS),
    keep_running(Module).

%% Only the place is told: the reason may hold a message.
failed(Module, Stack) ->
    Places = [{In, Function, Arguments} || {In, Function, Arguments, _} <- Stack] ++ [{Module, run, 0}],
    broken(Module, ["it fails in ", name(hd(Places))], now_ms() + ?FAILURE_MS).

broken(Module, Why, Until) ->
    case ets:lookup(?MODULE, {broken, Module}) of
        [{_, _, never}] -> ok;
        _ -> ets:insert(?MODULE, {{broken, Module}, iolist_to_binary(Why), Until})
    end.

name({Module, Function, Arguments}) when is_list(Arguments) -> name({Module, Function, length(Arguments)});
name({Module, Function, Arity}) -> io_lib:format("~s:~s/~b", [Module, Function, Arity]).

%% ---- the facts -----------------------------------------------------------------------------------

%% Show a value that JSON can hold (`Guard` in router/broker/monitor.py), until the module's process ends.
tell(Key, Value) -> ets:insert(?MODULE, {{fact, Key}, Value, self()}).

show(Shown) ->
    Rows = ets:tab2list(?MODULE),
    Facts = (maps:from_list([{Key, Value} || {{fact, Key}, Value, _} <- Rows]))#{
        % Any number is less than the atom `never`.
        broken => maps:from_list([{Module, Why} || {{broken, Module}, Why, Until} <- Rows, now_ms() < Until]),
        peers => lists:sort(nodes()),
        % 3.x has no such setting, and no AMQP 1.0 without a plugin.
        accepts_amqp10 => application:get_env(rabbit, session_max_per_connection, 0) =/= 0,
        has_cluster_tls => has_cluster_tls()
    },
    Facts =:= Shown orelse attempt(?MODULE, fun() -> publish(Facts) end, ok),
    timer:sleep(?SHOW_MS),
    show(Facts).

publish(Facts) ->
    application:stop(?APPLICATION),
    application:unload(?APPLICATION),
    % In ASCII: the management API would encode the bytes of an accent a second time.
    Description = lists:flatten([if Unit < 128 -> Unit; true -> io_lib:format("\\u~4.16.0b", [Unit]) end
                                 || <<Unit:16>> <= unicode:characters_to_binary(rabbit_json:encode(Facts), utf8, utf16)]),
    ok = application:load({application, ?APPLICATION, [{description, Description}, {vsn, "1"}]}),
    ok = application:start(?APPLICATION).

%% Streams replicate on connections of their own, which fall back to TCP if RabbitMQ cannot read the options' file.
has_cluster_tls() ->
    lists:member(init:get_argument(proto_dist), [{ok, [["inet_tls"]]}, {ok, [["inet6_tls"]]}])
        andalso application:get_env(osiris, replication_transport, tcp) =:= ssl.

%% Tell the administrators with their tags. The management API lists users to administrators only.
run() ->
    rabbit:is_running() andalso tell(administrators, maps:from_list([
        {Name, Tags} || User <- rabbit_auth_backend_internal:list_users(),
                        {Name, Tags} <- [{proplists:get_value(user, User), proplists:get_value(tags, User)}],
                        lists:member(administrator, Tags)
    ])),
    timer:sleep(2 * ?ROUND_MS),
    run().

%% ---- for the modules -----------------------------------------------------------------------------

%% Return what `Work` returns. After an error, report the module as broken and return `Otherwise`. An exit passes: that
%% is how a channel is closed, and how a call to a process that has ended fails.
attempt(Module, Work, Otherwise) ->
    try Work() catch error:_:Stack -> failed(Module, Stack), Otherwise end.

%% Fail unless the broker has this table, with rows of this size. A pattern of another size would just match nothing.
expect_rows(Table, Size) ->
    [] = [tuple_size(Row) || Row <- ets:lookup(Table, ets:first(Table)), tuple_size(Row) =/= Size].

%% Keep a module among the channel interceptors, for ever: `rabbitmqctl stop_app` empties their registry. `Tables` are
%% those that it reads, with the size of a row.
intercept_channels(Module, Tables) ->
    rabbit:is_running() andalso begin
        rabbit_registry:lookup_module(channel_interceptor, Module) =:= {ok, Module}
            orelse rabbit_registry:register(channel_interceptor, atom_to_binary(Module), Module),
        [expect_rows(Table, Size) || {Table, Size} <- Tables]
    end,
    timer:sleep(?ROUND_MS),
    intercept_channels(Module, Tables).

%% Return the cluster's nodes; none while the broker is stopped. The function had another name before RabbitMQ 3.12.
members() ->
    [Function | _] = [Name || Name <- [list_members, all], exists({rabbit_nodes, Name, 0})],
    [Node || rabbit:is_running(), Node <- rabbit_nodes:Function()].

%% Return a queue and the name of its policy, which says what it is to the hub; `none` if it is gone.
policy(Name) ->
    case rabbit_amqqueue:lookup(Name) of
        {ok, Queue} -> {Queue, rabbit_policy:name(Queue)};
        {error, _} -> none
    end.

%% Return this node's running members of the hub's quorum queues.
queue_members() ->
    [{Name, node()} || rabbit:is_running(), Queue <- rabbit_amqqueue:list(), <<"hub-", _/binary>> <- [rabbit_policy:name(Queue)],
                       {Name, _} <- [amqqueue:get_pid(Queue)], is_pid(whereis(Name))].

%% Return by how much a log exceeds what its queue holds, given the queue's overview. A message takes more room in the log
%% than in the queue's count.
excess_bytes(LogBytes, #{num_messages := Messages} = Queue) ->
    Held = [enqueue_message_bytes, checkout_message_bytes, discard_message_bytes, discard_checkout_message_bytes],
    LogBytes - 2 * lists:sum([maps:get(Key, Queue) || Key <- Held]) - 1024 * Messages.

now_ms() -> erlang:monotonic_time(millisecond).
