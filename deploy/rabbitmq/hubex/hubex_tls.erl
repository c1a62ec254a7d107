%% Tells `hubex health` which revocation lists this node has and needs.
-module(hubex_tls).
-export([run/0]).

common_name({rdnSequence, Parts}) ->
    unicode:characters_to_binary([Name || [{_, {2, 5, 4, 3}, {Type, Name}}] <- Parts, Type =:= utf8String orelse Type =:= printableString]).

%% Return the authority of a revocation list, and when the list ends: seconds since 1970, or 0 if it cannot be read.
read_list(Path) ->
    try
        {ok, Content} = file:read_file(Path),
        [Der] = case Content of
            <<"-----BEGIN", _/binary>> -> [Each || {'CertificateList', Each, _} <- public_key:pem_decode(Content)];
            _ -> [Content]
        end,
        List = public_key:der_decode('CertificateList', Der),
        NextUpdate = element(6, element(2, List)),
        #{authority => common_name(public_key:pkix_crl_issuer(List)),
          ends => pubkey_cert:time_str_2_gregorian_sec(NextUpdate) - calendar:datetime_to_gregorian_seconds({{1970, 1, 1}, {0, 0, 0}})}
    catch
        _:_ -> #{authority => <<>>, ends => 0}
    end.

%% Return the lists that the trusted authorities call for, as file => authority. Only the list of a client's own issuer is
%% read at a handshake, so an authority that stands above another one in the file needs none.
needed_lists(TrustedFile) ->
    try
        {ok, Content} = file:read_file(TrustedFile),
        Signed = [element(2, public_key:pkix_decode_cert(Der, otp)) || {'Certificate', Der, _} <- public_key:pem_decode(Content)],
        % Of a certificate's record: issuer and subject.
        Names = [{public_key:short_name_hash(element(5, Each)), public_key:short_name_hash(element(7, Each)), element(7, Each)}
                 || Each <- Signed],
        Above = [Issuer || {Issuer, Own, _} <- Names, Issuer =/= Own],
        maps:from_list([{list_to_binary(Own ++ ".r0"), common_name(Subject)} || {_, Own, Subject} <- Names, not lists:member(Own, Above)])
    catch
        _:_ -> #{}
    end.

%% Keep what the guard shows of the lists that the TLS listeners use, and why `hubex pki fetch` last failed. A list may
%% be large, so this has a process of its own, and reads a file only when it has changed. `Known`: file and stamp => facts.
run() -> run(#{}).

run(Known) ->
    Options = [Option || [_ | _] <- [application:get_env(rabbit, ssl_listeners, [])],
                         Option <- application:get_env(rabbit, ssl_options, [])],
    Read = case proplists:get_value(crl_cache, Options) of
        {ssl_crl_hash_dir, {_, [{dir, Folder}]}} ->
            % Of a file's record: size, mtime, ctime and inode.
            Stamps = [{File, [element(At, Info) || At <- [2, 6, 7, 12]]} || File <- filelib:wildcard("????????.r[0-9]*", Folder),
                      {ok, Info} <- [file:read_file_info(filename:join(Folder, File))]],
            Lists = [{Stamp, case Known of #{Stamp := Same} -> Same; _ -> read_list(filename:join(Folder, File)) end}
                     || {File, _} = Stamp <- Stamps],
            Failed = [[Byte || <<Byte>> <= Why, Byte >= 32, Byte < 127]
                      || {ok, Why} <- [file:read_file(filename:join(Folder, "fetch-failed"))]],
            Shown = #{lists => [Each#{file => unicode:characters_to_binary(File)} || {{File, _}, Each} <- Lists],
                      needed => needed_lists(proplists:get_value(cacertfile, Options)),
                      failed => list_to_binary(lists:sublist(lists:append(Failed), 400))},
            hubex_node:tell(revocations, Shown),
            maps:from_list(Lists);
        _ ->
            #{}
    end,
    timer:sleep(2000),
    run(Read).
