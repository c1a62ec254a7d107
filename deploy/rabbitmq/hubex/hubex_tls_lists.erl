%% Keeps the verdict on the node's folder of certificate revocation lists (CRLs) up to date, gives it
%% to handshakes, and reports it to `hubex health`. See docs/how-to/fetch-revocation-lists.md.
%%
%% One process, the "judge", has hubex_tls_verdict decide whenever a file has changed. A "source" is a
%% certificate from which `hubex pki fetch` learned where a list is published.
%%
%% Clients connect before hubex_node has started, so only `run` may call that module.
-module(hubex_tls_lists).
-export([run/0, listener_options/0, listener_cache/0, in_force/1, kept/1, report/2, links/0, certificate_files_of_links/0]).
-import(hubex_tls_x509, [certificates/1, common_name/1, hash/1, now_seconds/0, read/1]).

-define(JUDGE, hubex_tls_judge).
%% The copy that `hubex pki fetch` keeps of what hubex_tls_partners has shown it.
-define(OF_PARTNERS, <<"source-partners">>).
-define(ROUND_MS, 2000).
%% How long a handshake waits for new files to be judged. The broker allows a handshake five
%% seconds.
-define(WAIT_MS, 3000).
%% How often unchanged files are judged again, because authorities become valid and expire.
-define(VERDICT_SECONDS, 60).
%% How long health names what a handshake has found.
-define(FINDING_SECONDS, 600).
%% How long handshakes may use a cached ca.pem: a second above `ssl_pem_cache_clean` in
%% rabbitmq-env.conf.
-define(TRUST_CACHE_SECONDS, 6).

%% ---- for health ----------------------------------------------------------------------------------

run() ->
    case proplists:get_value(crl_cache, listener_options()) of
        {Cache, {_, [{dir, Folder}]}} ->
            {ok, #{lists := Lists, crashes := Crashes, believed := Believed} = Facts} = ask(Folder, infinity),
            [hubex_node:report_broken(hubex_tls, Why) || Why <- Crashes],
            ChecksPartners = lists:member({verify_fun, {hubex_tls, verify_partner}}, application:get_env(amqp_client, ssl_options, [])),
            % A link may have connected before that module ran.
            Believed =/= [] andalso tell_partners(Believed),
            hubex_node:tell(revocations, (maps:without([crashes, believed], Facts))#{
                lists := for_health(Lists), is_judge => Cache =:= hubex_tls andalso ChecksPartners});
        _ ->
            ok
    end,
    timer:sleep(?ROUND_MS),
    run().

