%% Reads certificates, revocation lists (CRLs) and their names, and verifies their signatures.
%%
%% Only this module knows the layout of public_key's records of certificates and lists. A certificate
%% is `Der`, or `Decoded` as OTP gives it to a `verify_fun`, or a map from `certificate/1`. A list's
%% "head" is the decoded list without its entries.
-module(hubex_tls_x509).
-export([read/1, certificates/1, certificate/1, chains/2, has_signed/2, has_issued/2, likeness/2, template_extensions/1]).
-export([issuer/1, subject/1, serial/1, key/1, is_authority/1, has_safe_key/1, has_weak_digest/1, names_key_of/2, names_a_key/1, permits/2]).
-export([list/2, has_signed_list/2, urls/1, points/1, issuer_point/1, hash/1, common_name/1]).
-export([holds/1, now_seconds/0]).

%% Copies of public_key's records and identifiers, because not every installation has its header
%% files.
-record('OTPTBSCertificate', {version, serial, signature, issuer, validity, subject, key, issuer_id, subject_id, extensions}).
-record('DistributionPoint', {name, reasons, list_issuer}).
-record('TBSCertList', {version, signature, issuer, this_update, next_update, revoked, extensions}).
-define(TBS, 'OTPTBSCertificate').
-define(RSA_ENCRYPTION, {1, 2, 840, 113549, 1, 1, 1}).
-define(RSA_PSS, {1, 2, 840, 113549, 1, 1, 10}).
-define(EC_PUBLIC_KEY, {1, 2, 840, 10045, 2, 1}).
-define(ECDSA_WITH_SHA256, {1, 2, 840, 10045, 4, 3, 2}).
-define(ED25519, {1, 3, 101, 112}).
-define(ED448, {1, 3, 101, 113}).
-define(COMMON_NAME, {2, 5, 4, 3}).
-define(SUBJECT_KEY, {2, 5, 29, 14}).
-define(BASIC_CONSTRAINTS, {2, 5, 29, 19}).
-define(IS_DELTA, {2, 5, 29, 27}).
-define(SCOPE, {2, 5, 29, 28}).
-define(POINTS, {2, 5, 29, 31}).
-define(AUTHORITY_KEY, {2, 5, 29, 35}).
-define(DELTAS, {2, 5, 29, 46}).
-define(UNIVERSAL_STRING, 28).
-define(BMP_STRING, 30).

%% ---- certificates --------------------------------------------------------------------------------

read(Path) -> case file:read_file(Path) of {ok, Content} -> Content; {error, _} -> <<>> end.

certificates(Pem) -> try [Der || {'Certificate', Der, _} <- public_key:pem_decode(Pem)] catch error:_ -> [] end.

%% Return a certificate as a list, which is empty if it cannot be read.
certificate(Der) ->
    try
        Decoded = public_key:pkix_decode_cert(Der, otp),
        #?TBS{subject = Subject, key = Key, validity = {_, Begins, Ends}} = signed(Decoded),
        [#{der => Der, decoded => Decoded, subject => hash(Subject), name => common_name(Subject), key => Key,
           ends => seconds(Ends), is_valid => seconds(Begins) =< now_seconds() andalso now_seconds() < seconds(Ends),
           is_authority => is_authority(Decoded)}]
    catch
        error:_ -> []
    end.

signed(Decoded) -> element(2, Decoded).

issuer(Decoded) -> (signed(Decoded))#?TBS.issuer.

subject(Decoded) -> (signed(Decoded))#?TBS.subject.

serial(Decoded) -> (signed(Decoded))#?TBS.serial.

key(Decoded) -> (signed(Decoded))#?TBS.key.

