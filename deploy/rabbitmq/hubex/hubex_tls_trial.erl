%% Tests revocation lists with a "trial": a TLS handshake of the node with itself, on loopback.
%%
%% A trial is made for a "sample": what a client's certificate says about its lists, with a chain of
%% its authority. Certificates are the maps of hubex_tls_x509. See docs/how-to/fetch-revocation-lists.md.
-module(hubex_tls_trial).
-export([sample/2, stand_in/2, can_try/2, trial/3]).
-import(hubex_tls_x509, [hash/1, holds/1, likeness/2]).

-define(TRIAL_MS, 60000).
-define(POINTS, {2, 5, 29, 31}).

%% Return the fields of a source's certificate that decide which list applies. Its dates and serial
%% number are left out, so that a source stays usable after it has expired or been revoked.
sample(#{decoded := Decoded}, Chain) ->
    Issuer = hubex_tls_x509:issuer(Decoded),
    #{name => Issuer, issuer => hash(Issuer), chain => Chain, points => hubex_tls_x509:points(public_key:pkix_dist_points(Decoded)),
      extensions => hubex_tls_x509:template_extensions(Decoded)}.

%% Return what `sample` returns, for an authority that has no source: a made-up certificate that
%% names these lists.
stand_in([#{subject := Hash, decoded := Authority} | _] = Chain, Lists) ->
    Name = hubex_tls_x509:subject(Authority),
    Urls = [Url || #{points := Points} <- Lists, {uniformResourceIdentifier, _} = Url <- Points],
    Named = [{'DistributionPoint', {fullName, [Url]}, asn1_NOVALUE, asn1_NOVALUE} || Url <- Urls],
    % Some releases of OTP want this extension in DER, others decoded.
    Forms = [{'Extension', ?POINTS, false, Form} || Urls =/= [], Form <- [Named, public_key:der_encode('CRLDistributionPoints', Named)]],
    Fits = fun(Form) -> holds(fun() -> public_key:pkix_dist_points(element(1, likeness(Name, [Form]))) =/= [] end) end,
    #{name => Name, issuer => Hash, chain => Chain, points => Urls, extensions => lists:sublist(lists:filter(Fits, Forms), 1)}.

%% Return whether a trial passes without a revocation check. If not, a failed trial says nothing
%% about the lists, and must not lock anybody out.
can_try(Sample, Trusted) -> holds(fun() -> trial(Sample(), unchecked, Trusted) =:= ok end).

%% Run a handshake on loopback, as the listener would with these lists and these `Trusted` certificates
%% in DER. Return `ok`, or the reason for the refusal.
%%
%% The node does not have a source's private key. So the client presents a look-alike certificate
%% with a key of its own. The trial ignores that the authority has not signed it, and that it lacks
%% the names and policies which the authority may demand. It leaves weak digests to hubex_tls. The
%% connection gives access to nothing.
trial(#{name := Issuer, extensions := Extensions, chain := Chain}, Lists, Trusted) ->
    {Likeness, Key} = likeness(Issuer, Extensions),
    {Judge, Reasons} = {self(), make_ref()},
    Verify = fun
        (_, {bad_cert, Why}, State) when Why =:= invalid_signature; Why =:= name_not_permitted;
                                         Why =:= distinguished_name_not_permitted; Why =:= unsupported_signature -> {valid, State};
        (_, {bad_cert, {policy_requirement_not_met, _}}, State) -> {valid, State};
        % After `unsupported_signature`, OTP 29 also looks up an authority, which needs no list.
        (Certificate, {bad_cert, Why} = Refusal, State) ->
            case is_undetermined(Why) andalso hubex_tls_x509:is_authority(Certificate) of
                true -> {valid, State};
                false -> Judge ! {Reasons, Why}, {fail, Refusal}
            end;
        (_, {extension, _}, State) -> {unknown, State};
        (_, _, State) -> {valid, State}
    end,
    % OTP copies its options to several processes, and its own check reads the entries from the DER.
    ForOtp = [maps:remove(serials, List) || is_list(Lists), List <- Lists],
    Both = [{cert, [Likeness | [Der || #{der := Der} <- Chain]]}, {key, Key}, {log_level, none}],
    Server = [{cacerts, Trusted}, {verify, verify_peer}, {fail_if_no_peer_cert, true}, {verify_fun, {Verify, []}},
              {crl_check, is_list(Lists) andalso peer}, {crl_cache, {hubex_tls, {internal, [{trial, ForOtp}]}}}
              | [Option || {Name, _} = Option <- hubex_tls_lists:listener_options(), lists:member(Name, [depth, versions])]],
    Result = handshake(Both ++ Server, [{verify, verify_none} | Both]),
    case {Result, reasons(Reasons)} of
        {ok, _} -> ok;
        {_, []} -> <<"the handshake fails">>;
        {_, [Why | _]} -> iolist_to_binary(io_lib:format("~0P", [Why, 8]))
    end.

is_undetermined({revocation_status_undetermined, _}) -> true;
is_undetermined(_) -> false.

reasons(Tag) ->
    receive
        {Tag, {revocation_status_undetermined, {bad_crls, [{Why, _} | _]}}} -> [Why | reasons(Tag)];
        {Tag, {revocation_status_undetermined, _}} -> [revocation_status_undetermined | reasons(Tag)];
        {Tag, Why} -> [Why | reasons(Tag)]
    after 0 ->
        []
    end.

%% A trial that times out decides nothing about the list: it crashes the judge instead.
handshake(ServerOptions, ClientOptions) ->
    {ok, Listener} = gen_tcp:listen(0, [{ip, {127, 0, 0, 1}}, {active, false}, {nodelay, true}]),
    {ok, Port} = inet:port(Listener),
    {ok, Calling} = gen_tcp:connect({127, 0, 0, 1}, Port, [{active, false}, {nodelay, true}], ?TRIAL_MS),
    {ok, Called} = gen_tcp:accept(Listener, ?TRIAL_MS),
    gen_tcp:close(Listener),
    true = inet:peername(Called) =:= inet:sockname(Calling),
    Client = spawn(fun() -> receive go -> ssl:connect(Calling, ClientOptions, ?TRIAL_MS), timer:sleep(?TRIAL_MS) end end),
    ok = gen_tcp:controlling_process(Calling, Client),
    Client ! go,
    try ssl:handshake(Called, ServerOptions, ?TRIAL_MS) of
        {ok, Socket} -> ssl:close(Socket, 0), ok;
        {error, Why} when Why =/= timeout -> refused
    catch
        exit:_ -> refused
    after
        exit(Client, kill)
    end.
