%% Remembers the chains that the cluster's nodes have believed of their links' partners, so that
%% `hubex pki fetch` takes them for sources of revocation lists. See
%% docs/how-to/fetch-revocation-lists.md#a-links-partner.
%%
%% Invariant: a chain is shown only while a link would accept it but for its revocation: it has not
%% ended, and has the link's root and name. Each node keeps the chains beside its data, and learns those
%% of its peers, so that neither a restart nor a link's move drops the list that revokes one.
-module(hubex_tls_partners).
-export([run/0]).
-import(hubex_tls_x509, [certificate/1, hash/1, read/1]).

-define(ROUND_MS, 2000).
%% The most chains that are kept.
-define(MAX_CHAINS, 64).

run() -> keep(try binary_to_term(read(memory_file()), [safe]) catch error:badarg -> [] end).

%% An entry is `{Ends, Place, Chain}`. The chain is in DER, with its root last. Of the chains with one place,
%% a digest of their root, subject, issuer and distribution points, only the one that ends last is kept.
%% hubex_tls_lists sends the believed chains decoded, with the partner's own certificate first, and without the root.
keep(Before) ->
    {Believed, OfPeers} = receive {believed, Chains} -> news(Chains, []) after ?ROUND_MS -> news([], []) end,
    Links = [Link || Before ++ Believed ++ OfPeers =/= [], Link <- hubex_tls_lists:links()],
    Current = [Entry || {Ends, _, _} = Entry <- Before ++ OfPeers ++ lists:append([entry(Each, Links) || Each <- Believed]),
                        Ends > hubex_tls_x509:now_seconds()],
    All = lists:sublist(lists:uniq(fun({_, Place, _}) -> Place end, lists:reverse(lists:sort(Current))), ?MAX_CHAINS),
    All =:= Before orelse replace(memory_file(), term_to_binary(All)),
    [erlang:send({?MODULE, Peer}, {of_peer, All}, [noconnect, nosuspend]) || All =/= [], Peer <- nodes()],
    % A node that is stopped lists no link.
    rabbit:is_running() andalso show(lists:usort([Der || {_, _, Chain} <- All, is_of_a_link(Chain, Links), Der <- Chain])),
    keep(All).

news(Believed, OfPeers) ->
    receive
        {believed, Chains} -> news(Chains ++ Believed, OfPeers);
        {of_peer, Entries} -> news(Believed, Entries ++ OfPeers)
    after 0 ->
        {lists:usort(Believed), OfPeers}
    end.

%% Leave the certificates in the folder of lists. Where that is read-only, as on Kubernetes, the fetch reads the fact.
show(Ders) ->
    Pem = public_key:pem_encode([{'Certificate', Der, not_encrypted} || Der <- Ders]),
    [read(File) =:= Pem orelse replace(File, Pem) || {dir, Folder} <- hubex_tls_lists:listener_cache(), File <- [filename:join(Folder, "partners")]],
    hubex_node:tell(partners, lists:map(fun base64:encode/1, Ders)).

%% Return a chain's entry as a list, which is empty if the chain names no list or no link trusts its root.
entry([Own | _] = Certificates, Links) ->
    Highest = lists:last(Certificates),
    OfName = [Root || {_, Roots} <- Links, #{subject := Hash} = Root <- Roots, Hash =:= hash(hubex_tls_x509:issuer(Highest))],
    % A certificate in loose DER does not show its signer, but it may name that key.
    Signers = [Root || #{decoded := Decoded} = Root <- OfName, hubex_tls_x509:has_issued(Decoded, Highest)]
        ++ [Root || Root <- OfName, hubex_tls_x509:names_key_of(Highest, Root) orelse not hubex_tls_x509:names_a_key(Highest)],
    Points = hubex_tls_x509:points(lists:flatmap(fun public_key:pkix_dist_points/1, Certificates)),
    Ders = [public_key:pkix_encode('OTPCertificate', Each, otp) || Each <- Certificates],
    Ends = lists:min([infinity | [Its || Der <- Ders, #{ends := Its} <- certificate(Der)]]),
    Place = {hash(hubex_tls_x509:subject(Own)), hash(hubex_tls_x509:issuer(Own)), Points},
    [{Ends, crypto:hash(sha256, term_to_binary({Root, Place})), Ders ++ [Root]} || Points =/= [], #{der := Root} <- lists:sublist(Signers, 1)].

is_of_a_link([Own | _] = Chain, Links) ->
    [] =/= [Name || #{key := Key} <- certificate(lists:last(Chain)), {Name, Roots} <- Links, #{key := Trusted} <- Roots,
                    Key =:= Trusted, has_name(Own, binary_to_list(Name))].

has_name(Der, Name) ->
    Ids = [{dns_id, Name} | [{ip, Address} || {ok, Address} <- [inet:parse_strict_address(Name)]]],
    public_key:pkix_verify_hostname(Der, Ids, [{match_fun, public_key:pkix_verify_hostname_match_fun(https)}]).

memory_file() -> application:get_env(rabbit, data_dir, application:get_env(mnesia, dir, "")) ++ "-partners".

replace(File, Content) -> file:write_file(File ++ ".new", Content) =:= ok andalso file:rename(File ++ ".new", File).