extensions(Id, Decoded) -> extension(Id, (signed(Decoded))#?TBS.extensions).

extension(Id, Extensions) -> [Value || is_list(Extensions), {'Extension', Each, _, Value} <- Extensions, Each =:= Id].

%% Return whether a certificate's basic constraints say that it is an authority.
is_authority(Decoded) -> lists:keymember(true, 2, extensions(?BASIC_CONSTRAINTS, Decoded)).

%% Return whether a key is of one of the protocol's two kinds. With any other kind, OTP 27 lets a
%% stranger in over TLS 1.2 who has only a client's public certificate.
has_safe_key(Decoded) ->
    {_, {_, Algorithm, _}, _} = key(Decoded),
    Algorithm =:= ?RSA_ENCRYPTION orelse Algorithm =:= ?EC_PUBLIC_KEY.

%% Return whether a certificate is signed with SHA-1 or MD5, or with a digest that cannot be told.
has_weak_digest({_, _, Algorithm, _}) -> not holds(fun() -> not lists:member(digest(Algorithm), [md5, sha]) end).

digest({_, ?RSA_PSS, Parameters}) -> public_key:pkix_hash_type(element(2, element(2, Parameters)));
digest({_, Algorithm, _}) -> element(1, public_key:pkix_sign_types(Algorithm)).

%% Return whether a certificate names this authority's key as its issuer's, by the key's identifier.
names_key_of(Decoded, #{decoded := Authority}) ->
    Named = [Id || {_, Id, _, _} <- extensions(?AUTHORITY_KEY, Decoded)],
    Named -- extensions(?SUBJECT_KEY, Authority) =/= Named.

names_a_key(Decoded) -> extensions(?AUTHORITY_KEY, Decoded) =/= [].

%% Return whether an authority's constraints on names, depth, usage and policies permit these certificates below it,
%% highest first. Their signatures and dates are not checked.
permits(Authority, Below) ->
    % OTP applies the constraints of a certificate in the path, so a copy without any stands above it.
    Anchor = setelement(2, Authority, (signed(Authority))#?TBS{subject = issuer(Authority), extensions = asn1_NOVALUE}),
    OnlyConstraints = fun
        (_, {bad_cert, Why}, State) when Why =:= invalid_signature; Why =:= cert_expired -> {valid, State};
        (_, {bad_cert, _} = Refusal, _) -> {fail, Refusal};
        (_, {extension, _}, State) -> {unknown, State};
        (_, _, State) -> {valid, State}
    end,
    holds(fun() -> element(1, public_key:pkix_path_validation(Anchor, [Authority | Below], [{verify_fun, {OnlyConstraints, []}}])) =:= ok end).

%% Return each chain from a valid authority up to a root.
chains(Authority, Authorities) -> chain([Authority], Authorities).

%% `Below` is the chain so far, highest first.
chain([#{is_valid := false} | _], _) ->
    [];
chain([Highest | _] = Below, Authorities) ->
    case has_signed(Highest, Highest) of
        true -> [lists:reverse(Below)];
        false -> [Chain || Each <- Authorities -- Below, has_signed(Each, Highest), Chain <- chain([Each | Below], Authorities)]
    end.

has_signed(#{der := Issuer, subject := Hash}, #{der := Der, decoded := Decoded}) ->
    holds(fun() -> Hash =:= hash(issuer(Decoded)) andalso verifies(Issuer, Der) end).

verifies(Issuer, Der) ->
    OnlySignature = fun(_, {bad_cert, invalid_signature} = Why, _) -> {fail, Why}; (_, _, State) -> {valid, State} end,
    element(1, public_key:pkix_path_validation(Issuer, [Der], [{verify_fun, {OnlySignature, []}}])) =:= ok.

%% Return whether the signature that OTP has verified on a decoded certificate is that of this issuer's key.
%%
%% RabbitMQ gives a `verify_fun` no DER, and a certificate that was not in strict DER is encoded anew
%% with other bytes. An RSA signature needs no bytes, because only its own key can unpad it.
has_issued(Issuer, {_, _, _, Signature} = Decoded) ->
    Unpads = fun({'RSAPublicKey', Modulus, Exponent}) ->
        is_binary(crypto:public_decrypt(rsa, Signature, [Exponent, Modulus], [{rsa_padding, rsa_pkcs1_padding}]))
    end,
    holds(fun() -> Unpads(element(3, key(Issuer))) end)
        orelse holds(fun() -> verifies(Issuer, public_key:pkix_encode('OTPCertificate', Decoded, otp)) end).

%% Return the extensions of a certificate that decide which list applies to it.
template_extensions(Decoded) ->
    [{'Extension', Id, false, Value} || Id <- [?POINTS, ?AUTHORITY_KEY], Value <- extensions(Id, Decoded)].

%% Return a client's certificate that names this issuer but is signed by its own new key, and that key.
likeness(Issuer, Extensions) ->
    Key = public_key:generate_key({namedCurve, secp256r1}),
    {Curve, Point} = {element(4, Key), element(5, Key)},
    Signed = #?TBS{
        version = v3, serial = rand:uniform(1 bsl 128), signature = {'SignatureAlgorithm', ?ECDSA_WITH_SHA256, asn1_NOVALUE},
        issuer = Issuer, validity = {'Validity', {utcTime, "200101000000Z"}, {generalTime, "99991231235959Z"}},
        subject = {rdnSequence, [[{'AttributeTypeAndValue', ?COMMON_NAME, {utf8String, <<"hubex trial">>}}]]},
        key = {'OTPSubjectPublicKeyInfo', {'PublicKeyAlgorithm', ?EC_PUBLIC_KEY, Curve}, {'ECPoint', Point}},
        issuer_id = asn1_NOVALUE, subject_id = asn1_NOVALUE,
        extensions = [{'Extension', ?BASIC_CONSTRAINTS, false, {'BasicConstraints', false, asn1_NOVALUE}} | Extensions]},
    {public_key:pkix_sign(Signed, Key), {'ECPrivateKey', public_key:der_encode('ECPrivateKey', Key)}}.

%% ---- lists ---------------------------------------------------------------------------------------

%% Parse the file of a list. `part` is the partition that the list covers, `urls` is where it was
%% fetched, and `points` are the distribution points that a certificate must name for the list to
%% apply. Two lists with one `scope` cover the same certificates and reasons. `signed_by` has those of
%% the `Known` certificates whose key has signed the list, and `keys` has that key. Of the entries, only
%% the serial numbers are kept: the decoded entries of a long list would double the node's memory.
list({_, Content} = File, Known) ->
    try
        [Der] = case Content of
            <<16#30, _/binary>> -> [Content];
            _ -> [Each || {'CertificateList', Each, _} <- public_key:pem_decode(Content)]
        end,
        List = public_key:der_decode('CertificateList', Der),
        #'TBSCertList'{this_update = Issued, next_update = Ends, revoked = Entries, extensions = Extensions} = Signed = element(2, List),
        Issuer = public_key:pkix_crl_issuer(List),
        Part = [Name || Scope <- extension(?SCOPE, Extensions),
                        Name <- names(element(2, public_key:der_decode('IssuingDistributionPoint', Scope)))],
        Signers = [Each || #{subject := Of, decoded := Signer} = Each <- Known, Of =:= hash(Issuer), has_signed_list(Signer, List, Der)],
        #{origin => File, der => Der, issuer => hash(Issuer), authority => common_name(Issuer), issued => seconds(Issued),
          ends => seconds(Ends), part => Part, urls => urls(Content), points => case Part of [] -> urls(Content); _ -> Part end,
          head => setelement(2, List, Signed#'TBSCertList'{revoked = asn1_NOVALUE}),
          serials => maps:from_keys([element(2, Entry) || is_list(Entries), Entry <- Entries], revoked),
          has_deltas => extension(?DELTAS, Extensions) =/= [],
          scope => {extension(?SCOPE, Extensions), extension(?IS_DELTA, Extensions) =/= []},
          signed_by => Signers, keys => lists:usort([Key || #{key := Key} <- Signers])}
    catch
        error:_ -> #{origin => File, issuer => none, authority => <<>>, ends => 0}
    end.

%% Return whether the key of a decoded certificate has signed a list.
has_signed_list(Signer, #{head := Head, der := Der}) -> has_signed_list(Signer, Head, Der).

%% OTP's `pkix_crl_verify` cannot check a list that is signed with RSA-PSS, and on OTP 27 none with
%% EdDSA or DSA. It also decodes and encodes all entries.
has_signed_list(Signer, {_, _, {_, Algorithm, _}, Signature}, Der) ->
    {_, {_, _, Parameters}, Key} = key(Signer),
    Signed = signed_part(Der),
    holds(fun() ->
        case Algorithm of
            ?RSA_PSS -> verifies_pss(Signed, Signature, Key);
            ?ED25519 -> crypto:verify(eddsa, none, Signed, Signature, [element(2, Key), ed25519]);
            ?ED448 -> crypto:verify(eddsa, none, Signed, Signature, [element(2, Key), ed448]);
            _ ->
                case public_key:pkix_sign_types(Algorithm) of
                    {Digest, rsa} -> public_key:verify(Signed, Digest, Signature, Key);
                    {Digest, ecdsa} -> public_key:verify(Signed, Digest, Signature, {Key, Parameters});
                    {Digest, dsa} -> public_key:verify(Signed, Digest, Signature, {Key, element(2, Parameters)})
                end
        end
    end).

%% OTP's releases decode the parameters of RSA-PSS in different ways, so try each pair of digests.
verifies_pss(Signed, Signature, Key) ->
    Digests = [sha256, sha384, sha512, sha224, sha],
    lists:any(fun(Digest) ->
        Hashed = {digest, crypto:hash(Digest, Signed)},
        % The length -2 takes a salt of any length.
        Options = [{rsa_padding, rsa_pkcs1_pss_padding}, {rsa_pss_saltlen, -2}],
        lists:any(fun(Mask) -> public_key:verify(Hashed, Digest, Signature, Key, [{rsa_mgf1_md, Mask} | Options]) end, Digests)
    end, Digests).

%% Return the first element of a list's DER, over which it is signed.
signed_part(Der) ->
    {Start, _} = header_and_content_bytes(Der),
    {Header, Content} = header_and_content_bytes(binary:part(Der, Start, byte_size(Der) - Start)),
    binary:part(Der, Start, Header + Content).

header_and_content_bytes(<<_, 0:1, Size:7, _/binary>>) -> {2, Size};
header_and_content_bytes(<<_, 1:1, Digits:7, Size:Digits/unit:8, _/binary>>) -> {2 + Digits, Size}.

%% Return the URLs of a list, which `hubex pki fetch` writes below the PEM block.
urls(Content) ->
    [{uniformResourceIdentifier, binary_to_list(hd(binary:split(Rest, <<"\n">>)))}
     || <<"-----BEGIN", _/binary>> <- [Content], Rest <- tl(binary:split(Content, <<"\nSource: ">>, [global]))].

%% ---- names ---------------------------------------------------------------------------------------

%% Return the names of OTP's distribution points.
points(Points) -> [Name || #'DistributionPoint'{name = Point} <- Points, Name <- names(Point)].

%% Return the distribution point that stands for all certificates of a certificate's issuer, and its name.
issuer_point(Decoded) ->
    #'DistributionPoint'{name = {fullName, [{directoryName, Name} | _]}} = Point = public_key:pkix_dist_point(Decoded),
    {Point, Name}.

%% Return the names of a distribution point, in a form that can be compared.
names({fullName, Names}) -> [case Each of {directoryName, Name} -> {directoryName, hash(Name)}; _ -> Each end || Each <- Names];
names(asn1_NOVALUE) -> [];
names(Relative) -> [Relative].

%% Return a digest by which names are compared. It ignores their encoding, their case, extra blanks
%% and how an accent is composed. OTP's short hash fails on many valid names, and folds only ASCII.
hash({rdnSequence, Parts}) ->
    crypto:hash(sha256, term_to_binary([lists:sort([{Type, words(text(Value))} || {_, Type, Value} <- Part]) || Part <- Parts])).

words(Text) -> binary:split(folded(Text, << <<Byte>> || <<Byte>> <= Text, Byte >= 128 >>), <<" ">>, [global, trim_all]).

%% Each handshake hashes names, and most are in ASCII.
folded(Text, <<>>) -> << <<(if Byte >= $A, Byte =< $Z -> Byte + 32; true -> Byte end)>> || <<Byte>> <= Text >>;
folded(Text, _BeyondAscii) -> unicode:characters_to_nfkc_binary(string:casefold(Text)).

common_name({rdnSequence, Parts} = Name) ->
    case iolist_to_binary([text(Value) || Part <- Parts, {_, ?COMMON_NAME, Value} <- Part]) of
        <<>> -> binary:encode_hex(binary:part(hash(Name), 0, 4), lowercase);
        Text -> Text
    end.

%% Return the text of a name's attribute in UTF-8. OTP gives one value in several forms: decoded with
%% or without its type, or still in DER. That depends on the release and on where the name stands.
text({asn1_OPENTYPE, Der}) -> text(Der);
text({Type, Characters}) when Type =:= bmpString; Type =:= universalString -> utf8(<< (utf32(Each)) || Each <- Characters >>, utf32);
text({_, Bytes}) -> utf8(iolist_to_binary(Bytes), utf8);
text(Characters) when is_list(Characters) -> unicode:characters_to_binary(Characters);
text(<<Tag, 0:1, Size:7, Bytes:Size/binary>>) -> utf8(Bytes, encoding(Tag));
text(<<Tag, 1:1, Digits:7, Size:Digits/unit:8, Bytes:Size/binary>>) -> utf8(Bytes, encoding(Tag));
text(Bytes) -> utf8(Bytes, utf8).

%% Return the encoding of the string type that has this tag in DER.
encoding(?BMP_STRING) -> utf16;
encoding(?UNIVERSAL_STRING) -> utf32;
encoding(_) -> utf8.

%% OTP gives a character beyond Latin-1 as its four bytes.
utf32({_, _, _, _} = Bytes) -> list_to_binary(tuple_to_list(Bytes));
utf32(Character) -> <<Character:32>>.

%% Bytes that are not valid in their encoding are read as Latin-1, which old authorities use.
utf8(Bytes, Encoding) ->
    case unicode:characters_to_binary(Bytes, Encoding) of
        Text when is_binary(Text) -> Text;
        _ -> unicode:characters_to_binary(Bytes, latin1)
    end.

seconds({utcTime, [Decade | _] = Text}) ->
    seconds({generalTime, if Decade >= $5 -> "19"; true -> "20" end ++ Text});
seconds({generalTime, Text}) ->
    {ok, Fields, _} = io_lib:fread("~4c~2c~2c~2c~2c~2c", Text),
    calendar:rfc3339_to_system_time(lists:flatten(io_lib:format("~s-~s-~sT~s:~s:~sZ", Fields))).

holds(Test) -> try Test() catch error:_ -> false end.

now_seconds() -> os:system_time(second).
