%% Finds the hub's quorum queues and streams that lack their member (replica) on this node, and
%% creates that member. See docs/concepts/broker.md#members-of-queues-and-streams.
%%
%% The management API cannot do this: it reports a member as online whenever its node runs, and it
%% cannot add a member to a stream.
%%
%% Invariant: a node repairs only after it has started, and when `hubex topology apply` asks; at
%% other times it only reports. It never removes a member that has data.
%%
%% It relies on the ETS table `ra_state`, and on the processes `osiris_server_sup` and
%% `rabbit_stream_coordinator`.
-module(hubex_members).
-export([run/0]).

-define(ROUND_MS, 2000).
-define(AFTER_FAILURE_MS, 8000).
-define(CHANGE_MS, 20000).
%% The number of members that RabbitMQ gives a new queue, if the cluster has enough nodes.
-define(MEMBERS, 3).
%% `hubex topology apply` asks for a repair by giving this global parameter a new value.
-define(REQUEST, hubex_repair_members).
%% A vhost with one of these streams belongs to a hub. Other applications' queues are left alone.
-define(HUB_STREAMS, [<<"hub.cases">>, <<"hub.directory">>]).
-define(COORDINATOR, rabbit_stream_coordinator).

run() -> watch(unknown, started).

%% Check the members, for ever. `Before` has the queues that lacked a member in the previous round.
%% A queue counts only if it lacks one twice, because a new queue lacks members for a moment.
%% `Served` is the last request for a repair after which this node lacked nothing.
watch(Before, Served) ->
    case hubex_node:members() of
        [_, _ | _] = Nodes ->
            Request = rabbit_runtime_parameters:value_global(?REQUEST),
            Missed = [Queue || Queue <- hub_queues(), lacks_member(Queue, Nodes)],
            Lacking = [Queue || Queue <- Missed, Before =:= unknown orelse is_map_key(amqqueue:get_name(Queue), Before)],
            hubex_node:tell(lacks, by_vhost(Lacking)),
            Request =/= Served andalso Before =/= unknown andalso repair(Lacking, Nodes),
            timer:sleep(?ROUND_MS),
            Names = maps:from_keys([amqqueue:get_name(Queue) || Queue <- Missed], true),
            watch(Names, if Missed =:= [] -> Request; true -> Served end);
        _ ->
            hubex_node:tell(lacks, null),
            timer:sleep(?ROUND_MS),
            watch(unknown, started)
    end.

%% ---- what is lacking -----------------------------------------------------------------------------

hub_queues() ->
    All = [Queue || Queue <- rabbit_amqqueue:list(), amqqueue:get_type(Queue) =/= rabbit_classic_queue],
    Vhosts = [amqqueue:get_vhost(Queue) || Queue <- All, lists:member(name(Queue), ?HUB_STREAMS)],
    [Queue || Queue <- All, lists:member(amqqueue:get_vhost(Queue), Vhosts)].

%% Return whether this node should have a working member of the queue, and has none. In a cluster of
%% more than three nodes, missing members belong on the first nodes (by name) that have none.
lacks_member(Queue, Nodes) ->
    Members = [Node || Node <- members(Queue), lists:member(Node, Nodes)],
    case lists:member(node(), Members) of
        true -> not works(amqqueue:get_type(Queue), Queue);
        false -> lists:member(node(), lists:sublist(lists:sort(Nodes -- Members), max(0, ?MEMBERS - length(Members))))
    end.

%% A new member of a quorum queue counts once it has caught up, and may vote.
works(rabbit_quorum_queue, Queue) ->
    {Name, _} = amqqueue:get_pid(Queue),
    is_pid(whereis(Name)) andalso [Kind || {_, _, Kind} <- ets:lookup(ra_state, Name), Kind =/= voter] =:= [];
