%% Protects what all clients share from one client's flood of publishes: the node's write-ahead log,
%% and the dead-letter queue. Also keeps a client's messages in order, whatever low priorities it
%% gives them, and refuses a publish inside a transaction. See docs/concepts/broker.md#publishes.
%%
%% Invariant: only the flooding user's own channels are slowed, and only transactions are refused.
%% The module changes only the decoded copy of the properties.
%% The queue reads priority and expiration from that copy once, at the publish. It stores the
%% client's original bytes, and those are what the hub's workers receive.
%%
%% It relies on the layout of the records `user`, `content`, `P_basic` and `basic.publish`.
-module(hubex_publishes).
-behaviour(rabbit_channel_interceptor).
-export([run/0, channels_by_user/0, delay_new_channels/1]).
-export([description/0, init/1, applies_to/0, intercept/3]).

-define(ENTRANCE, <<"hubsante">>).
%% The positions of fields in RabbitMQ's records `content` and `P_basic`.
-define(PROPERTIES, 3).
-define(ENCODED_PROPERTIES, 4).
-define(PRIORITY, 6).
-define(EXPIRATION, 9).
%% The priority of a message that has no priority property.
-define(NORMAL_PRIORITY, 4).

%% The limits are for one user on this node. A message counts as at least LEAST_BYTES, because a
%% small message costs the broker more than its size.
-define(MIB, (1024 * 1024)).
-define(LEAST_BYTES, (8 * 1024)).
-define(TURN_MAX_BYTES, (8 * ?MIB)).
-define(TURN_MS, 250).
-define(EXPIRING_MAX_BYTES, (4 * ?MIB)).
-define(EXPIRING_MS, 60000).
-define(DELAY_MS, 5000).

-define(CHANNELS, hubex_client_channels).

