%% Closes each open TLS connection whose certificate has been revoked: those of clients, and those of
%% links to their partners. See docs/concepts/broker.md#open-connections.
%%
%% Invariant: a connection is closed only if a current list names a certificate of its chain, and a
%% handshake would now be refused for that. A list that is missing, has ended, is replaced or cannot be
%% read closes none.
%%
%% It relies on a TLS connection's socket being a port. The port's owner must be the process that
%% has called `verify_fun`, and must end at `tcp_closed`.
-module(hubex_tls_revoked).
-export([run/0]).

-define(ROUND_MS, 1000).

run() -> look_after_each_verdict([]).

look_after_each_verdict(Seen) ->
    Verdict = hubex_tls_lists:kept(id),
    Verdict =:= Seen orelse lists:foreach(fun close_if_revoked/1, erlang:ports()),
    timer:sleep(?ROUND_MS),
    look_after_each_verdict(Verdict).

%% The owner of a TLS connection's socket is the process that has made the handshake.
close_if_revoked(Socket) ->
    [close(Socket, Pid, Certificate) || {connected, Pid} <- [erlang:port_info(Socket, connected)],
                                        Certificate <- [hubex_tls:revoked_certificate(Pid)], Certificate =/= none].

%% End a connection as the network would, so that the peer has no say. The TLS process passes that on to
%% the broker or to the shovel, and what was not acknowledged goes back to its queue.
close(Socket, Pid, Certificate) ->
    Peer = case inet:peername(Socket) of
        {ok, {Address, Port}} -> io_lib:format("~s:~b", [inet:ntoa(Address), Port]);
        {error, _} -> "a peer"
    end,
    logger:warning("hubex closes the connection with ~s: the certificate ~ts is revoked", [Peer, Certificate]),
    Pid ! {tcp_closed, Socket},
    exit(Socket, kill).
