%% Compiles and runs the modules of this folder inside a RabbitMQ node, and publishes their findings
%% ("facts") for `hubex health`. rabbitmq-env.conf starts this module when the node has booted. See
%% docs/concepts/broker.md#the-hubs-modules.
%%
%% Invariant: no module fails silently. The modules call RabbitMQ's internal functions, which any
%% release may change. A module is reported as broken if it is missing, calls a function that this
%% RabbitMQ lacks, or crashes. The node still serves clients, provided that the modules for TLS work.
-module(hubex_node).
-export([before_boot/0, start/0, run/0, tell/2, attempt/3, report_broken/2, expect_rows/2, intercept_channels/2]).
-export([may/3, is_client/2, close_channel_once/2, members/0, policy/1, queue_members/0, now_ms/0]).

%% The modules in the order in which they start, each with the RabbitMQ versions that need it: from
%% the first version, up to but not including the second. hubex_check makes the balancer send
%% clients, so the modules that enforce limits start before it.
-define(ALL, {[0], [infinity]}).
-define(MODULES, [
    {hubex_order, ?ALL}, {hubex_consumers, ?ALL}, {hubex_publishes, ?ALL}, {hubex_blocks, ?ALL}, {hubex_guard, ?ALL},
    {hubex_check, ?ALL}, {hubex_storage, ?ALL}, {hubex_members, ?ALL},
    {hubex_tls, ?ALL}, {hubex_tls_x509, ?ALL}, {hubex_tls_trial, ?ALL}, {hubex_tls_verdict, ?ALL},
    {hubex_tls_partners, ?ALL}, {hubex_tls_lists, ?ALL}, {hubex_tls_revoked, ?ALL},
    {hubex_tls_files, ?ALL}, {?MODULE, ?ALL},
    {hubex_waits, {[4, 2], [infinity]}}, {hubex_compaction, {[4, 3], [infinity]}}, {hubex_failover, {[4, 3], [4, 4]}}
]).
%% The facts are published as the description of an empty OTP application with this name. A
%% monitoring user can read that description for each node in /api/nodes. It needs no majority, and
%% it disappears with the node.
-define(APPLICATION, hubex_guard).
-define(SHOW_MS, 200).
-define(EARLY_MS, 50).
-define(ROUND_MS, 1000).
-define(RESTART_MS, 5000).
%% How long a module counts as broken after a failure. This is longer than a restart and one round
%% of the module together, so that a module that keeps failing stays broken.
-define(FAILURE_MS, 15000).

%% Clients connect before `start` is called. The first two modules refuse what cannot be undone afterwards.
%% The third must see the workers subscribe.
before_boot() ->
    catch hubex_blocks:start(),
    catch hubex_waits:start(),
    spawn(fun() -> register_early([hubex_consumers, hubex_blocks, hubex_waits]) end).

%% The registry starts seconds before the listeners do, also after `rabbitmqctl stop_app`.
register_early(Modules) ->
    rabbit:is_running() orelse [catch register_interceptor(Module) || Module <- Modules, erlang:module_loaded(Module)],
    timer:sleep(?EARLY_MS),
    register_early(Modules).

start() ->
    spawn(fun() ->
        % A row is {{fact, Key}, Value, the pid that reported it} or {{broken, Module}, Reason,
        % Until}.
        ets:new(?MODULE, [named_table, public]),
        {ok, Text} = application:get_key(rabbit, vsn),
        Version = [element(1, string:to_integer(Part)) || Part <- string:lexemes(Text, ".")],
        tell(modules, digest_of_sources()),
        [load(Module) || {Module, {First, End}} <- ?MODULES, First =< Version, Version < End],
        process_flag(priority, high),
        show(none)
    end).

%% Return what router/directory/release.py computes for the modules of its own release. Any other file
%% in the folder does not count.
digest_of_sources() ->
    Files = [atom_to_list(Module) ++ ".erl" || {Module, _} <- ?MODULES],
    Sources = [Text || File <- lists:sort(Files), {ok, Text} <- [file:read_file(filename:join(os:getenv("HUBEX_MODULES"), File))]],
    string:lowercase(binary:encode_hex(binary:part(crypto:hash(sha256, Sources), 0, 6))).