run() ->
    % A row is {{what is counted, User}, the bytes of the current period, the end of that period}.
    ets:new(?MODULE, [named_table, public, {write_concurrency, true}]),
    % A row is {a channel of a hub's client, its user}.
    ets:new(?CHANNELS, [named_table, public, {write_concurrency, true}]),
    % After a restart of this module, the open channels must enter the new table through init/1.
    rabbit:is_running() andalso spawn(fun rabbit_channel:refresh_interceptors/0),
    spawn_link(fun forget_ended_channels/0),
    hubex_node:intercept_channels(?MODULE, [{channel_created, 2}]).

forget_ended_channels() ->
    timer:sleep(?DELAY_MS),
    [ets:delete(?CHANNELS, Channel) || {Channel, _} <- ets:tab2list(?CHANNELS), not is_process_alive(Channel)],
    forget_ended_channels().

%% Return a map from each client's user to its channels. Some channels may have ended.
channels_by_user() ->
    maps:groups_from_list(fun({_, User}) -> User end, fun({Channel, _}) -> Channel end, ets:tab2list(?CHANNELS)).

%% Delay the opening of a user's new channels. A flooding client that reconnected at once would keep
%% the node busy reading its sockets.
delay_new_channels(User) ->
    ets:insert(?MODULE, {{delay, User}, 0, hubex_node:now_ms() + ?DELAY_MS}).

description() -> [{description, <<"Limits the speed, priorities and expirations of publishes to a hub">>}].

%% Return the name of the channel's user. The channel calls this before it handles its first method.
init(Channel) ->
    hubex_node:attempt(?MODULE, fun() ->
        Login = rabbit_channel:get_user(Channel),
        User = element(2, Login),
        hubex_node:is_client(Login, rabbit_channel:get_vhost(Channel)) andalso ets:insert(?CHANNELS, {self(), User}),
        User
    end, <<>>).

%% The list is empty on purpose; hubex_consumers.erl explains why.
applies_to() -> [].

intercept({'basic.publish', _, ?ENTRANCE, _, _, _} = Method, Content, User) ->
    refuse_in_transaction(),
    {Method, hubex_node:attempt(?MODULE, fun() -> admit(Content, User) end, Content)};
intercept({'tx.select'} = Method, Content, _) ->
    put({?MODULE, transactional}, true),
    {Method, Content};
intercept({'channel.open', _} = Method, Content, User) ->
    hubex_node:attempt(?MODULE, fun() -> wait_if_delayed(User) end, ok),
    {Method, Content};
intercept(Method, Content, _) ->
    {Method, Content}.

%% RabbitMQ answers `tx.commit` with success even if the queue was full or had no leader, and so
%% stored nothing (rabbitmq-server#8966). A transaction that only acknowledges is harmless.
refuse_in_transaction() ->
    get({?MODULE, transactional}) =:= true andalso hubex_node:close_channel_once(precondition_failed,
        "pas de publication dans une transaction : utilisez les confirmations (confirm.select)"
        " / no publish inside a transaction: use publisher confirms (confirm.select)").

%% Apply the limits to one publish, and return its content as the queue is to see it. Properties
%% that cannot be decoded are left for the channel to refuse.
admit(Content, User) ->
    Bytes = max(?LEAST_BYTES, rabbit_basic:msg_size(Content) + properties_bytes(Content)),
    wait_for_turn(User, Bytes),
    try rabbit_binary_parser:ensure_content_decoded(Content) of
        Decoded ->
            {'P_basic', _, _, _, _, _, _, _, _, _, _, _, _, _, _} = Properties = element(?PROPERTIES, Decoded),
            setelement(?PROPERTIES, Decoded, limit_expiration(level_priority(Properties), User, Bytes))
    catch
        _:_ -> Content
    end.

%% A shovel inside the node passes its properties without encoding them.
properties_bytes(Content) ->
    case element(?ENCODED_PROPERTIES, Content) of
        none -> 0;
        Encoded -> byte_size(Encoded)
    end.

%% Make the channel wait while its user has used up the bytes of the current period. All queues of a
%% node write to one log, so a flood into one queue delays the confirms of all. While a channel
%% waits here, message bodies pile up in its mailbox; hubex_guard.erl limits those.
wait_for_turn(User, Bytes) ->
    case count({turn, User}, Bytes, ?TURN_MS) of
        {Before, _} when Before < ?TURN_MAX_BYTES -> ok;
        {_, LeftMs} -> timer:sleep(LeftMs), wait_for_turn(User, Bytes)
    end.

%% Make a new channel wait if its user is delayed.
wait_if_delayed(User) ->
    Now = hubex_node:now_ms(),
    case ets:lookup(?MODULE, {delay, User}) of
        [{_, _, EndsAt}] when Now < EndsAt -> timer:sleep(EndsAt - Now);
        _ -> ok
    end.

%% Give every priority the value of none, so that a client's messages keep their order. Otherwise
%% one with priority 0, which is Spring's default, would wait behind all others, and one with 9
%% would overtake them.
level_priority(Properties) ->
    case element(?PRIORITY, Properties) of
        Priority when is_integer(Priority) -> setelement(?PRIORITY, Properties, ?NORMAL_PRIORITY);
        _ -> Properties
    end.

%% Remove the expiration if the user has published too many expiring bytes in this period. An
%% invalid expiration is left for the channel to refuse.
limit_expiration(Properties, User, Bytes) ->
    case rabbit_basic:parse_expiration(Properties) of
        {ok, Ms} when is_integer(Ms) ->
            case count({expiring, User}, Bytes, ?EXPIRING_MS) of
                {Before, _} when Before < ?EXPIRING_MAX_BYTES -> Properties;
                _ -> setelement(?EXPIRATION, Properties, undefined)
            end;
        _ ->
            Properties
    end.

%% Add bytes to a counter whose period starts with the first bytes counted. Return the count before
%% this call, and the milliseconds that are left of the period.
count(Key, Bytes, PeriodMs) ->
    Now = hubex_node:now_ms(),
    case ets:update_counter(?MODULE, Key, [{2, Bytes}, {3, 0}], {Key, 0, Now + PeriodMs}) of
        [Sum, EndsAt] when Now < EndsAt ->
            {Sum - Bytes, EndsAt - Now};
        _ ->
            ets:insert(?MODULE, {Key, Bytes, Now + PeriodMs}),
            {0, PeriodMs}
    end.
