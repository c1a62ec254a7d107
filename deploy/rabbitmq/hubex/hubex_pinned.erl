%% Reports the queues whose oldest message keeps a large log on disk, and closes the readers that cause it before the
%% disk alarm stops all publishers. See docs/concepts/broker.md#pinned-logs.
-module(hubex_pinned).
-export([run/0]).

-define(PINNED_BYTES, (64 * 1024 * 1024)). % more than a segment file, of which the oldest message may need only the end
-define(MAX_BYTES, (512 * 1024 * 1024)).   % above it, the readers of a pinned inbox are closed
-define(CLOSE_MS, 30000).                  % they get so long to acknowledge before they are closed again
-define(QUERY_MS, 1000).

run() -> watch(#{}).

%% `ClosedAt`: queue => when its readers were last closed.
watch(ClosedAt) ->
    Now = hubex_node:now_ms(),
    Pins = [Pin || rabbit:is_running(), Name <- with_messages(), Pin <- pinned(Name)],
    hubex_node:tell(pinned, [(maps:with([bytes, is_dead_letter], Pin))#{vhost => Vhost, queue => Queue}
                             || #{name := {resource, Vhost, _, Queue}} = Pin <- Pins]),
    Closed = [{Name, unpin(Pin, Now, maps:get(Name, ClosedAt, Now - ?CLOSE_MS))} || #{name := Name} = Pin <- Pins],
    % With hundreds of inboxes that hold messages, this takes a twentieth of a core at most.
    timer:sleep(min(30000, max(1000, 20 * (hubex_node:now_ms() - Now)))),
    watch(maps:from_list(Closed)).

%% Of a row: the queue, and its messages at its last tick.
with_messages() ->
    hubex_node:expect_rows(queue_coarse_metrics, 5),
    ets:select(queue_coarse_metrics, [{{'$1', '_', '_', '$2', '_'}, [{'>', '$2', 0}], ['$1']}]).

%% Return a queue of the hub as a list, if this node leads it and its log is pinned. A quorum queue keeps its log from its
%% oldest message on. For a reader that goes in order, however slowly, that is what the queue holds; the rest is `excess`.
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
        % The entries of acknowledgements and requeues are small, and honest readers make millions: one that drains a
        % backlog, and a shovel whose partner has no room. The hub itself holds messages while others pass.
        Excess > ?MAX_BYTES
            orelse lists:member(Class, [<<"inbox">>, <<"partner">>]) andalso Excess - 512 * (Newest - Oldest) > ?PINNED_BYTES].

size_bytes(Paths) -> lists:sum(lists:map(fun filelib:file_size/1, Paths)).

%% Return whether all entries of a segment file are older than an index. One that is gone has none.
ends_before(Path, Index) ->
    case ra_log_segment:open(Path, #{mode => read}) of
        {ok, Segment} ->
            Range = ra_log_segment:range(Segment),
            ra_log_segment:close(Segment),
            Range =:= undefined orelse element(2, Range) < Index;
        _ ->
            true
    end.

%% Close the readers of an inbox that is pinned beyond the limit, and return when that was last done. Each time the
%% oldest message goes back, until it is acknowledged or the delivery limit returns it to its sender. A partner's inbox
%% has no such limit, so nothing would be gained.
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
