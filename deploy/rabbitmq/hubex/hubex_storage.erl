%% Ends a node whose disk has failed, so that the hub treats it as any lost node. Left alive, such a
%% node would keep its clients and lead its streams, and their messages would wait for an operator.
%% See docs/concepts/broker.md#a-failed-disk.
%%
%% The module judges in rounds of one second. It counts rounds and never time, so that a paused
%% machine or a stepped clock changes nothing. While RabbitMQ runs, a node ends by two rules:
%%
%%   1. A write-ahead log has failed in 5 rounds. It fails in a round if it is gone, or if it ran in
%%      the round before as another process. 30 rounds in a row without a failure set its count to 0.
%%   2. Since its own last synced write, there were 20 rounds in which a majority of the cluster's
%%      members reported one.
%%
%% Invariant: if the module cannot decide, the node stays, because two nodes that end by mistake
%% stop the hub. The process that judges reads only memory and calls no other process. Whatever may
%% wait for the disk has a process of its own: the probe, and the reader of the cluster's members.
%%
%% It relies on Ra's systems `quorum_queues` and `coordination`. Each system's log must be
%% registered under the name that Ra gives, and must keep its process when it rolls over to a new
%% file. A Ra that named a log but registered no such process would end the node.
%% `rabbit:is_running` and `ra_system:lookup_name` must read only memory.
-module(hubex_storage).
-export([run/0]).

-define(ROUND_MS, 1000).
%% The systems of Ra, RabbitMQ's Raft library, each of which has one write-ahead log. `coordination`
%% holds the metadata store and the stream coordinator.
-define(SYSTEMS, [quorum_queues, coordination]).
-define(LOG_FAILED_ROUNDS, 5).
-define(LOG_STEADY_ROUNDS, 30).
-define(STALLED_ROUNDS, 20).
%% On a busy node, the probe may need this many rounds to open its file.
-define(STARTING_ROUNDS, 5).
-define(PROBE_FILE, "hubex-probe").
%% The time that each of the two steps before the exit gets, whether or not it finishes.
-define(LOGGING_MS, 1000).
-define(LEAVING_MS, 500).

%% What the judge has counted since RabbitMQ began to run.
-record(counts, {
    rounds = 0,
    %% A `#log{}` for each write-ahead log, by its registered name.
    logs = #{},
    %% The rounds that count for rule 2.
    stalled = 0
}).

-record(log, {
    %% The log's process in the last round; `undefined` if it was gone, or before the first round.
    pid,
    %% The rounds that count for rule 1.
    failed = 0,
    %% The rounds in a row without a failure.
    steady = 0
}).

