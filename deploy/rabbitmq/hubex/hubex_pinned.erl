%% Reports the queues whose oldest message keeps ("pins") a large Raft log on disk. Disconnects the
%% consumers that cause this, before the disk alarm blocks all publishers. See
%% docs/concepts/broker.md#pinned-logs.
%%
%% Only RabbitMQ 4.0 to 4.2 load this module; the demo runs on 4.2. From 4.3 on, the log can be
%% compacted instead (hubex_compaction.erl).
-module(hubex_pinned).
-export([run/0]).

%% The excess from which a log counts as pinned. It is more than one segment file, because the oldest
%% message may need only the end of a segment.
-define(PINNED_BYTES, (64 * 1024 * 1024)).
%% The excess above which the consumers of a pinned inbox are disconnected.
-define(MAX_BYTES, (512 * 1024 * 1024)).
%% The time that those consumers get to acknowledge, before they are disconnected again.
-define(CLOSE_MS, 30000).
-define(QUERY_MS, 1000).

run() -> watch(#{}).

%% Check the queues, for ever. `ClosedAt` maps a queue to when its consumers were last disconnected.
watch(ClosedAt) ->
    Now = hubex_node:now_ms(),
    Pins = [Pin || rabbit:is_running(), Name <- with_messages(), Pin <- pinned(Name)],
    hubex_node:tell(pinned, [(maps:with([bytes, is_dead_letter], Pin))#{vhost => Vhost, queue => Queue}
                             || #{name := {resource, Vhost, _, Queue}} = Pin <- Pins]),
    Closed = [{Name, unpin(Pin, Now, maps:get(Name, ClosedAt, Now - ?CLOSE_MS))} || #{name := Name} = Pin <- Pins],
    % Sleep 20 times as long as the round took, so that hundreds of non-empty inboxes cost at most a
    % twentieth of a core.
    timer:sleep(min(30000, max(1000, 20 * (hubex_node:now_ms() - Now)))),
    watch(maps:from_list(Closed)).

%% Return the queues that have messages. In a row of the table, element 1 is the queue, and element
%% 4 its number of messages when it last reported its metrics.
with_messages() ->
    hubex_node:expect_rows(queue_coarse_metrics, 5),
    ets:select(queue_coarse_metrics, [{{'$1', '_', '_', '$2', '_'}, [{'>', '$2', 0}], ['$1']}]).

%% Return a list with a description of the queue, if it is the hub's, this node leads it, and its
%% log is pinned; or else an empty list. A quorum queue keeps its log from its oldest message on. If
%% the consumer acknowledges in order, however slowly, the log has only the messages that the queue
%% holds. Anything more is `excess`.
pinned(Name) ->
    [#{name => Name, server => Server, class => Class, bytes => Kept, excess => Excess,
       is_dead_letter => maps:get(dlx, maps:get(smallest_raft_index_overview, Queue, #{}), none) =:= Oldest}
     || {Record, <<"hub-", Class/binary>>} <- [hubex_node:policy(Name)], amqqueue:get_type(Record) =:= rabbit_quorum_queue,
        {Id, Leader} = Server <- [amqqueue:get_pid(Record)], Leader =:= node(),
        Uid <- [ra_directory:uid_of(quorum_queues, Id)], is_binary(Uid),
        Folder <- [ra_env:server_data_dir(quorum_queues, Uid)], {ok, Files} <- [file:list_dir(Folder)],
        Paths <- [[filename:join(Folder, File) || File <- lists:sort(Files), lists:suffix(".segment", File)]],
        size_bytes(Paths) > ?PINNED_BYTES,
        {ok, #{last_applied := Newest, machine := Queue}, _} <- [catch ra:member_overview(Server, ?QUERY_MS)],
        #{smallest_raft_index := Oldest} <- [Queue], is_integer(Oldest),
        Kept <- [size_bytes(lists:dropwhile(fun(Path) -> ends_before(Path, Oldest) end, Paths))],
        Excess <- [hubex_node:excess_bytes(Kept, Queue)],
        % Allow 512 bytes for each log entry. Acknowledgements and requeues are small entries, and
        % well-behaved consumers make millions: a client that drains a backlog, or a shovel whose
        % destination is full. The lower limit is only for inboxes, because the hub itself keeps
        % messages unacknowledged while later ones pass.
        Excess > ?MAX_BYTES
            orelse lists:member(Class, [<<"inbox">>, <<"partner">>]) andalso Excess - 512 * (Newest - Oldest) > ?PINNED_BYTES].

size_bytes(Paths) -> lists:sum(lists:map(fun filelib:file_size/1, Paths)).

%% Return whether all entries of a segment file are older than an index. A deleted file counts as
%% older.
ends_before(Path, Index) ->
    case ra_log_segment:open(Path, #{mode => read}) of
        {ok, Segment} ->
            Range = ra_log_segment:range(Segment),
            ra_log_segment:close(Segment),
            Range =:= undefined orelse element(2, Range) < Index;
        _ ->
            true
    end.

%% Disconnect the consumers of an inbox that is pinned beyond the limit, and return when that was
%% last done. Each disconnection requeues the oldest message, until it is acknowledged or the
%% delivery limit returns it to its sender. A partner hub's inbox has no delivery limit, so
%% disconnecting its consumers would not help.
unpin(#{class := <<"inbox">>, is_dead_letter := false, excess := Excess, server := Server}, Now, ClosedAt)
  when Excess > ?MAX_BYTES, Now - ClosedAt >= ?CLOSE_MS ->
    [spawn(fun() -> close_reader(Channel) end)
     || {ok, {_, Channels}, _} <- [catch ra:local_query(Server, fun(State) -> rabbit_fifo:query_processes(State) end, ?QUERY_MS)],
        Channel <- Channels],
    Now;
unpin(_, _, ClosedAt) ->
    ClosedAt.

%% Close the connection of a channel on any node. A channel that only publishes stays.
close_reader(Channel) ->
    Items = [user, connection, consumer_count, messages_unacknowledged, acks_uncommitted],
    case catch [Value || {_, Value} <- rabbit_channel:info(Channel, Items)] of
        [User, Connection | Reading] when Reading =/= [0, 0, 0] -> hubex_guard:close(pinned, User, Connection, Channel);
        _ -> ok
    end.
