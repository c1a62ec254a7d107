%% Holds a client that floods to the pace at which the hub reads its dispatch queue. See docs/concepts/broker.md#pace.
%%
%% A queue stores a message faster than a worker can refuse and report it. So a loop that waits for no confirm would fill
%% the queue that it shares with others, whatever its budget.
%%
%% Law: it delays the reading of a socket, for a second at most at a time. It refuses nothing and closes nothing.
%% A user that takes a second or more for a step is never delayed.
-module(hubex_pace).
-behaviour(rabbit_channel_interceptor).
-export([run/0, description/0, init/1, applies_to/0, intercept/3]).

-define(ENTRANCE, <<"hubsante">>).
-define(DISPATCH_POLICY, <<"hub-shard">>).
%% A step is 100 publishes of a user on this node, or fewer that have 4 MiB together.
-define(STEP_BYTES, (4 * 1024 * 1024)).
-define(LEAST_BYTES, (?STEP_BYTES div 100)).
-define(STEP_MS, 1000).
%% Beyond the worker's prefetch: enough to keep it busy, and a fraction of a second of its work.
-define(BACKLOG_BYTES, (8 * ?STEP_BYTES)).
-define(LOOK_MS, 20).
%% That of a message without one.
-define(NORMAL_PRIORITY, 4).

%% Of a row: the user, the bytes of its step so far, when that step began, and how early the one before ended.
run() ->
    ets:new(?MODULE, [named_table, public, {write_concurrency, true}]),
    hubex_node:intercept_channels(?MODULE, [{channel_queue_exchange_metrics, 3}, {channel_created, 2}]).

description() -> [{description, <<"Holds a flood to the pace of the hub">>}].

init(Channel) -> hubex_node:attempt(?MODULE, fun() -> element(2, rabbit_channel:get_user(Channel)) end, <<>>).

%% As in hubex_consumers.erl.
applies_to() -> [].

intercept({'basic.publish', _, ?ENTRANCE, _, _, _} = Method, Content, User) ->
    Pace = fun() -> level(Content, count(User, max(?LEAST_BYTES, rabbit_basic:msg_size(Content)))) end,
    {Method, hubex_node:attempt(?MODULE, Pace, Content)};
intercept(Method, Content, _) ->
    {Method, Content}.

%% Return the content with the priority that its queue shall see. RabbitMQ 4.3 has strict priorities: a flood with a high
%% one would starve its neighbours, and any flood a client that says 0, as Spring does. Only the decoded properties
%% change, so workers get the client's bytes. Properties that cannot be read are for the channel to refuse.
level(Content, Floods) ->
    try rabbit_binary_parser:ensure_content_decoded(Content) of
        Decoded ->
            {'P_basic', _, _, _, _, Priority, _, _, _, _, _, _, _, _, _} = Properties = element(3, Decoded),
            case is_integer(Priority) andalso (Floods orelse Priority < ?NORMAL_PRIORITY) of
                true -> setelement(3, Decoded, setelement(6, Properties, ?NORMAL_PRIORITY));
                false -> Decoded
            end
    catch
        _:_ -> Content
    end.

%% Count a publish, and return whether its user floods.
count(User, Bytes) ->
    Now = hubex_node:now_ms(),
    case ets:update_counter(?MODULE, User, [{2, Bytes, ?STEP_BYTES, 0}, {3, 0}, {4, 0}], {User, 0, Now, 0}) of
        [0, BeganAt, _] ->
            {Channel, LeftMs} = {self(), BeganAt + ?STEP_MS - Now},
            ets:update_element(?MODULE, User, [{3, Now}, {4, LeftMs}]),
            Hold = fun() -> hubex_node:attempt(?MODULE, fun() -> hold(Channel, Bytes) end, ok) end,
            LeftMs > 0 andalso timer:kill_after(LeftMs, spawn(Hold)),
            LeftMs > 0;
        [_, BeganAt, EarlyMs] ->
            EarlyMs > 0 andalso Now - BeganAt < 2 * ?STEP_MS
    end.

%% Suspend the process that reads a channel's socket, while a dispatch queue of that channel has a backlog. It goes on
%% when this process ends, however that happens. A channel that slept instead would collect 400 bodies in memory.
hold(Channel, Bytes) ->
    Names = ets:match(channel_queue_exchange_metrics, {{Channel, {'$1', '_'}}, '_', '_'}),
    Leaders = [amqqueue:get_pid(Queue) || [Name] <- Names, {Queue, ?DISPATCH_POLICY} <- [hubex_node:policy(Name)]],
    % Before the first look: a queue that is flooded answers late. The connection may have ended.
    [catch erlang:suspend_process(proplists:get_value(connection, Facts)) || {_, Facts} <- ets:lookup(channel_created, Channel)],
    wait(Leaders, Bytes).

%% While no worker reads a queue, waiting would not shorten it.
wait(Leaders, Bytes) ->
    Behind = [Leader || Leader <- Leaders, {ok, Ready, Workers} <- [rabbit_fifo_client:stat(Leader, ?STEP_MS)],
                        Workers > 0, Ready * Bytes > ?BACKLOG_BYTES],
    Behind =/= [] andalso begin timer:sleep(?LOOK_MS), wait(Behind, Bytes) end.