load(Module) ->
    case compile:file(filename:join(os:getenv("HUBEX_MODULES"), Module), [binary, report_errors]) of
        {ok, Module, Code} ->
            % rabbitmq-env.conf has loaded this module, and those without which no client is served.
            erlang:module_loaded(Module) orelse code:load_binary(Module, "", Code),
            {ok, {_, [{imports, Called}]}} = beam_lib:chunks(Code, [imports]),
            Lacking = [name(Function) || Function <- Called, not exists(Function)],
            Lacking =:= [] orelse broken(Module, ["this RabbitMQ lacks " | lists:join(", ", Lacking)], never),
            erlang:function_exported(Module, run, 0) andalso spawn(fun() -> keep_running(Module) end);
        error ->
            broken(Module, "it is missing, or does not compile", never)
    end.

exists({Module, Function, Arity}) ->
    code:ensure_loaded(Module),
    erlang:function_exported(Module, Function, Arity).

%% Run a module, and restart it whenever it ends. Each run has its own process, registered under the
%% module's name, so that its tables, sockets, linked processes and facts end with that process.
keep_running(Module) ->
    {Pid, Monitor} = spawn_monitor(fun() -> register(Module, self()), Module:run() end),
    receive
        {'DOWN', Monitor, _, _, {_, [_ | _] = Stack}} -> failed(Module, Stack);
        {'DOWN', Monitor, _, _, _} -> failed(Module, [])
    end,
    ets:match_delete(?MODULE, {{fact, '_'}, '_', Pid}),
    timer:sleep(?RESTART_MS),
    keep_running(Module).

%% Report a module as broken. Only the failing function is reported, because the error's reason may
%% contain a client's message.
failed(Module, Stack) ->
    Places = [{In, Function, Arguments} || {In, Function, Arguments, _} <- Stack] ++ [{Module, run, 0}],
    report_broken(Module, ["it fails in ", name(hd(Places))]).

%% Report a module as broken for the next `FAILURE_MS`. This call waits for no process.
report_broken(Module, Why) -> broken(Module, Why, now_ms() + ?FAILURE_MS).

broken(Module, Why, Until) ->
    case ets:lookup(?MODULE, {broken, Module}) of
        [{_, _, never}] -> ok;
        _ -> ets:insert(?MODULE, {{broken, Module}, iolist_to_binary(Why), Until})
    end.

name({Module, Function, Arguments}) when is_list(Arguments) -> name({Module, Function, length(Arguments)});
name({Module, Function, Arity}) -> io_lib:format("~s:~s/~b", [Module, Function, Arity]).

%% ---- the facts -----------------------------------------------------------------------------------

%% Publish a fact until the calling process ends. The value must be encodable as JSON; `Guard` in
%% router/broker/node_report.py reads it.
tell(Key, Value) -> ets:insert(?MODULE, {{fact, Key}, Value, self()}).

show(Shown) ->
    Rows = ets:tab2list(?MODULE),
    Facts = (maps:from_list([{Key, Value} || {{fact, Key}, Value, _} <- Rows]))#{
        % Any number is less than the atom `never`.
        broken => maps:from_list([{Module, Why} || {{broken, Module}, Why, Until} <- Rows, now_ms() < Until]),
        peers => lists:sort(nodes()),
        accepts_amqp10 => application:get_env(rabbit, session_max_per_connection) =/= {ok, 0},
        has_cluster_tls => has_cluster_tls()
    },
    Facts =:= Shown orelse attempt(?MODULE, fun() -> publish(Facts) end, ok),
    timer:sleep(?SHOW_MS),
    show(Facts).

publish(Facts) ->
    application:stop(?APPLICATION),
    application:unload(?APPLICATION),
    % Escape all but ASCII, or the management API would encode the bytes of an accent a second time.
    Description = lists:flatten([if Unit < 128 -> Unit; true -> io_lib:format("\\u~4.16.0b", [Unit]) end
                                 || <<Unit:16>> <= unicode:characters_to_binary(rabbit_json:encode(Facts), utf8, utf16)]),
    ok = application:load({application, ?APPLICATION, [{description, Description}, {vsn, "1"}]}),
    ok = application:start(?APPLICATION).

