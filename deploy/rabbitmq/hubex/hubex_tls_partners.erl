%% Remembers the chains that this node has believed of its links' partners, so that `hubex pki fetch`
%% takes them for sources of revocation lists. hubex_tls_lists calls it once in each round. See
%% docs/how-to/fetch-revocation-lists.md#a-links-partner.
%%
%% Invariant: a chain is shown only while a link trusts its root. It is kept beside the node's data, so
%% that a restart does not drop the list that revokes it.
-module(hubex_tls_partners).
-export([keep/2]).
-import(hubex_tls_x509, [certificate/1, hash/1, read/1]).

%% The most chains that are kept. One stands for all that have its issuer and its distribution points.
-define(MAX_CHAINS, 64).

%% Add the `Believed` chains, each with the partner's own certificate first. Return the certificates to fetch
%% for, in DER, and leave them in the folder of lists, unless that is read-only, as on Kubernetes.
keep(Believed, Folder) ->
    Before = remembered(),
    Roots = [Root || Before ++ Believed =/= [], Root <- hubex_tls_lists:authorities_of_links()],
    New = [{Place, Chain} || Certificates <- Believed, Place <- [place(Certificates)], not is_known(Place, Before, Roots),
                             Chain <- with_root(Certificates, Roots), element(2, Place) =/= []],
    All = lists:sublist(lists:ukeysort(1, New) ++ [Each || {Place, _} = Each <- Before, not lists:keymember(Place, 1, New)], ?MAX_CHAINS),
    put(?MODULE, All),
    All =:= Before orelse replace(memory_file(), term_to_binary(All)),
    Shown = lists:usort([Der || {_, Chain} <- All, is_trusted(Chain, Roots), Der <- Chain]),
    Pem = public_key:pem_encode([{'Certificate', Der, not_encrypted} || Der <- Shown]),
    File = filename:join(Folder, "partners"),
    % A node that is stopped lists no link.
    not rabbit:is_running() orelse read(File) =:= Pem orelse replace(File, Pem),
    Shown.

place([Own | _] = Certificates) ->
    {hash(hubex_tls_x509:issuer(Own)), hubex_tls_x509:points(lists:flatmap(fun public_key:pkix_dist_points/1, Certificates))}.

is_known(Place, Chains, Roots) -> lists:any(fun({Its, Chain}) -> Its =:= Place andalso is_trusted(Chain, Roots) end, Chains).

%% Return the chain in DER with its root last, as a list that is empty if no link trusts that root.
with_root(Certificates, Roots) ->
    Highest = lists:last(Certificates),
    OfName = [Root || #{subject := Hash} = Root <- Roots, Hash =:= hash(hubex_tls_x509:issuer(Highest))],
    % A certificate in loose DER does not show its signer, but it may name that key.
    Signers = [Root || #{decoded := Decoded} = Root <- OfName, hubex_tls_x509:has_issued(Decoded, Highest)]
        ++ [Root || Root <- OfName, hubex_tls_x509:names_key_of(Highest, Root) orelse not hubex_tls_x509:names_a_key(Highest)],
    [[public_key:pkix_encode('OTPCertificate', Each, otp) || Each <- Certificates] ++ [Der] || #{der := Der} <- lists:sublist(Signers, 1)].

is_trusted(Chain, Roots) ->
    [] =/= [Key || #{key := Key} <- certificate(lists:last(Chain)), #{key := Trusted} <- Roots, Key =:= Trusted].

remembered() ->
    case get(?MODULE) of
        undefined -> try binary_to_term(read(memory_file()), [safe]) catch error:badarg -> [] end;
        Chains -> Chains
    end.

memory_file() -> application:get_env(rabbit, data_dir, application:get_env(mnesia, dir, "")) ++ "-partners".

replace(File, Content) -> file:write_file(File ++ ".new", Content) =:= ok andalso file:rename(File ++ ".new", File).
