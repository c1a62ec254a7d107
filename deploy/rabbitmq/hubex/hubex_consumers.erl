%% Refuses the ways of reading a hub's queue that lose messages or hurt the broker: automatic
%% acknowledgement, a client's purge, a shovel without a login, and a `basic.consume` on an inbox that
%% is exclusive, has large arguments, or is one too many. An inbox is a queue from which a client of
%% the hub reads. See docs/concepts/broker.md#consumers and docs/concepts/broker.md#lost-reads.
%%
%% RabbitMQ limits only the consumers of one channel, and limits their arguments only to the size of
%% a frame. It copies all consumers with their arguments whenever those of a vhost are listed.
%%
%% Invariant: a refusal closes the channel that asks, and nothing else. Queues that are not a hub's
%% are left alone.
%%
%% It relies on the ETS table `consumer_created`, and on the layout of the records `basic.consume`,
%% `basic.get` and `queue.purge`.
-module(hubex_consumers).
-behaviour(rabbit_channel_interceptor).
-export([run/0, description/0, init/1, applies_to/0, intercept/3]).

%% The most consumers that one inbox may have on this node. It is below `consumer_max_per_channel`,
%% at which the broker closes the whole connection.
-define(INBOX_MAX_CONSUMERS, 32).
%% The largest size of a consumer's arguments, in Erlang's external format. x-priority takes 40
%% bytes.
-define(ARGUMENTS_MAX_BYTES, 1024).
-define(INBOX_POLICIES, [<<"hub-inbox">>, <<"hub-partner">>]).
%% The policies of the queues whose messages nobody misses.
-define(DISPOSABLE_POLICIES, [<<"hub-bench">>, <<"hub-probe">>]).
%% A test client's inbox has a binding with this key; see `TEST_INBOX_KEY` in router/names.py.
-define(TEST_INBOX_KEY, <<"hub.test">>).

run() -> hubex_node:intercept_channels(?MODULE, [{consumer_created, 7}]).

description() -> [{description, <<"Limits the consumers and purges of a hub's inboxes">>}].

init(Channel) ->
    hubex_node:attempt(?MODULE, fun() ->
        {rabbit_channel:get_vhost(Channel), rabbit_channel:get_user(Channel)}
    end, {<<>>, none}).

%% The list is empty on purpose. The broker passes every method to `intercept`, whatever the list
%% says. But it refuses all channels if two interceptors list the same method, and the sharding
%% plugin lists basic.consume.
applies_to() -> [].

intercept({'basic.consume', _, Queue, _, _, IsAutomatic, IsExclusive, _, Arguments} = Method, Content, {Vhost, Login}) ->
    Name = {resource, Vhost, queue, Queue},
    hubex_node:attempt(?MODULE, fun() ->
        IsAutomatic andalso refuse_automatic(Name),
        Login =:= rabbit_auth_backend_dummy:user() andalso refuse_move(Name),
        is_inbox(Name) andalso check(Name, IsExclusive, Arguments),
        hubex_order:before_subscription(Name, Login, Arguments)
    end, ok),
    {Method, Content};
intercept({'basic.get', _, Queue, _IsAutomatic = true} = Method, Content, {Vhost, _}) ->
    hubex_node:attempt(?MODULE, fun() -> refuse_automatic({resource, Vhost, queue, Queue}) end, ok),
    {Method, Content};
%% The right to read a queue includes its purge, which deletes confirmed messages without a report.
%% The broker has already replaced an empty name by that of the last declared queue.
intercept({'queue.purge', _, Queue, _} = Method, Content, {Vhost, Login}) ->
    IsRefused = fun() -> is_hub_queue({resource, Vhost, queue, Queue}) andalso hubex_node:is_client(Login, Vhost) end,
    hubex_node:attempt(?MODULE, IsRefused, false) andalso hubex_node:close_channel_once(access_refused,
        "pas de purge : elle supprimerait des messages sans avertir personne, lisez-les et acquittez-les"
        " / no purge: it would delete messages and tell nobody, read and acknowledge them"),
    {Method, Content};
intercept(Method, Content, _) ->
    {Method, Content}.

%% The broker would delete each message as it sends it, so a broken line would lose those on their way.
refuse_automatic(Name) ->
    is_hub_queue(Name) andalso not is_disposable(Name) andalso hubex_node:close_channel_once(precondition_failed,
        "pas d'acquittement automatique : il perd des messages, envoyez basic.ack"
        " / no automatic acknowledgement: it loses messages, send basic.ack").

is_disposable({resource, Vhost, queue, _} = Name) ->
    Bindings = rabbit_binding:list_for_source_and_destination({resource, Vhost, exchange, <<"hub.inbox">>}, Name),
    has_policy(Name, ?DISPOSABLE_POLICIES) orelse lists:keymember(?TEST_INBOX_KEY, 3, Bindings).

%% The button "Move messages" makes a shovel without a login, which no permission binds. A moved
%% message loses its routing key, and so its sender. The shovels of links have a login.
refuse_move(Name) ->
    is_hub_queue(Name) andalso hubex_node:close_channel_once(access_refused,
        "pas de shovel sans utilisateur sur les files du hub / no shovel without a login on the hub's queues").

%% Of a hub's queues, a client can read only its inboxes. Those of the bench have their own policy.
is_hub_queue(Name) ->
    case hubex_node:policy(Name) of
        {_, <<"hub-", _/binary>>} -> true;
        _ -> false
    end.

is_inbox(Name) -> has_policy(Name, ?INBOX_POLICIES).

has_policy(Name, Policies) ->
    case hubex_node:policy(Name) of
        {_, Policy} -> lists:member(Policy, Policies);
        none -> false
    end.

check(Name, IsExclusive, Arguments) ->
    % A quorum queue ignores the flag, so a stand-by server would take half of the messages.
    IsExclusive andalso hubex_node:close_channel_once(precondition_failed,
        "pas de consommateur exclusif : ne lisez que depuis le serveur actif, sans exclusive"
        " / no exclusive consumer: read only on the active server, without exclusive"),
    erlang:external_size(Arguments) > ?ARGUMENTS_MAX_BYTES andalso
        refuse("arguments de plus de ~b octets / arguments of more than ~b bytes", ?ARGUMENTS_MAX_BYTES),
    consumers(Name) >= ?INBOX_MAX_CONSUMERS andalso
        refuse("cette file a ses ~b consommateurs : annulez-en / this queue has its ~b consumers: cancel some",
               ?INBOX_MAX_CONSUMERS).

%% Count a queue's consumers on this node. The ETS table is local, so the queue need not answer. A
%% row may outlive its channel, so only living channels count.
consumers(Name) ->
    Rows = ets:match(consumer_created, {{Name, '$1', '_'}, '_', '_', '_', '_', '_', '_'}),
    length([Channel || [Channel] <- Rows, node(Channel) =:= node(), is_process_alive(Channel)]).

refuse(Text, Limit) ->
    hubex_node:close_channel_once(precondition_failed, io_lib:format(Text, [Limit, Limit])).
