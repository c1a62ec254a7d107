%% /etc/rabbitmq/hubex_guard.escript: runs inside each node; rabbitmq-env.conf starts it. See README.md, "The guard".
%%
%% RabbitMQ keeps three things without a limit: in memory, what a transaction has published until the commit, and
%% deliveries that a client has not read from its socket yet; on disk, a queue's log behind its oldest message. One client
%% could raise an alarm by each, which stops all publishers. The guard closes its connections first. What was confirmed and
%% not acknowledged stays in its queue.

ClientMaxBytes = 16 * 1024 * 1024. % in the open transactions of one user, on this node
NodeMaxBytes = 64 * 1024 * 1024.   % in those of all users together; above it, the user that holds most is closed
UnsentMinBytes = 32 * 1024 * 1024. % so much may always wait for the sockets of all users together
SmallBytes = 64 * 1024.            % a smaller process does not count
StepBytes = 2 * 1024 * 1024.       % channels are measured each time the node's input or its binaries change by so much
PinnedBytes = 64 * 1024 * 1024.    % more than a segment file, of which the oldest message may need only the end
PinnedMaxBytes = 512 * 1024 * 1024. % above it, the readers of a pinned inbox are closed
PinnedCloseMs = 30000.             % they get so long to acknowledge before they are closed again
RoundMs = 100.
Guard = self().

%% Return the bytes of a process with its binaries, garbage included; 0 when it has ended.
Size = fun(Pid) ->
    case process_info(Pid, [memory, binary]) of
        [{memory, Heap}, {binary, Binaries}] -> Heap + lists:sum([Bytes || {_, Bytes, _} <- lists:ukeysort(1, Binaries)]);
        undefined -> 0
    end
end.

%% Return the writer of a channel if deliveries wait in its mailbox, as a list. Both have the same supervisor.
BusyWriter = fun(Channel) ->
    [Pid || {parent, Supervisor} <- [process_info(Channel, parent)], {links, Pids} <- [process_info(Supervisor, links)],
            Pid <- Pids -- [Channel], {message_queue_len, Waiting} <- [process_info(Pid, message_queue_len)], Waiting > 0]
end.

%% Tell the guard what a channel holds. Runs in a process of its own, because a channel may not answer.
Measure = fun(Channel) ->
    case catch rabbit_channel:info(Channel, [messages_uncommitted, user, connection]) of
        [{_, Messages}, {_, User}, {_, Connection}] ->
            Holders = [{uncommitted, Channel} || Messages > 0] ++ [{unsent, Pid} || Pid <- BusyWriter(Channel)],
            [Guard ! {holds, Kind, Pid, {User, Connection, Bytes}}
             || {Kind, Pid} <- Holders, garbage_collect(Pid), Bytes <- [Size(Pid)], Bytes > SmallBytes];
        _ ->
            ok
    end
end.

%% Start to measure each channel that may hold much, unless that is still under way. Return channel => its measurer.
MeasureAll = fun(Before) ->
    Busy = maps:filter(fun(_, Pid) -> is_process_alive(Pid) end, Before),
    Channels = [Channel || rabbit:is_running(), Channel <- rabbit_channel:list_local(),
                           Size(Channel) > SmallBytes orelse BusyWriter(Channel) =/= []],
    New = [{Channel, spawn(fun() -> Measure(Channel) end)} || Channel <- Channels, not is_map_key(Channel, Busy)],
    maps:merge(Busy, maps:from_list(New))
end.

%% Return the most bytes that one user, and all together, may hold. A recipient on a slow line that reads a backlog does
%% nothing wrong, so unsent deliveries may take a third of what is left below the alarm.
Limits = fun
    (uncommitted) ->
        {ClientMaxBytes, NodeMaxBytes};
    (unsent) ->
        MaxBytes = max(UnsentMinBytes, (vm_memory_monitor:get_memory_limit() - vm_memory_monitor:get_process_memory()) div 3),
        {MaxBytes, MaxBytes}
end.

%% Return the users that hold too much, from a list of {Bytes, User} with the largest first.
Excessive = fun
    Next([{Bytes, User} | Others] = All, Kind) ->
        {OneMaxBytes, AllMaxBytes} = Limits(Kind),
        case Bytes > OneMaxBytes orelse lists:sum([Each || {Each, _} <- All]) > AllMaxBytes of
            true -> [User | Next(Others, Kind)];
            false -> []
        end;
    Next([], _) ->
        []
end.

%% A client that does not read its socket delays the close, so the process that holds the bytes is killed: a channel
%% after a second, a writer at once.
Close = fun(Kind, Connection, Pid) ->
    {Why, KillMs} = case Kind of
        uncommitted -> {"transaction trop volumineuse : validez plus souvent / transaction too large: commit more often", 1000};
        unsent -> {"lecture trop lente : baissez le prefetch / reading too slowly: lower the prefetch", 0};
        pinned -> {"acquittez votre plus ancien message / acknowledge your oldest message", 1000}
    end,
    spawn(fun() -> catch rabbit_networking:close_connection(Connection, Why) end),
    timer:kill_after(KillMs, Pid)
