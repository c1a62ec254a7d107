%% Tells a worker how long each message has waited in the broker, for the report's time to the inbox.
%% See docs/concepts/broker.md#waits, and router/core/routing/waits.py for the reader of the stamp.
%%
%% RabbitMQ notes when it accepts a message, and keeps that time if the message is dead-lettered. A
%% worker subscribes with a random token, and each delivery to it then ends with a stamp that has
%% the token. So no sender can imitate a stamp, not even on a node that lacks this module.
%%
%% Invariant: nothing that is stored changes, and no delivery to a client. If the stamp fails, the
%% message is delivered without it.
%%
%% It relies on the annotation `rts`, on the persistent term `message_interceptors`, and on the
%% layout of the records `mc`, `content`, `P_basic` and `basic.consume`.
-module(hubex_waits).
-behaviour(rabbit_channel_interceptor).
-export([start/0, run/0]).
-export([description/0, init/1, applies_to/0, intercept/3]).
%% The callback of `rabbit_msg_interceptor`.
-export([intercept/4]).

-define(TOKEN_ARGUMENT, <<"x-hub-stamp">>).
-define(TOKEN_BYTES, 16).
-define(PARKED, <<"hub.parked">>).
-define(PARKED_HEADER, <<"x-hub-parked-ms">>).
%% The positions of fields in RabbitMQ's records `mc`, `content` and `P_basic`.
-define(CONTENT, 3).
-define(PROPERTIES, 3).
-define(CLUSTER_ID, 15).

%% Have each delivery shown to intercept/4. That lasts until the node ends.
start() ->
    Interceptor = {?MODULE, #{}},
    lists:member(Interceptor, persistent_term:get(message_interceptors, []))
        orelse rabbit_msg_interceptor:add([Interceptor]).

run() ->
    start(),
    hubex_node:intercept_channels(?MODULE, []).

%% ---- subscriptions -------------------------------------------------------------------------------

description() -> [{description, <<"Tells a hub's workers how long each message has waited">>}].

init(_Channel) -> none.

%% The list is empty on purpose; hubex_consumers.erl explains why.
applies_to() -> [].

%% Both kinds of interceptor run in the channel's process, and a worker's channel has one consumer.
intercept({'basic.consume', _, _, _, _, _, _, _, Arguments} = Method, Content, _) ->
    case lists:keyfind(?TOKEN_ARGUMENT, 1, Arguments) of
        {_, longstr, <<Token:?TOKEN_BYTES/binary>>} -> put(?MODULE, {binary:copy(Token), hubex_node:now_ms()});
        _ -> ok
    end,
    {Method, Content};
intercept(Method, Content, _) ->
    {Method, Content}.

%% ---- deliveries ----------------------------------------------------------------------------------

intercept(Message, _Context, outgoing, _Settings) ->
    hubex_node:attempt(?MODULE, fun() -> stamp(Message, get(?MODULE)) end, Message);
intercept(Message, _Context, _Stage, _Settings) ->
    Message.

%% The stamp takes the place of `cluster_id`, which the hub does not use. That is the last property,
%% so a worker can cut it off, and still find the other properties in its cache.
stamp({mc, mc_amqpl, _, _} = Message, {Token, SubscribedAt}) ->
    Stamp = <<(waited_ms(Message)):64, (hubex_node:now_ms() - SubscribedAt):64, Token/binary>>,
    Decoded = mc:prepare(read, Message),
    Content = element(?CONTENT, Decoded),
    {'P_basic', _, _, _, _, _, _, _, _, _, _, _, _, _, _} = Properties = element(?PROPERTIES, Content),
    setelement(?CONTENT, Decoded, setelement(?PROPERTIES, Content, setelement(?CLUSTER_ID, Properties, Stamp)));
%% `hubex parked` does not subscribe. It can trust a header, because no client writes to that exchange.
stamp(Message, _) ->
    case mc:exchange(Message) of
        ?PARKED -> mc:set_annotation(?PARKED_HEADER, waited_ms(Message), Message);
        _ -> Message
    end.

%% Another node may have accepted the message, with a clock that is ahead.
waited_ms(Message) ->
    case mc:get_annotation(rts, Message) of
        undefined -> 0;
        AcceptedAt -> max(0, os:system_time(millisecond) - AcceptedAt)
    end.
