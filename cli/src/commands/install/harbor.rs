//! Builds the body of `POST /api/v2.0/scanners`, which registers kedge as a Harbor scanner.

use crate::Session;
use crate::commands::integration::{self, CreateArgs, Kind};
use crate::exit::Failure;
use clap::Args;
use serde_json::json;

const NOTES: &str = "\
Or enter the values in Harbor under Administration, Interrogation Services, Scanners, New Scanner.";

/// Create an API key and print the request that registers kedge as a Harbor scanner
#[derive(Debug, Args)]
#[command(after_help = NOTES)]
pub(crate) struct HarborArgs {
    /// Account that receives Harbor's images (default: harbor)
    #[arg(short = 'A', long, alias = "in", value_name = "ACCOUNT")]
    account: Option<String>,
    /// URL at which Harbor reaches the nodes (default: the current node)
    #[arg(long, value_name = "URL")]
    node: Option<String>,
    /// Name of the scanner in Harbor
    #[arg(long, value_name = "NAME", default_value = "kedge")]
    name: String,
    /// Let the nodes pull from Harbor's internal address
    #[arg(long)]
    internal_address: bool,
}

/// Creates the API key and returns the request body that contains it.
pub(super) async fn scanner(session: &Session, args: HarborArgs) -> Result<String, Failure> {
    let client = session.client_for_own_account()?;
    let wanted = CreateArgs {
        kind: Kind::Harbor,
        account: args.account.clone(),
        name: None,
        until: "365d".to_owned(),
    };
    let made = integration::create(session, &client, wanted).await?;
    session.ui.note("send this to Harbor with POST /api/v2.0/scanners");
    Ok(request(&args, client.node(), made.key.expose()))
}

fn request(args: &HarborArgs, node: &str, key: &str) -> String {
    let request = json!({
        "name": args.name,
        "url": args.node.as_deref().unwrap_or(node).trim_end_matches('/'),
        // Harbor's OpenAPI document gives the header name here, but Harbor rejects that value.
        "auth": "APIKey",
        "access_credential": key,
        "skip_certVerify": false,
        "use_internal_addr": args.internal_address,
    });
    format!("{request:#}\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_request_has_the_address_that_harbor_reaches_and_the_key() {
        let node = Some("https://kedge.example.com/".to_owned());
        let args = HarborArgs { account: None, node, name: "kedge".into(), internal_address: true };
        let read: serde_json::Value =
            serde_json::from_str(&request(&args, "http://own", "key")).unwrap();
        assert_eq!(read["url"], "https://kedge.example.com");
        assert_eq!(read["auth"], "APIKey");
        assert_eq!(read["access_credential"], "key");
        assert_eq!(read["use_internal_addr"], true);
    }
}