end.

%% Close the connections in which users hold too much of a kind, by the measures that have come in. Return these users.
Enforce = fun Collect(Kind, Held) ->
    receive
        {holds, Kind, Pid, Holding} -> Collect(Kind, Held#{Pid => Holding})
    after 0 ->
        Add = fun(_, {User, _, Bytes}, Sums) -> Sums#{User => Bytes + maps:get(User, Sums, 0)} end,
        ByUser = [{Bytes, User} || {User, Bytes} <- maps:to_list(maps:fold(Add, #{}, Held))],
        Users = Excessive(lists:reverse(lists:sort(ByUser)), Kind),
        [Close(Kind, Connection, Pid) || {Pid, {User, Connection, _}} <- maps:to_list(Held), lists:member(User, Users)],
        Users
    end
end.

%% Run a look for ever, in a process of its own. It gets what it returned the last time, and `First` after a failure.
Repeat = fun(What, Look, First) ->
    spawn(fun() ->
        (fun Again(Before) ->
            Again(try Look(Before) catch _:Error ->
                logger:error("hubex guard failed to read ~s: ~tp", [What, Error]),
                timer:sleep(10000),
                First
            end)
        end)(First)
    end)
end.

%% ---- pinned logs ---------------------------------------------------------------------------------

%% Return a queue's class, by the policy that `hubex topology apply` gave it; `none` for that of another application.
Class = fun(Name) ->
    case [rabbit_policy:name(Queue) || {ok, Queue} <- [rabbit_amqqueue:lookup(Name)]] of
        [<<"hub-inbox">>] -> inbox;
        [<<"hub-partner">>] -> partner;
        [<<"hub-", _/binary>>] -> hub;
        _ -> none
    end
end.

%% Return whether all entries of a segment file are older than an index. One that is gone has none.
EndsBefore = fun(Path, Index) ->
    case ra_log_segment:open(Path, #{mode => read}) of
        {ok, Segment} ->
            Range = ra_log_segment:range(Segment),
            ra_log_segment:close(Segment),
            Range =:= undefined orelse element(2, Range) < Index;
        _ ->
            true
    end
end.

%% Return a queue as a list, if this node leads it and its log is pinned. A quorum queue keeps its log from its oldest
%% message on. For a reader that goes in order, however slowly, that is what the queue holds; the rest is `excess`.
Pinned = fun(Name) ->
    Bytes = fun(Paths) -> lists:sum(lists:map(fun filelib:file_size/1, Paths)) end,
    [#{name => Name, server => Server, class => Kind, bytes => Kept, excess => Excess,
       is_dead_letter => maps:get(dlx, maps:get(smallest_raft_index_overview, Queue, #{}), none) =:= Oldest}
     || Kind <- [Class(Name)], Kind =/= none,
        {ok, Record} <- [rabbit_amqqueue:lookup(Name)], amqqueue:get_type(Record) =:= rabbit_quorum_queue,
        {Id, Leader} = Server <- [amqqueue:get_pid(Record)], Leader =:= node(),
        Uid <- [ra_directory:uid_of(quorum_queues, Id)], is_binary(Uid),
        Folder <- [ra_env:server_data_dir(quorum_queues, Uid)], {ok, Files} <- [file:list_dir(Folder)],
        Paths <- [[filename:join(Folder, File) || File <- lists:sort(Files), lists:suffix(".segment", File)]],
        Bytes(Paths) > PinnedBytes,
        {ok, {{Newest, _}, Queue}, _} <- [catch ra:local_query(Server, fun rabbit_fifo:overview/1, 1000)],
        #{smallest_raft_index := Oldest, num_messages := Messages} <- [Queue], is_integer(Oldest),
        Kept <- [Bytes(lists:dropwhile(fun(Path) -> EndsBefore(Path, Oldest) end, Paths))],
        Held <- [lists:sum(maps:values(maps:with([enqueue_message_bytes, checkout_message_bytes, discard_message_bytes,
                                                  discard_checkout_message_bytes], Queue)))],
        % A message takes more room in the log than in the queue's count.
        Excess <- [Kept - 2 * Held - 1024 * Messages],
        % The entries of acknowledgements and requeues are small, and honest readers make millions: one that drains a
        % backlog, and a shovel whose partner has no room. The hub itself holds messages while others pass.
        Excess > PinnedMaxBytes orelse Kind =/= hub andalso Excess - 512 * (Newest - Oldest) > PinnedBytes]
end.

%% Close the connection of a channel on any node, and tell the guard whose it was. A channel that only publishes stays.
CloseReader = fun(Channel) ->
    Items = [user, connection, consumer_count, messages_unacknowledged, acks_uncommitted],
    spawn(fun() ->
        case catch [Value || {_, Value} <- rabbit_channel:info(Channel, Items)] of
            [User, Connection | Reading] when Reading =/= [0, 0, 0] ->
                Close(pinned, Connection, Channel),
                Guard ! {closed, User};
            _ ->
                ok
        end
    end)
end.

ClosedReaders = fun Collect() -> receive {closed, User} -> [User | Collect()] after 0 -> [] end end.

%% Close the readers of an inbox that is pinned beyond the limit, and return when that was last done. Each time the
%% oldest message goes back, until it is acknowledged or the delivery limit returns it to its sender. A partner's inbox
%% has no such limit, so nothing would be gained.
Unpin = fun
    (#{class := inbox, is_dead_letter := false, excess := Excess, server := Server}, Now, ClosedAt)
      when Excess > PinnedMaxBytes, Now - ClosedAt >= PinnedCloseMs ->
        [CloseReader(Channel)
         || {ok, {_, Channels}, _} <- [catch ra:local_query(Server, fun rabbit_fifo:query_processes/1, 1000)],
            Channel <- Channels],
        Now;
    (_, _, ClosedAt) ->
        ClosedAt
end.

Repeat("the queues' logs", fun(ClosedAt) ->
    Now = erlang:monotonic_time(millisecond),
    % Of a row: the queue, and its messages at its last tick.
    WithMessages = [{{'$1', '_', '_', '$2', '_'}, [{'>', '$2', 0}], ['$1']}],
    Pins = try
        [Pin || rabbit:is_running(), Name <- ets:select(queue_coarse_metrics, WithMessages), Pin <- Pinned(Name)]
    catch
        Failure:Error -> persistent_term:erase(hubex_pinned), erlang:Failure(Error)
    end,
    persistent_term:put(hubex_pinned, [(maps:with([bytes, is_dead_letter], Pin))#{vhost => Vhost, queue => Queue}
                                       || #{name := {resource, Vhost, _, Queue}} = Pin <- Pins]),
    Closed = [{Name, Unpin(Pin, Now, maps:get(Name, ClosedAt, Now - PinnedCloseMs))} || #{name := Name} = Pin <- Pins],
    % With hundreds of inboxes that hold messages, this takes a twentieth of a core at most.
    timer:sleep(min(30000, max(1000, 20 * (erlang:monotonic_time(millisecond) - Now)))),
    maps:from_list(Closed)
end, #{}).

%% ---- revocation lists ----------------------------------------------------------------------------

CommonName = fun({rdnSequence, Parts}) ->
    unicode:characters_to_binary([Name || [{_, {2, 5, 4, 3}, {Type, Name}}] <- Parts, Type =:= utf8String orelse Type =:= printableString])
end.

%% Return the authority of a revocation list, and when the list ends: seconds since 1970, or 0 if it cannot be read.
ReadList = fun(Path) ->
    try
        {ok, Content} = file:read_file(Path),
        [Der] = case Content of
            <<"-----BEGIN", _/binary>> -> [Each || {'CertificateList', Each, _} <- public_key:pem_decode(Content)];
            _ -> [Content]
        end,
        List = public_key:der_decode('CertificateList', Der),
        NextUpdate = element(6, element(2, List)),
        #{authority => CommonName(public_key:pkix_crl_issuer(List)),
          ends => pubkey_cert:time_str_2_gregorian_sec(NextUpdate) - calendar:datetime_to_gregorian_seconds({{1970, 1, 1}, {0, 0, 0}})}
    catch
        _:_ -> #{authority => <<>>, ends => 0}
    end
end.

%% Return the lists that the trusted authorities call for, as file => authority. Only the list of a client's own issuer is
%% read at a handshake, so an authority that stands above another one in the file needs none.
NeededLists = fun(TrustedFile) ->
    try
        {ok, Content} = file:read_file(TrustedFile),
        Signed = [element(2, public_key:pkix_decode_cert(Der, otp)) || {'Certificate', Der, _} <- public_key:pem_decode(Content)],
        % Of a certificate's record: issuer and subject.
        Names = [{public_key:short_name_hash(element(5, Each)), public_key:short_name_hash(element(7, Each)), element(7, Each)}
                 || Each <- Signed],
        Above = [Issuer || {Issuer, Own, _} <- Names, Issuer =/= Own],
        maps:from_list([{list_to_binary(Own ++ ".r0"), CommonName(Subject)} || {_, Own, Subject} <- Names, not lists:member(Own, Above)])
    catch
        _:_ -> #{}
    end
end.

%% Keep what the guard shows of the lists that the TLS listeners use, and why `hubex pki fetch` last failed. A list may
%% be large, so this has a process of its own, and reads a file only when it has changed. `Known`: file and stamp => facts.
Repeat("the revocation lists", fun(Known) ->
    Options = [Option || [_ | _] <- [application:get_env(rabbit, ssl_listeners, [])],
                         Option <- application:get_env(rabbit, ssl_options, [])],
    Read = case proplists:get_value(crl_cache, Options) of
        {ssl_crl_hash_dir, {_, [{dir, Folder}]}} ->
            % Of a file's record: size, mtime, ctime and inode.
            Stamps = [{File, [element(At, Info) || At <- [2, 6, 7, 12]]} || File <- filelib:wildcard("????????.r[0-9]*", Folder),
                      {ok, Info} <- [file:read_file_info(filename:join(Folder, File))]],
            Lists = [{Stamp, case Known of #{Stamp := Same} -> Same; _ -> ReadList(filename:join(Folder, File)) end}
                     || {File, _} = Stamp <- Stamps],
            Failed = [[Byte || <<Byte>> <= Why, Byte >= 32, Byte < 127]
                      || {ok, Why} <- [file:read_file(filename:join(Folder, "fetch-failed"))]],
            Shown = #{lists => [Each#{file => unicode:characters_to_binary(File)} || {{File, _}, Each} <- Lists],
                      needed => NeededLists(proplists:get_value(cacertfile, Options)),
                      failed => list_to_binary(lists:sublist(lists:append(Failed), 400))},
            persistent_term:put(hubex_revocations, Shown),
            maps:from_list(Lists);
        _ ->
            #{}
    end,
    timer:sleep(2000),
    Read
end, #{}).

%% ---- the rounds ----------------------------------------------------------------------------------

%% What `hubex health` needs to know of this node. `Closed`: user => when it was last closed, seconds since 1970.
Facts = fun(Closed) ->
    % 3.x has no such setting, and no AMQP 1.0 without a plugin.
    AcceptsAmqp10 = application:get_env(rabbit, session_max_per_connection, 0) =/= 0,
    Recent = maps:filter(fun(_, At) -> os:system_time(second) - At < 300 end, Closed),
    Intercepts = fun(Module) -> (catch rabbit_registry:lookup_module(channel_interceptor, Module)) =:= {ok, Module} end,
    #{closed => Recent, accepts_amqp10 => AcceptsAmqp10, peers => lists:sort(nodes()),
      limits_consumers => Intercepts(hubex_consumers), paces_floods => Intercepts(hubex_pace),
      has_check => erlang:module_loaded(hubex_check), lacks => persistent_term:get(hubex_members, null),
      revocations => persistent_term:get(hubex_revocations, null), pinned => persistent_term:get(hubex_pinned, [])}
end.

%% Publish the facts as the description of an empty application. A monitoring user reads that for each node in
%% /api/nodes, it needs no majority, and it does not outlive the node.
Publish = fun(Shown) ->
    application:stop(hubex_guard),
    application:unload(hubex_guard),
    % In ASCII: the management API would encode the bytes of an accent a second time.
    Description = lists:flatten([if Unit < 128 -> Unit; true -> io_lib:format("\\u~4.16.0b", [Unit]) end
                                 || <<Unit:16>> <= unicode:characters_to_binary(rabbit_json:encode(Shown), utf8, utf16)]),
    ok = application:load({application, hubex_guard, [{description, Description}, {vsn, "1"}]}),
    ok = application:start(hubex_guard)
end.

Loop = fun Round({InputThen, BinariesThen} = MeasuredAt, Measuring, Closed, Shown) ->
    timer:sleep(RoundMs),
    Users = Enforce(uncommitted, #{}) ++ Enforce(unsent, #{}) ++ ClosedReaders(),
    NowClosed = maps:merge(Closed, maps:from_keys(Users, os:system_time(second))),
    NowShown = Facts(NowClosed),
    NowShown =:= Shown orelse Publish(NowShown),
    % Deliveries from a backlog come from the disk, which is no input.
    {{{input, Input}, _}, Binaries} = {statistics(io), erlang:memory(binary)},
    case max(Input - InputThen, abs(Binaries - BinariesThen)) >= StepBytes of
        true -> Round({Input, Binaries}, MeasureAll(Measuring), NowClosed, NowShown);
        false -> Round(MeasuredAt, Measuring, NowClosed, NowShown)
    end
end.

%% A guard that fails withdraws its facts, so that health says so, and starts again.
process_flag(priority, high).
(fun Run() ->
    try Loop({0, 0}, #{}, #{}, none) catch _:Error -> logger:error("hubex guard failed: ~tp", [Error]) end,
    application:stop(hubex_guard),
    timer:sleep(10000),
    Run()
end)().