%% A list whose signer has no chain to ca.pem is in order if a link trusts that signer. Otherwise its
%% root may have been forgotten in ca.pem, or it was fetched for a link that is gone. The answer is kept,
%% because it verifies signatures.
for_health(Lists) ->
    HasForeign = lists:any(fun(#{foreign_signers := Signers}) -> Signers =/= [] end, Lists),
    Pems = [read(File) || HasForeign, File <- authority_files_of_links()],
    case get(for_health) of
        {Lists, Pems, Shown} ->
            Shown;
        _ ->
            OfLinks = [Each || Pem <- Pems, Der <- certificates(Pem), Each <- hubex_tls_x509:certificate(Der)],
            Shown = [(maps:without([foreign_signers, is_for_link], List))#{is_of_partner => IsOfPartner}
                     || #{foreign_signers := Signers, is_for_link := IsForLink} = List <- Lists,
                        IsOfPartner <- [has_signed_any(OfLinks, Signers)], IsOfPartner orelse not IsForLink],
            put(for_health, {Lists, Pems, Shown}),
            Shown
    end.

has_signed_any(Issuers, Certificates) ->
    lists:any(fun(Issuer) -> lists:any(fun(Each) -> hubex_tls_x509:has_signed(Issuer, Each) end, Certificates) end, Issuers).

%% Return the name that each link wants of its partner, with the authorities that it trusts.
links() -> [{Name, [Each || Der <- certificates(read(File)), Each <- hubex_tls_x509:certificate(Der)]} || {Name, File} <- names_and_files()].

authority_files_of_links() -> lists:usort([File || {_, File} <- names_and_files()]).

%% Return the `tls_name` and the `ca_file` of each link, which stand in the URIs of its shovels.
names_and_files() ->
    lists:usort([{Name, File} || {_, Host, Options} <- shovel_ends(), {<<"cacertfile">>, File} <- Options,
                                 <<Name/binary>> <- [proplists:get_value(<<"server_name_indication">>, Options, Host)]]).

%% Return each link's `certificate_file`. The names of the hub's shovels begin as router/names.py says.
certificate_files_of_links() ->
    lists:usort([File || {<<"hub-link-", _/binary>>, _, Options} <- shovel_ends(), {<<"certfile">>, <<File/binary>>} <- Options]).

%% Return the shovel's name, the host and the options of each URI that has options.
shovel_ends() ->
    [{proplists:get_value(name, Shovel), Host, Options}
     || rabbit:is_running(), Shovel <- rabbit_runtime_parameters:list_component(<<"shovel">>),
        {Key, Value} <- rabbit_data_coercion:to_proplist(proplists:get_value(value, Shovel)),
        Key =:= <<"src-uri">> orelse Key =:= <<"dest-uri">>, Uri <- lists:flatten([Value]),
        #{host := Host, query := Query} <- [uri_string:parse(Uri)], [_ | _] = Options <- [uri_string:dissect_query(Query)]].

%% ---- for handshakes ------------------------------------------------------------------------------

listener_options() ->
    [Option || [_ | _] <- [application:get_env(rabbit, ssl_listeners, [])], Option <- application:get_env(rabbit, ssl_options, [])].

listener_cache() -> [Place || {crl_cache, {hubex_tls, {_, Cache}}} <- listener_options(), Place <- Cache].

%% Return the lists in force. Each handshake runs in its own process, and waits for the judge only
%% once.
in_force([{dir, Folder}]) -> put(?JUDGE, asked) =:= asked orelse ask(Folder, ?WAIT_MS), kept(in_force);
in_force([{trial, Lists}]) -> Lists;
in_force([]) -> [].

%% Return a part of the judge's last verdict (see `hubex_tls_verdict:decide`), or [] before the first.
%% The part `id` differs for each verdict.
kept(Which) -> maps:get(Which, persistent_term:get(?MODULE, #{}), []).

%% Tell the judge what health must say of a handshake: `{turned_away, Lack, Issuer, Login}` if no list
%% answers for a client, or `{crashed, Kind, Places}`. Or tell it the `{believed, Chain}` of a partner.
report(Finding, Cache) -> [judge(Folder) ! Finding || {dir, Folder} <- Cache].

%% ---- the judge's process -------------------------------------------------------------------------

%% Have the files judged as they are now, and return the facts for health.
ask(Folder, WaitMs) ->
    Judge = judge(Folder),
    Alias = monitor(process, Judge, [{alias, reply_demonitor}]),
    Judge ! {look, Alias},
    receive
        {Alias, Facts} -> {ok, Facts};
        {'DOWN', Alias, _, _, _} -> failed
    after WaitMs ->
        demonitor(Alias, [flush]),
        receive {Alias, Facts} -> {ok, Facts} after 0 -> late end
    end.

%% Return the judge's pid, and start the judge if needed: clients may connect before `run` is called.
%% If the judge crashes, the lists in force stay.
judge(Folder) ->
    case whereis(?JUDGE) of
        undefined ->
            Pid = spawn(fun() -> serve(Folder, #{digest => none, until => 0}, #{}) end),
            try register(?JUDGE, Pid), Pid catch error:badarg -> exit(Pid, kill), judge(Folder) end;
        Pid ->
            Pid
    end.

%% The judge's loop. `Findings` has the last time of each `{turned_away, Authority}`, `{crashed, Why}` and `{believed, Chain}`.
serve(Folder, Before, Findings) ->
    receive
        {turned_away, Lack, Issuer, Login} ->
            case is_user(Login) andalso is_lacking(Lack, Issuer) of
                true -> serve(Folder, Before, Findings#{{turned_away, common_name(Issuer)} => now_seconds()});
                false -> serve(Folder, Before, Findings)
            end;
        {believed, Chain} = Believed ->
            tell_partners([Chain]),
            serve(Folder, Before, Findings#{Believed => now_seconds()});
        {crashed, Kind, Places} ->
            {Module, Function} = hd(Places ++ [{hubex_tls, check}]),
            Why = io_lib:format("the check of a client has failed with ~s in ~s:~s, so Erlang's own check has decided", [Kind, Module, Function]),
            serve(Folder, Before, Findings#{{crashed, iolist_to_binary(Why)} => now_seconds()});
        {look, First} ->
            Askers = [First | askers()],
            #{facts := Facts, digest := Digest} = Verdict = look(Folder, Before),
            Since = now_seconds() - ?FINDING_SECONDS,
            % New files may have the list that was lacking.
            Holds = fun({What, _}, At) -> At > Since andalso (What =/= turned_away orelse Digest =:= map_get(digest, Before)) end,
            Recent = maps:filter(Holds, Findings),
            Found = fun(What) -> [Text || {Each, Text} <- maps:keys(Recent), Each =:= What] end,
            Failed = [Byte || <<Byte>> <= read(filename:join(Folder, "fetch-failed")), Byte >= 32, Byte < 127],
            Told = Facts#{turned_away => Found(turned_away), crashes => Found(crashed), believed => Found(believed),
                          failed => list_to_binary(lists:sublist(Failed, 400))},
            [Alias ! {Alias, Told} || Alias <- Askers],
            garbage_collect(),
            serve(Folder, Verdict, Recent)
    end.

tell_partners(Chains) -> catch hubex_tls_partners ! {believed, Chains}.

%% Anybody may show a certificate below a national root, so only the broker's users are missed.
is_user(Login) -> try rabbit_auth_backend_internal:exists(Login) catch _:_ -> true end.

is_lacking(only_of_another_key, _) ->
    true;
is_lacking(no_list, Issuer) ->
    % On a busy node, a handshake may time out before the lists are first judged. The list
    % that it lacked may be in force by now.
    Its = [List || #{issuer := Of} = List <- kept(in_force), Of =:= hash(Issuer)],
    hubex_tls:whole(hash(Issuer), Its) =:= [] andalso (Its =/= [] orelse not has_new_trust()).

%% Return whether ca.pem has just changed. For some seconds, handshakes still trust an authority
%% that was removed from it, and a missing list of that authority is not an error.
has_new_trust() ->
    % Element 7 of a `file_info` record is the ctime.
    [] =/= [File || {cacertfile, File} <- listener_options(), {ok, Info} <- [file:read_file_info(File, [{time, posix}])],
                    os:system_time(second) - element(7, Info) =< ?TRUST_CACHE_SECONDS].

askers() -> receive {look, Alias} -> [Alias | askers()] after 0 -> [] end.

look(Folder, #{digest := Judged, until := Until} = Before) ->
    [Files, Sources] = [[{unicode:characters_to_binary(File), read(filename:join(Folder, File))} || File <- filelib:wildcard(Names, Folder)]
                        || Names <- ["????????.r{[0-9],[0-9][0-9],[0-9][0-9][0-9]}", "source-*"]],
    Trusted = read(proplists:get_value(cacertfile, listener_options(), "")),
    Digest = crypto:hash(sha256, [Trusted | [[File, Content] || {File, Content} <- Files ++ Sources]]),
    case Digest =:= Judged andalso now_seconds() < Until of
        true ->
            Before;
        false ->
            % Clear the cache when ca.pem has changed, so that handshakes trust what the verdict does.
            put(trusted, Trusted) =:= Trusted orelse ssl:clear_pem_cache(),
            OfSources = [Der || {File, Content} <- Sources, File =/= ?OF_PARTNERS, Der <- certificates(Content)],
            OfPartners = certificates(proplists:get_value(?OF_PARTNERS, Sources, <<>>)),
            {#{in_force := InForce} = Kept, Facts} = hubex_tls_verdict:decide(Files, certificates(Trusted), OfSources, OfPartners),
            % In one term, a list that is in several parts keeps its serial numbers only once.
            persistent_term:put(?MODULE, Kept#{id => make_ref()}),
            Next = lists:min([now_seconds() + ?VERDICT_SECONDS | [Ends || #{ends := Ends} <- InForce]]),
            #{digest => Digest, until => Next, facts => Facts}
    end.
