%% Makes OTP read a certificate's file again when its content has changed, and reports the node's
%% certificates to `hubex health`. See docs/concepts/broker.md#replaced-files.
%%
%% OTP reads a cached file again only if the file's date is later than OTP's last look at it. A
%% rename or `cp -p` keeps an older date, so this module compares the contents.
%%
%% The cache holds private keys, and a crash report would show them. So no error may leave
%% `refresh_cache`: `hubex_node:attempt` reports only the name of the function that failed.
%%
%% It relies on OTP's cache of PEM files: the ETS table `ssl_pem_cache` with rows {File, Entries},
%% and the message {invalidate_pem, File} to the process of that name. Without that table, health
%% names the module, and the revocation lists go on working.
-module(hubex_tls_files).
-export([run/0]).
-import(hubex_tls_x509, [certificates/1, read/1]).

-define(ROUND_MS, 2000).
%% The name of both the ETS table and the process of OTP's cache of PEM files.
-define(PEM_CACHE, ssl_pem_cache).
-define(KEY_TYPES, ['PrivateKeyInfo', 'RSAPrivateKey', 'DSAPrivateKey', 'ECPrivateKey']).

run() ->
    hubex_node:attempt(?MODULE, fun refresh_cache/0, ok),
    Options = hubex_tls_lists:listener_options(),
    OnDisk = fun(File) -> certificates(read(File)) end,
    Shown = fun(Read, Key, Among) -> [base64:encode(Der) || {K, File} <- Among, K =:= Key, Der <- Read(File)] end,
    hubex_node:tell(certificates, #{server => Shown(fun served_certificates/1, certfile, Options),
                                    trusted => Shown(OnDisk, cacertfile, Options),
                                    links => maps:from_list([{File, lists:map(fun base64:encode/1, served_certificates(File))}
                                                             || File <- hubex_tls_lists:certificate_files_of_links()]),
                                    cluster => Shown(OnDisk, certfile, cluster_options())}),
    timer:sleep(?ROUND_MS),
    run().

cluster_options() ->
    [Option || {ok, [[File]]} <- [init:get_argument(ssl_dist_optfile)], {ok, [Sides]} <- [file:consult(File)],
               Option <- proplists:get_value(server, Sides)].

%% Drop each file that has a good replacement from the cache, and report those with a bad one.
refresh_cache() ->
    % Streams replicate with cluster.pem, which must change on all nodes at once.
    ClusterFiles = [filename:absname(unicode:characters_to_binary(File)) || {certfile, File} <- cluster_options()],
    % Unlike a pattern in a list comprehension, this function fails if a later OTP has other rows.
    Compare = fun({File, Cached}) -> {File, replacement(File, Cached)} end,
    Found = [Each || {File, _} = Each <- lists:map(Compare, ets:tab2list(?PEM_CACHE)),
                     not lists:member(filename:absname(File), ClusterFiles)],
    % OTP sends this message for a file with a new date. Emptying the cache instead would make OTP
    % read every file of authorities again, even a bad one.
    [gen_server:cast(?PEM_CACHE, {invalidate_pem, File}) || {File, good} <- Found],
    case lists:sort([[File, " (", Why, ")"] || {File, {bad, Why}} <- Found]) of
        [] -> ok;
        Bad -> hubex_node:report_broken(?MODULE, ["it cannot use the new " | lists:join(", ", Bad)])
    end.

%% Compare a file with its cached PEM entries. Return `none`, `good` or `{bad, Why}`.
replacement(File, Cached) ->
    case pem_entries(File) of
        {ok, Cached} -> none;
        {ok, Entries} -> fitness(Entries, Cached);
        % OTP drops a deleted file by itself. It may be the file of a link that was removed.
        deleted -> none;
        unreadable -> {bad, "it cannot be read"}
    end.

pem_entries(File) ->
    case file:read_file(File) of
        {ok, Pem} -> try {ok, public_key:pem_decode(Pem)} catch _:_ -> unreadable end;
        {error, Why} when Why =:= enoent; Why =:= enotdir -> deleted;
        {error, _} -> unreadable
    end.

%% Return `good` if a file's new PEM entries can serve wherever its cached ones did.
fitness(Entries, Cached) ->
    Count = fun(Types, Among) -> length([Type || {Type, _, _} <- Among, lists:member(Type, Types)]) end,
    Lacks = fun(Types) -> Count(Types, Cached) > 0 andalso Count(Types, Entries) =:= 0 end,
    Faults = [{not lists:all(fun can_decode/1, Entries -- Cached), "it cannot be read"},
              {Lacks(['Certificate']), "it has no certificate"},
              {Lacks(?KEY_TYPES), "it has no private key"},
              % OTP takes no key from a file that has several.
              {Count(?KEY_TYPES, Cached) =:= 1 andalso Count(?KEY_TYPES, Entries) > 1, "it has several private keys"}],
    case lists:keyfind(true, 1, Faults) of
        false -> good;
        {true, Why} -> {bad, Why}
    end.

%% Return false for a damaged certificate, and for a key that is damaged or needs a password.
can_decode({'Certificate', Der, _}) ->
    try public_key:pkix_decode_cert(Der, otp) of _ -> true catch _:_ -> false end;
can_decode({Type, _, _} = Entry) ->
    not lists:member(Type, ?KEY_TYPES) orelse try public_key:pem_entry_decode(Entry) of _ -> true catch _:_ -> false end.

%% Return the certificates that a new connection gets from a file. While the file has a bad
%% replacement, these are the cached ones, and the alert about their end must go on.
served_certificates(File) ->
    try
        [Der || {'Certificate', Der, _} <- ets:lookup_element(?PEM_CACHE, unicode:characters_to_binary(File), 2)]
    catch
        error:_ -> certificates(read(File))
    end.
