%% Makes RabbitMQ 4.3 compact the Raft log of a queue when the log is far larger than the queue's
%% messages. By itself, RabbitMQ compacts only at every 32nd snapshot, whatever the size. See
%% docs/concepts/broker.md#pinned-logs.
%%
%% It relies on the queue's segment files, and on the byte counters in `ra:member_overview`.
-module(hubex_compaction).
-export([run/0]).

-define(EXCESS_MAX_BYTES, (512 * 1024 * 1024)).
-define(ROUND_MS, 15000).
-define(ASK_MS, 1000).

run() ->
    [ra:trigger_compaction(Member)
     || Member <- hubex_node:queue_members(), {ok, Overview, _} <- [catch ra:member_overview(Member, ?ASK_MS)],
        excess_bytes(Overview) > ?EXCESS_MAX_BYTES],
    timer:sleep(?ROUND_MS),
    run().

%% Return by how many bytes a member's log exceeds what its messages need. The newest segment is
%% never compacted, so a log with one segment has no excess.
excess_bytes(#{log := #{num_segments := Segments}}) when Segments < 2 ->
    0;
excess_bytes(#{system_config := #{data_dir := Data}, uid := Uid, machine := Queue}) ->
    Folder = filename:join(Data, binary_to_list(Uid)),
    % Element 2 of a `file_info` record is the size. Links are not followed, because a segment that
    % was merged into another remains for a while as a link.
    Kept = [element(2, Info) || File <- filelib:wildcard("*.segment", Folder),
                                {ok, Info} <- [file:read_link_info(filename:join(Folder, File))]],
    excess_bytes(lists:sum(Kept), Queue).

%% Return by how many bytes a Raft log exceeds what the queue's messages need, given the queue's
%% overview. A message takes more space in the log than the queue counts for it, so allow twice its
%% bytes plus 1 KiB.
excess_bytes(LogBytes, #{num_messages := Messages} = Queue) ->
    Held = [enqueue_message_bytes, checkout_message_bytes, discard_message_bytes, discard_checkout_message_bytes],
    LogBytes - 2 * lists:sum([maps:get(Key, Queue) || Key <- Held]) - 1024 * Messages.
