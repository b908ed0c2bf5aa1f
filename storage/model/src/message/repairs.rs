//! The wording of rejections and events about webhook keys and dropped messages.

messages! {
    webhook_registration_too_large(limit) =
        "the URL, CA certificates and exempt namespaces exceed {limit} bytes; pass only the CA that \
         issued the certificate at the URL";
    too_many_old_webhook_keys(limit) =
        "the webhook already accepts {limit} replaced keys; wait until one expires, or renew the key \
         without keeping the old ones";

    messages_dropped(name, count) =
        "messages that {name} missed while it was unavailable: {count}; list them with 'kedgectl \
         notification list --state dead'";
}