%% Return whether all traffic between the nodes uses TLS. Streams replicate over connections of
%% their own, which fall back to plain TCP if RabbitMQ cannot read the file of TLS options.
has_cluster_tls() ->
    lists:member(init:get_argument(proto_dist), [{ok, [["inet_tls"]]}, {ok, [["inet6_tls"]]}])
        andalso application:get_env(osiris, replication_transport, tcp) =:= ssl.

%% Publish the names and tags of the administrators as a fact, because the management API lists
%% users only to administrators.
run() ->
    rabbit:is_running() andalso tell(administrators, maps:from_list([
        {Name, Tags} || User <- rabbit_auth_backend_internal:list_users(),
                        {Name, Tags} <- [{proplists:get_value(user, User), proplists:get_value(tags, User)}],
                        lists:member(administrator, Tags)
    ])),
    timer:sleep(2 * ?ROUND_MS),
    run().

%% ---- for the modules -----------------------------------------------------------------------------

%% Return what `Work` returns. After an error, report the module as broken and return `Otherwise`.
%% Exits are not caught: an exit is how a channel is closed, and how a call to a dead process fails.
attempt(Module, Work, Otherwise) ->
    try Work() catch error:_:Stack -> failed(Module, Stack), Otherwise end.

%% Fail unless the broker has this table, with rows of this size. A pattern of another size would just match nothing.
expect_rows(Table, Size) ->
    [] = [tuple_size(Row) || Row <- ets:lookup(Table, ets:first(Table)), tuple_size(Row) =/= Size].

%% Keep a module registered as a channel interceptor, for ever: `rabbitmqctl stop_app` empties the
%% registry. `Tables` lists the ETS tables that the module reads, each with the expected size of a
%% row.
intercept_channels(Module, Tables) ->
    rabbit:is_running() andalso begin
        register_interceptor(Module),
        [expect_rows(Table, Size) || {Table, Size} <- Tables]
    end,
    timer:sleep(?ROUND_MS),
    intercept_channels(Module, Tables).

register_interceptor(Module) ->
    rabbit_registry:lookup_module(channel_interceptor, Module) =:= {ok, Module}
        orelse rabbit_registry:register(channel_interceptor, atom_to_binary(Module), Module).

%% A client may publish to the hub, and may declare nothing. That leaves out the hub's workers, its
%% administrator, and other applications that declare their own exchanges.
is_client(Login, Vhost) ->
    Entrance = {resource, Vhost, exchange, <<"hubsante">>},
    may(Login, write, Entrance) andalso not may(Login, configure, Entrance).

may(Login, Permission, Resource) ->
    ok =:= (catch rabbit_access_control:check_resource_access(Login, Resource, Permission, #{})).

%% Close the channel that calls an interceptor. A closing channel drops the methods that were under
%% way, but it still shows them to the interceptors. A second error would send a second
%% `channel.close`, and the client's answer to it would make the broker close the whole connection.
close_channel_once(Code, Why) ->
    IsClosing = put({?MODULE, closing}, true) =:= true,
    IsClosing orelse rabbit_misc:protocol_error(Code, "~s", [Why]).

%% Return the cluster's nodes; none while the broker is stopped.
members() -> [Node || rabbit:is_running(), Node <- rabbit_nodes:list_members()].

%% Return a queue and the name of its policy, or `none` if the queue is gone. The policy's name
%% shows what the hub uses the queue for.
policy(Name) ->
    case rabbit_amqqueue:lookup(Name) of
        {ok, Queue} -> {Queue, rabbit_policy:name(Queue)};
        {error, _} -> none
    end.

%% Return this node's running members of the hub's quorum queues.
queue_members() ->
    [{Name, node()} || rabbit:is_running(), Queue <- rabbit_amqqueue:list(), <<"hub-", _/binary>> <- [rabbit_policy:name(Queue)],
                       {Name, _} <- [amqqueue:get_pid(Queue)], is_pid(whereis(Name))].

now_ms() -> erlang:monotonic_time(millisecond).