run() ->
    process_flag(priority, high),
    spawn_opt(fun probe/0, [link, {priority, high}]),
    spawn_link(fun follow_members/0),
    judge(#counts{}, closed).

%% ---- the judge -----------------------------------------------------------------------------------

%% Judge one round after the other. `Probe` says whether the probe's file is `open` or `closed`.
judge(Counts, ProbeBefore) ->
    timer:sleep(?ROUND_MS),
    {Writers, Probe} = take_reports([], ProbeBefore),
    case rabbit:is_running() of
        true ->
            Counted = count_round(Counts, Writers, Probe),
            apply_rules(Counted),
            Counted#counts.rounds >= ?STARTING_ROUNDS andalso report_doubts(Probe),
            judge(Counted, Probe);
        false ->
            judge(#counts{}, Probe)
    end.

%% Empty the mailbox. Return the nodes that have reported a synced write, and the probe's state.
take_reports(Writers, Probe) ->
    receive
        {wrote, Node} -> take_reports([Node | Writers], Probe);
        {probe, State} -> take_reports(Writers, State);
        _ -> take_reports(Writers, Probe)
    after 0 ->
        {Writers, Probe}
    end.

count_round(#counts{rounds = Rounds, logs = Logs, stalled = Stalled}, Writers, Probe) ->
    Names = [Name || {ok, Name} <- lists:map(fun log_name/1, ?SYSTEMS)],
    #counts{
        rounds = Rounds + 1,
        logs = maps:from_list([{Name, count_log(maps:get(Name, Logs, #log{}), whereis(Name))} || Name <- Names]),
        stalled = count_stall(Stalled, Writers, Probe)
    }.

%% A restart counts because a large log that cannot start is hardly ever gone: each attempt registers
%% the name, and then reads the whole file. A return after a round without the log does not count, or
%% one crash would count twice.
count_log(#log{pid = PidBefore, failed = Failed, steady = Steady}, Pid) ->
    IsGone = Pid =:= undefined,
    HasRestarted = is_pid(PidBefore) andalso Pid =/= PidBefore,
    if
        IsGone; HasRestarted -> #log{pid = Pid, failed = Failed + 1, steady = 0};
        Steady + 1 >= ?LOG_STEADY_ROUNDS -> #log{pid = Pid, failed = 0, steady = Steady + 1};
        true -> #log{pid = Pid, failed = Failed, steady = Steady + 1}
    end.

count_stall(Stalled, Writers, Probe) ->
    HasWritten = lists:member(node(), Writers),
    MajorityHasWritten = is_majority([Peer || Peer <- nodes(), lists:member(Peer, Writers)]),
    if
        HasWritten -> 0;
        Probe =:= open, MajorityHasWritten -> Stalled + 1;
        true -> Stalled
    end.

is_majority(Nodes) ->
    Members = persistent_term:get({?MODULE, members}, []),
    2 * length([Node || Node <- Nodes, lists:member(Node, Members)]) > length(Members).

apply_rules(#counts{logs = Logs, stalled = Stalled}) ->
    [end_node(["its write-ahead log ", atom_to_list(Name), " has ended or keeps restarting"])
     || {Name, #log{failed = Failed}} <- maps:to_list(Logs), Failed >= ?LOG_FAILED_ROUNDS],
    Stalled >= ?STALLED_ROUNDS
        andalso end_node("its disk takes no write, while the disks of most nodes do").

%% Have `hubex health` name this module while one of its rules cannot work.
report_doubts(Probe) ->
    Unnamed = [["it cannot find the write-ahead log of ", atom_to_list(System)]
               || System <- ?SYSTEMS, log_name(System) =:= unknown],
    Unopened = ["it cannot open the file " ?PROBE_FILE " in the node's data folder" || Probe =:= closed],
    case Unnamed ++ Unopened of
        [] -> ok;
        Doubts -> hubex_node:report_broken(?MODULE, lists:join(", and ", Doubts))
    end.

%% Return `{ok, Name}` with the registered name of a system's write-ahead log, or `unknown`. Ra reads
%% the name from a persistent term, which outlives the log.
log_name(System) ->
    % A call to a missing module would wait while the code server searches the disk.
    CanAsk = erlang:function_exported(ra_system, lookup_name, 2),
    case CanAsk andalso (catch ra_system:lookup_name(System, wal)) of
        % No process can have the name `undefined`.
        {ok, Name} when is_atom(Name), Name =/= undefined -> {ok, Name};
        _ -> unknown
    end.

%% ---- the end -------------------------------------------------------------------------------------

%% Log the reason on every node, because this node's log may be on the failed disk. Then leave the
%% peers, and exit with code 1. Standard error is left alone: a write to it that hangs would hold a
%% scheduler.
end_node(Why) ->
    Line = ["hubex_storage: ", atom_to_list(node()), " ends itself, because ", Why],
    LogOnPeers = [fun() -> erpc:cast(Peer, logger, critical, ["~s", [Line]]) end || Peer <- nodes()],
    step([fun() -> log_here(Line) end | LogOnPeers], ?LOGGING_MS),
    step([fun leave_peers/0], ?LEAVING_MS),
    erlang:halt(1, [{flush, false}]).

%% Each job gets a process of its own, so that a hanging file or a congested link holds up nothing.
step(Jobs, Ms) ->
    [spawn_opt(Job, [{priority, high}]) || Job <- Jobs],
    timer:sleep(Ms).

%% A log's handler buffers its lines while it is busy, as it is with the reports of a failing disk.
log_here(Line) ->
    logger:critical("~s", [Line]),
    [catch Handler:filesync(Id) || #{id := Id, module := Handler} <- logger:get_handler_config()].

%% The exit cannot finish while the disk hangs, and the node's sockets then stay open. Its peers
%% would need another 10 s to give it up (`net_ticktime`), and the page would be that much later.
leave_peers() ->
    net_kernel:allow([node()]),
    [erlang:disconnect_node(Peer) || Peer <- nodes()].

%% ---- the probe -----------------------------------------------------------------------------------

%% Probe the disk whenever RabbitMQ runs. A stopped node reports no write, because it cannot take
%% over from a node that ends. No failure may end this process, or the judge would end with it.
probe() ->
    rabbit:is_running() andalso hubex_node:attempt(?MODULE, fun probe_with_new_file/0, ok),
    timer:sleep(?ROUND_MS),
    probe().

%% The file stays open, so that a node which runs out of file descriptors does not look stalled. Its
%% name is deleted at once, so that RabbitMQ finds nothing foreign in its folder.
probe_with_new_file() ->
    Name = filename:join(rabbit:data_dir(), ?PROBE_FILE),
    case file:open(Name, [write, raw]) of
        {ok, File} ->
            ?MODULE ! {probe, open},
            try
                file:delete(Name, [raw]),
                write_while_running(File)
            after
                ?MODULE ! {probe, closed},
                file:close(File)
            end;
        {error, _} ->
            ok
    end.

%% The timer starts before the write, so that a slow disk is still reported in every round.
write_while_running(File) ->
    erlang:send_after(?ROUND_MS, self(), next_round),
    IsSynced = file:pwrite(File, 0, <<0>>) =:= ok andalso file:datasync(File) =:= ok,
    IsSynced andalso rabbit:is_running() andalso report_write(),
    receive next_round -> ok end,
    rabbit:is_running() andalso write_while_running(File).

%% Tell the judge of each node. A peer that lacks this module drops the report.
report_write() ->
    [erlang:send({?MODULE, Node}, {wrote, node()}, [noconnect, nosuspend]) || Node <- [node() | nodes()]].

%% ---- the cluster's members -----------------------------------------------------------------------

%% Keep the last known members where the judge can read them. On a failed disk, RabbitMQ's list may
%% hang, fail or be empty.
follow_members() ->
    case catch hubex_node:attempt(?MODULE, fun hubex_node:members/0, []) of
        [_ | _] = Members -> persistent_term:put({?MODULE, members}, lists:sort(Members));
        _ -> ok
    end,
    timer:sleep(?ROUND_MS),
    follow_members().