%% Nobody can read a stream through a node that has no member of the streams' coordinator.
works(rabbit_stream_queue, Queue) ->
    % The id of a writer is a binary, that of a replica a string.
    Running = [iolist_to_binary(Id) || {Id, Pid, _, _} <- supervisor:which_children(osiris_server_sup), is_pid(Pid)],
    Own = iolist_to_binary(maps:get(name, amqqueue:get_type_state(Queue))),
    is_pid(whereis(?COORDINATOR)) andalso lists:member(Own, Running).

%% Return a map from each vhost to the number of these queues in it, and the first of their names.
by_vhost(Queues) ->
    Add = fun(Queue, Vhosts) ->
        Name = name(Queue),
        More = fun(#{count := Count, first := First}) -> #{count => Count + 1, first => min(First, Name)} end,
        maps:update_with(amqqueue:get_vhost(Queue), More, #{count => 1, first => Name}, Vhosts)
    end,
    lists:foldl(Add, #{}, Queues).

members(Queue) ->
    case maps:get(nodes, amqqueue:get_type_state(Queue)) of
        #{} = IdByNode -> maps:keys(IdByNode); % since RabbitMQ 4.3
        Nodes -> Nodes
    end.

name(Queue) ->
    {resource, _, queue, Name} = amqqueue:get_name(Queue),
    Name.

%% ---- the repair ----------------------------------------------------------------------------------

%% Create the missing members, unless the node is in maintenance and has stopped them on purpose.
%% The next round retries what fails.
repair([], _) ->
    ok;
repair(Queues, Nodes) ->
    case rabbit_maintenance:is_being_drained_local_read(node()) of
        true -> ok;
        false -> report([catch make_member(amqqueue:get_type(Queue), Queue, Nodes) || Queue <- Queues])
    end.

report(Results) ->
    case [Result || Result <- Results, Result =/= ok] of
        [] ->
            ok;
        [First | _] = Failed ->
            logger:warning("hubex_members: ~b members were not made yet, the first: ~P", [length(Failed), First, 8]),
            timer:sleep(?AFTER_FAILURE_MS)
    end.

make_member(rabbit_quorum_queue, Queue, Nodes) ->
    {Vhost, Name, {RaName, _}} = {amqqueue:get_vhost(Queue), name(Queue), amqqueue:get_pid(Queue)},
    case lists:member(node(), members(Queue)) andalso restart(quorum_queues, RaName) of
        true ->
            ok;
        false ->
            % A member that has lost its data has forgotten its votes too, so it leaves and comes back as a new one.
            [ok = rabbit_quorum_queue:delete_member(Vhost, Name, Node) || Node <- [node() | members(Queue) -- Nodes]],
            rabbit_quorum_queue:add_member(Vhost, Name, node(), ?CHANGE_MS)
    end;
%% The coordinator itself starts the members that a stream has.
make_member(rabbit_stream_queue, Queue, Nodes) ->
    restart(coordination, ?COORDINATOR) orelse rejoin_coordinator(Nodes),
    case lists:member(node(), members(Queue)) of
        true -> ok;
        false -> rabbit_stream_queue:add_replica(amqqueue:get_vhost(Queue), name(Queue), node())
    end.

%% Restart this node's member if needed. Return true if it runs now, and false if it has no data.
restart(System, Name) ->
    case is_pid(whereis(Name)) orelse ra:restart_server(System, {Name, node()}) of
        true -> true;
        ok -> true;
        {error, name_not_registered} -> false
    end.

%% Make this node a new member of the stream coordinator. The coordinator's leader adds every node
%% that is not a member, once a minute or when it gets the command below.
rejoin_coordinator(Nodes) ->
    {ok, Members, Leader} = ra:members([{?COORDINATOR, Node} || Node <- Nodes -- [node()]], ?CHANGE_MS),
    Own = {?COORDINATOR, node()},
    lists:member(Own, Members) andalso ra:remove_member(Leader, Own, ?CHANGE_MS),
    ra:cast_aux_command(Leader, maybe_resize_coordinator_cluster).
