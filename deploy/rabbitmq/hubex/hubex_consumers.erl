%% Refuses a subscription to an inbox that has too many, and one with large arguments.
%% See docs/concepts/broker.md#consumers.
%%
%% RabbitMQ limits the consumers of one channel only, and their arguments only to a frame. It copies all of them for
%% each reading of a vhost's consumers.
%%
%% Law: it closes the channel that asks (406) and nothing else; RabbitMQ 3.10 closes its connection (541, measured).
%% Queues that are no inbox of a hub are left alone.
-module(hubex_consumers).
-behaviour(rabbit_channel_interceptor).
-export([run/0, description/0, init/1, applies_to/0, intercept/3]).

%% On this node. Below `consumer_max_per_channel`, for which the broker closes the whole connection.
-define(INBOX_MAX_CONSUMERS, 32).
%% As Erlang encodes them; x-priority takes 40.
-define(ARGUMENTS_MAX_BYTES, 1024).
-define(INBOX_POLICIES, [<<"hub-inbox">>, <<"hub-partner">>]).

run() -> hubex_node:intercept_channels(?MODULE, [{consumer_created, 7}]).

description() -> [{description, <<"Limits the consumers of a hub's inboxes">>}].

init(Channel) -> hubex_node:attempt(?MODULE, fun() -> rabbit_channel:get_vhost(Channel) end, <<>>).

%% The broker passes every method whatever this says. It only refuses all channels if two modules name the same one, and
%% the sharding plugin names basic.consume.
applies_to() -> [].

intercept({'basic.consume', _, Queue, _, _, _, _, _, Arguments} = Method, Content, Vhost) ->
    Name = {resource, Vhost, queue, Queue},
    hubex_node:attempt(?MODULE, fun() -> is_inbox(Name) andalso check(Name, Arguments) end, ok),
    {Method, Content};
intercept(Method, Content, _) ->
    {Method, Content}.

is_inbox(Name) ->
    case hubex_node:policy(Name) of
        {_, Policy} -> lists:member(Policy, ?INBOX_POLICIES);
        none -> false
    end.

check(Name, Arguments) ->
    erlang:external_size(Arguments) > ?ARGUMENTS_MAX_BYTES andalso
        refuse("arguments de plus de ~b octets / arguments of more than ~b bytes", ?ARGUMENTS_MAX_BYTES),
    consumers(Name) >= ?INBOX_MAX_CONSUMERS andalso
        refuse("cette file a ses ~b consommateurs : annulez-en / this queue has its ~b consumers: cancel some",
               ?INBOX_MAX_CONSUMERS).

%% The table is this node's, and needs no answer from the queue. A row may outlive its channel.
consumers(Name) ->
    Rows = ets:match(consumer_created, {{Name, '$1', '_'}, '_', '_', '_', '_', '_', '_'}),
    length([Channel || [Channel] <- Rows, node(Channel) =:= node(), is_process_alive(Channel)]).

refuse(Text, Limit) ->
    rabbit_misc:protocol_error(precondition_failed, Text, [Limit, Limit]).
