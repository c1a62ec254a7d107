%% Decides which certificate revocation lists (CRLs) of the node's folder are in force. It runs in the
%% judge's process (hubex_tls_lists). See docs/how-to/fetch-revocation-lists.md.
%%
%% Invariant: a list lets clients in only after a trial with this node's own TLS has passed; until
%% then the previous list stays. An older list never replaces a newer one.
%%
%% A list is "foreign" if its signer is known, but has no chain to ca.pem. That is how a partner hub's
%% list looks. If it also has the name of one of our authorities, as those of pilots do, it is a
%% "namesake's", and says nothing about our clients.
-module(hubex_tls_verdict).
-export([decide/4]).
-import(hubex_tls_trial, [can_try/2, sample/2, stand_in/2, trial/3]).
-import(hubex_tls_x509, [has_signed/2, now_seconds/0, urls/1]).

%% Return what handshakes need, and the facts for health (`Revocations` in router/broker/node_report.py).
%% `Trusted`, `Sources` and `OfPartners` are certificates in DER. The last only show who has signed a list: the
%% operator has not named them, so health asks for no list of theirs. Handshakes get:
%%
%%   in_force      the lists that may let a client in
%%   signed        all lists that an authority with a chain to ca.pem has signed. One that covers only
%%                 authorities passes no trial, but still refuses those that it names
%%   latest        the last edition of every list, even if it has ended or its signer is not known
%%   trusted       the valid certificates of ca.pem
%%   authorities   those of ca.pem and of the sources
decide(Files, Trusted, Sources, OfPartners) ->
    IsNamed = fun(#{der := Der}) -> lists:member(Der, Trusted ++ Sources) end,
    Known = [Each || Der <- lists:usort(Trusted ++ Sources ++ OfPartners), Each <- hubex_tls_x509:certificate(Der)],
    InCaFile = [Each || #{der := Der} = Each <- Known, lists:member(Der, Trusted)],
    % A root may lack basic constraints.
    IsAuthority = fun(#{is_authority := Is} = Each) -> Is orelse lists:member(Each, InCaFile) orelse has_signed(Each, Each) end,
    {Authorities, Clients} = lists:partition(IsAuthority, Known),
    % OTP's check of a list would take an ended root as readily as its renewal, so trials trust none.
    Valid = [Each || #{is_valid := true} = Each <- InCaFile],
    Trust = [Der || #{der := Der} <- Valid],
    Chains = [Chain || Each <- Authorities, Chain <- hubex_tls_x509:chains(Each, Authorities),
                       lists:member(lists:last(Chain), InCaFile), can_try(fun() -> stand_in(Chain, []) end, Trust)],
    Samples = [sample(Client, Chain) || Client <- Clients, IsNamed(Client), [Issuer | _] = Chain <- Chains, has_signed(Issuer, Client),
                                        can_try(fun() -> sample(Client, Chain) end, Trust)],
    OurKeys = [Key || #{key := Key} <- with_all_below(InCaFile, Authorities)],
    Parsed = maps:from_list([{File, with_signers(hubex_tls_x509:list(File, Known), OurKeys, Chains, InCaFile)}
                             || File <- lists:usort(Files ++ remembered())]),
    Judged = fun(List) -> List#{refusal => refusal(List, Samples, Chains, Trust)} end,
    Before = [map_get(File, Parsed) || File <- remembered()],
    Present = [unless_older(Judged(map_get(File, Parsed)), Before, Judged) || File <- Files],
    {Taken, Refused} = lists:partition(fun is_taken/1, Present),
    Former = [List || List <- Before, lists:any(fun(New) -> is_no_successor(New, List) end, Present)],
    % A list that passes no trial lets nobody in. But it refuses, also when an older edition has taken its place.
    Overwritten = [List || List <- Before, is_current(List), lists:any(fun(Older) -> is_replaced(Older, [List]) end, signed(Present))],
    remember(lists:usort([File || #{origin := File} <- Taken ++ Former ++ Overwritten ++ lists:filter(fun is_current/1, Refused)])),
    Good = Taken ++ lists:filter(fun is_taken/1, lists:map(Judged, Former)),
    InForce = [List || #{is_namesakes := false} = List <- Good],
    Readable = [List || #{der := _} = List <- Good ++ Refused ++ Overwritten],
    Signed = [List || #{keys := [_ | _], is_foreign := false} = List <- Readable],
    % Only the list of a client's own issuer is required, so an authority that stands above another needs none.
    NamedChains = [Chain || [Head | _] = Chain <- Chains, IsNamed(Head)],
    Above = [Key || [#{key := Own} | Higher] <- NamedChains, #{key := Key} <- Higher, Key =/= Own],
    Sampled = [Key || #{chain := [#{key := Key} | _]} <- Samples],
    Needs = Samples ++ [stand_in(Chain, [List || #{keys := Keys} = List <- InForce, lists:member(Key, Keys)])
                        || [#{key := Key} | _] = Chain <- NamedChains, not lists:member(Key, Above ++ Sampled)],
    Unread = lists:usort([Hash || [#{subject := Hash} | _] <- Chains]) -- [Hash || #{issuer := Hash} <- Needs],
    {Served, Unserved} = lists:partition(fun(Need) -> trial(Need, InForce, Trust) =:= ok andalso has_answer(Need, InForce, Signed) end, Needs),
    Names = fun(Some) -> lists:usort([Name || #{chain := [#{name := Name} | _]} <- Some]) end,
    Shown = Good ++ [List || #{issuer := Of, is_foreign := IsForeign} = List <- Refused, IsForeign orelse not lists:member(Of, Unread)],
    {#{in_force => InForce, signed => Signed, latest => [List || List <- Readable, not is_replaced(List, Readable)],
       trusted => Valid, authorities => Authorities},
     #{lists => [(shown(List, Chains, Authorities))#{is_for_link => IsForeign andalso not lists:any(IsNamed, map_get(signed_by, List))}
                 || #{is_foreign := IsForeign} = List <- Shown],
       authorities => [base64:encode(Der) || #{der := Der} = Each <- Authorities -- InCaFile, IsNamed(Each)],
       locked_out => Names(Unserved),
       revoked => lists:usort([Name || [#{name := Name, decoded := Its}, _ | _] <- NamedChains, hubex_tls:is_revoked(Its, Signed)]),
       by_another_key => Names([Need || Need <- Served, goes_by_another_key(Need, InForce)])}}.

is_taken(#{refusal := Why}) -> Why =:= <<>>.

signed(Lists) -> [List || #{keys := [_ | _]} = List <- Lists].

is_current(#{keys := [_ | _], issued := Issued, ends := Ends}) -> Issued =< now_seconds() andalso now_seconds() < Ends;
is_current(_Unsigned) -> false.

%% Return these certificates, and all authorities that have a chain to one of them, valid or not.
with_all_below(Some, Authorities) ->
    closure(Some, Authorities, fun(Found, Each) -> has_signed(Found, Each) end).

%% Return these certificates, and all authorities above them.
with_all_above(Some, Authorities) ->
    closure(Some, Authorities, fun(Found, Each) -> has_signed(Each, Found) end).

closure([], _, _) ->
    [];
closure(Found, Candidates, IsNext) ->
    {Next, Rest} = lists:partition(fun(Each) -> lists:any(fun(One) -> IsNext(One, Each) end, Found) end, Candidates -- Found),
    Found ++ closure(Next, Rest, IsNext).

%% Add to a list whose it is. `signers` are the authorities that have signed it and head a valid chain.
%% Their `id` is the serial number with the issuer's name, and `is_trusted` says whether ca.pem has them.
with_signers(#{issuer := Hash, keys := Keys} = List, OurKeys, Chains, InCaFile) ->
    OfName = [Head || [#{subject := Of} = Head | _] <- Chains, Of =:= Hash],
    IsForeign = Keys =/= [] andalso Keys -- OurKeys =:= Keys,
    List#{is_foreign => IsForeign, is_namesakes => IsForeign andalso OfName =/= [],
          signers => [#{der => Der, ends => Ends, key => Key, id => Id, is_trusted => lists:member(Head, InCaFile)}
                      || #{der := Der, ends := Ends, key := Key} = Head <- OfName, lists:member(Key, Keys),
                         {ok, Id} <- [public_key:pkix_issuer_id(Der, self)]]};
with_signers(Unreadable, _, _, _) ->
    Unreadable#{is_foreign => false, is_namesakes => false, signers => []}.

%% Return whether a file has taken the place of a good list, and cannot do its work.
is_no_successor(#{origin := File, is_namesakes := IsNamesakes} = New, #{origin := Former} = Old) ->
    IsOfAnother = IsNamesakes andalso maps:get(keys, New) =/= maps:get(keys, Old, []),
    (IsOfAnother orelse not is_taken(New)) andalso follows(File, Former).

%% Return whether there is a later edition of a list, which may have released a certificate from hold.
is_replaced(#{issuer := Hash, keys := Keys, scope := Scope, urls := Urls, issued := Issued}, Lists) ->
    lists:any(fun(#{issuer := Of, keys := Its, scope := Covers, urls := Others, issued := At}) ->
        IsSamePlace = Urls =:= [] orelse Others =:= [] orelse Urls -- Others =/= Urls,
        {Of, Its, Covers} =:= {Hash, Keys, Scope} andalso At > Issued andalso IsSamePlace
    end, Lists).

%% Refuse a list that is older than the last good list with the same key and source. Restoring a
%% backup brings back such a list, which would let revoked certificates in again.
unless_older(#{refusal := <<>>, origin := File, issued := Issued, keys := [_ | _] = Keys} = List, Before, Judged) ->
    Newer = [Each || #{origin := Origin, issued := At, ends := Ends, keys := Signers} = Each <- Before,
                     At > Issued, Ends > now_seconds(), Signers =:= Keys, follows(File, Origin), is_taken(Judged(Each))],
    case Newer of
        [] -> List;
        _ -> List#{refusal => <<"it is older than the list in force">>}
    end;
unless_older(List, _, _) ->
    List.

%% Return the reason why a list is refused, or <<>>. The list is tried with the sources that name
%% it, or else with a stand-in certificate of its authority. A list cannot be tried if its authority
%% appears only in the chains that clients send. Their own handshakes then test it, and health says
%% so. A foreign list is not tried either.
refusal(#{is_namesakes := true} = List, _, _, Trust) ->
    refusal(List#{is_namesakes := false}, [], [], Trust);
refusal(#{der := _, issuer := Hash, ends := Ends} = List, Samples, Chains, Trust) ->
    Naming = [Sample || #{issuer := Of, points := Points} = Sample <- Samples, Of =:= Hash, Points -- map_get(urls, List) =/= Points],
    Tried = Naming ++ [stand_in(Chain, [List]) || Naming =:= [], [#{subject := Of} | _] = Chain <- Chains, Of =:= Hash],
    % An atom sorts before a binary.
    case Ends > now_seconds() andalso lists:sort([trial(Sample, [List], Trust) || Sample <- Tried]) of
        false -> <<"it has ended">>;
        [Why | _] when Why =/= ok -> Why;
        _ -> <<>>
    end;
refusal(_, _, _, _) ->
    <<"it cannot be read">>.

%% A trial takes any whole list of the authority's name, and a real handshake does not.
has_answer(#{issuer := Hash, points := Points, chain := [#{key := Key} | _]}, InForce, Signed) ->
    IsOfIssuer = fun(#{keys := Keys}) -> lists:member(Key, Keys) end,
    hubex_tls:of_points(Points, Hash, InForce) ++ hubex_tls:answering(hubex_tls:whole(Hash, InForce), Points, IsOfIssuer, Signed) =/= [].

%% Return whether a certificate is checked against a list that it does not name, and that its
%% issuer's key has not signed. Such a list may lack the certificate's revocation.
goes_by_another_key(#{issuer := Hash, points := Points, chain := [#{key := Key} | _]}, Lists) ->
    hubex_tls:of_points(Points, Hash, Lists) =:= []
        andalso lists:any(fun(#{keys := Keys}) -> not lists:member(Key, Keys) end, hubex_tls:whole(Hash, Lists)).

%% `foreign_signers` is not for health, but for `hubex_tls_lists:for_health`.
shown(#{origin := {File, _}, issuer := Hash, is_foreign := IsForeign} = List, Chains, Authorities) ->
    (maps:with([authority, ends, refusal, has_deltas], List))#{
        file => File,
        part => [case Name of {uniformResourceIdentifier, Url} -> list_to_binary(uri_string:quote(Url, ":/?=&%,")); _ -> <<"a directory's entry">> end
                 || Name <- maps:get(part, List, [])],
        is_tried => not IsForeign andalso lists:any(fun([#{subject := Of} | _]) -> Of =:= Hash end, Chains),
        foreign_signers => [Each || IsForeign, Each <- with_all_above(map_get(signed_by, List), Authorities)]}.

%% Return whether a file took the place of another: it has the same source, or else the same name.
follows({File, Content}, {FileBefore, Before}) ->
    case {urls(Content), urls(Before)} of
        {[_ | _] = Urls, [_ | _] = Others} -> Urls -- Others =/= Urls;
        _ -> File =:= FileBefore
    end.

%% Return the files of the last good lists. They are saved beside the node's data, so that they
%% survive a restart. If the disk is full, only that copy is lost.
remembered() ->
    case get(remembered) of
        undefined -> try binary_to_term(hubex_tls_x509:read(memory_file()), [safe]) catch error:badarg -> [] end;
        Files -> Files
    end.

remember(Files) ->
    New = memory_file() ++ ".new",
    put(remembered, Files) =:= Files orelse file:write_file(New, term_to_binary(Files)) =:= ok andalso file:rename(New, memory_file()).

memory_file() -> application:get_env(rabbit, data_dir, application:get_env(mnesia, dir, "")) ++ "-revocation-lists".
