%% /etc/rabbitmq/hubex_pace.erl: holds a client that floods to the pace at which the hub reads its dispatch queue.
%% rabbitmq-env.conf starts it when the node has booted. See README.md, "Pace".
%%
%% A queue stores a message faster than a worker can refuse and report it. So a loop that waits for no confirm would fill
%% the queue that it shares with others, whatever its budget.
%%
%% Law: it only delays the reading of a socket, for a second at most at a time. It refuses nothing and closes nothing.
%% A user that takes a second or more for a step is never delayed.
-module(hubex_pace).
-behaviour(rabbit_channel_interceptor).
-export([start/0, description/0, init/1, applies_to/0, intercept/3]).

-define(ENTRANCE, <<"hubsante">>).
-define(DISPATCH_POLICY, <<"hub-shard">>).
%% A step is 100 publishes of a user on this node, or fewer that have 4 MiB together.
-define(STEP_BYTES, (4 * 1024 * 1024)).
-define(LEAST_BYTES, (?STEP_BYTES div 100)).
-define(STEP_MS, 1000).
%% Beyond the worker's prefetch: enough to keep it busy, and a fraction of a second of its work.
-define(BACKLOG_BYTES, (8 * ?STEP_BYTES)).
-define(LOOK_MS, 20).
-define(ROUND_MS, 1000).

%% Of a row: the user, the bytes of its step so far, and when that step began.
start() ->
    spawn(fun() -> ets:new(?MODULE, [named_table, public, {write_concurrency, true}]), keep_registered() end).

%% `rabbitmqctl stop_app` empties the registry. The guard shows `hubex health` whether this module is in it.
keep_registered() ->
    catch rabbit_registry:lookup_module(channel_interceptor, ?MODULE) =:= {ok, ?MODULE}
        orelse rabbit_registry:register(channel_interceptor, atom_to_binary(?MODULE), ?MODULE),
    timer:sleep(?ROUND_MS),
    keep_registered().

description() -> [{description, <<"Holds a flood to the pace of the hub">>}].

init(Channel) -> element(2, rabbit_channel:get_user(Channel)).

%% As in hubex_consumers.erl.
applies_to() -> [].

intercept({'basic.publish', _, ?ENTRANCE, _, _, _} = Method, Content, User) ->
    catch count(User, max(?LEAST_BYTES, rabbit_basic:msg_size(Content))),
    {Method, Content};
intercept(Method, Content, _) ->
    {Method, Content}.

count(User, Bytes) ->
    Now = erlang:monotonic_time(millisecond),
    case ets:update_counter(?MODULE, User, [{2, Bytes, ?STEP_BYTES, 0}, {3, 0}], {User, 0, Now}) of
        [0, BeganAt] ->
            ets:update_element(?MODULE, User, {3, Now}),
            {Channel, LeftMs} = {self(), BeganAt + ?STEP_MS - Now},
            LeftMs > 0 andalso timer:kill_after(LeftMs, spawn(fun() -> catch hold(Channel, Bytes) end));
        _ ->
            ok
    end.

%% Suspend the process that reads a channel's socket, while a dispatch queue of that channel has a backlog. It goes on
%% when this process ends, however that happens. A channel that slept instead would collect 400 bodies in memory.
hold(Channel, Bytes) ->
    Names = ets:match(channel_queue_exchange_metrics, {{Channel, {'$1', '_'}}, '_', '_'}),
    Leaders = [amqqueue:get_pid(Queue) || [Name] <- Names, {ok, Queue} <- [rabbit_amqqueue:lookup(Name)],
                                          rabbit_policy:name(Queue) =:= ?DISPATCH_POLICY],
    % Before the first look: a queue that is flooded answers late.
    erlang:suspend_process(proplists:get_value(connection, ets:lookup_element(channel_created, Channel, 2))),
    wait(Leaders, Bytes).

%% While no worker reads a queue, waiting would not shorten it.
wait(Leaders, Bytes) ->
    Behind = [Leader || Leader <- Leaders, {ok, Ready, Workers} <- [rabbit_fifo_client:stat(Leader, ?STEP_MS)],
                        Workers > 0, Ready * Bytes > ?BACKLOG_BYTES],
    Behind =/= [] andalso begin timer:sleep(?LOOK_MS), wait(Behind, Bytes) end.
