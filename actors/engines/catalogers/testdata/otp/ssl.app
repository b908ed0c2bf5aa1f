%% -*- erlang -*-
{application, ssl,
   [{description, "Erlang/OTP SSL " "application"},
    {vsn, "10.9"},
    {modules, [ssl, tls_connection, 'dtls v1']},
    {registered, [ssl_sup, ssl_manager]},
    {applications, [crypto, public_key, kernel, stdlib]},
    {env, [{protocol_version, ['tlsv1.3']}, {limit, 16384}]},
    {mod, {ssl_app, []}},
    {runtime_dependencies, ["stdlib-4.1", "crypto-5.0"]}]}.
