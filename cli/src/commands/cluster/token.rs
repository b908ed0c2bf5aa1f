//! `cluster token` and `cluster replace`: single-use join tokens.

use super::{Role, role_word};
use crate::Session;
use crate::exit::Failure;
use crate::output::list::{Column, ListOutput, column, wide};
use crate::output::table::{Cell, Tone};
use crate::text;
use clap::{Args, Subcommand};
use kedge_api::kedge::cluster::{
    ClusterStatus, CreateJoinToken, GetClusterStatus, GetMember, JoinToken, JoinTokenRequest,
    ListJoinTokens, NewJoinToken, RevokeJoinToken,
};
use std::time::Duration;

/// Create a single-use join token for a new node
#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true, after_help = NOTES)]
pub(crate) struct TokenArgs {
    #[command(subcommand)]
    verb: Option<TokenVerb>,
    #[command(flatten)]
    new: NewArgs,
}

#[derive(Debug, Args)]
pub(crate) struct NewArgs {
    /// Role of the new node
    #[arg(long, value_name = "ROLE", default_value = "voter")]
    role: Role,
    /// When the token expires: a duration or a time, at most 1h from now
    #[arg(long = "expires", alias = "valid", value_name = "TIME", default_value = "15m", value_parser = text::lifetime)]
    valid: Duration,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Subcommand)]
pub(crate) enum TokenVerb {
    /// List join tokens, without their secrets
    List(ListOutput),
    /// Revoke a join token
    Revoke {
        /// Token ID
        id: String,
    },
}

/// Create a join token for a replacement node; the old node is then removed
#[derive(Debug, Args)]
pub(crate) struct ReplaceArgs {
    /// ID (3 or node-3) or name of the node to replace
    node: String,
    /// When the token expires: a duration or a time, at most 1h from now
    #[arg(long = "expires", alias = "valid", value_name = "TIME", default_value = "15m", value_parser = text::lifetime)]
    valid: Duration,
    #[command(flatten)]
    output: ListOutput,
}

const NOTES: &str = "\
The token is printed to standard output, and the join instructions to standard error. A token works
once, identifies the cluster that the new node must trust, and cannot be shown again.";

pub(crate) async fn run(session: &Session, args: TokenArgs) -> Result<(), Failure> {
    match args.verb {
        None => {
            let wanted = JoinTokenRequest {
                role: Some(args.new.role.api()),
                replaces: None,
                valid_minutes: Some(minutes(args.new.valid)?),
            };
            create(session, wanted, &args.new.output).await
        }
        Some(TokenVerb::List(output)) => {
            let list = session.client()?.call(ListJoinTokens {}).await?;
            output.list(session.out, "JoinTokenList", &list.tokens, &columns())
        }
        Some(TokenVerb::Revoke { id }) => {
            session.client()?.send(RevokeJoinToken { token_id: id.clone() }).await?;
            session.ui.note(&format!("revoked token {id}"));
            Ok(())
        }
    }
}

pub(crate) async fn replace(session: &Session, args: &ReplaceArgs) -> Result<(), Failure> {
    let client = session.client()?;
    let old = client.call(GetMember { node: args.node.clone() }).await?;
    session.ui.note(&format!(
        "{} ({}) stays a {} until the new node has caught up and votes; the old node is then \
         removed",
        old.id,
        old.name,
        role_word(old.role)
    ));
    let wanted = JoinTokenRequest {
        role: Some(old.role),
        replaces: Some(old.id),
        valid_minutes: Some(minutes(args.valid)?),
    };
    create(session, wanted, &args.output).await
}

/// Converts a lifetime to whole minutes, rounded up.
fn minutes(valid: Duration) -> Result<u32, Failure> {
    let minutes = valid.as_secs().div_ceil(60);
    match u32::try_from(minutes) {
        Ok(minutes @ 1..=60) => Ok(minutes),
        Ok(_) | Err(_) => Err(Failure::usage("--expires must be between 1m and 1h")),
    }
}

async fn create(
    session: &Session,
    wanted: JoinTokenRequest,
    output: &ListOutput,
) -> Result<(), Failure> {
    let client = session.client()?;
    let made = client.call(CreateJoinToken { body: wanted }).await?;
    if output.is_plain() {
        session.out.print(format!("{}\n", made.token).as_bytes())?;
    } else {
        let facts = vec![
            ("token", made.token.as_str().into()),
            ("id", made.about.id.as_str().into()),
            ("role", role_word(made.about.role).into()),
            ("expires", made.about.expires_at.to_string().into()),
        ];
        output.object(session.out, "NewJoinToken", &made, facts)?;
    }
    // The address is only for the hint, so a failed status request is not an error.
    let status = client.call(GetClusterStatus {}).await.ok();
    let address = status.and_then(|status| join_address(&status));
    session.ui.note(&hint(&made, address.as_deref()));
    Ok(())
}

/// Returns the peer address to join: the address of the leader, or else of any reachable node.
fn join_address(status: &ClusterStatus) -> Option<String> {
    let known =
        |node: &&kedge_api::kedge::cluster::NodeStatus| node.reachable && !node.address.is_empty();
    let leader = status.nodes.iter().filter(known).find(|node| node.leader);
    let node = leader.or_else(|| status.nodes.iter().find(known))?;
    Some(node.address.clone())
}

fn hint(made: &NewJoinToken, address: Option<&str>) -> String {
    let left = made.about.expires_at.0 - text::now().0;
    format!(
        "single-use token, valid for {} ({} {}); run this on the new machine:\n  kedge join {} --token {} \
         --data-dir DIR --listen ADDR:PORT --peer-listen ADDR:PORT",
        text::span(left),
        if made.about.replaces.is_some() { "replacing" } else { "as a" },
        made.about.replaces.as_deref().unwrap_or(role_word(made.about.role)),
        address.unwrap_or("ADDR:8229"),
        made.token
    )
}

fn token_state(token: &JoinToken) -> Cell {
    if let Some(node) = &token.used_by {
        return Cell::toned(format!("used by {node}"), Tone::Dim);
    }
    let left = token.expires_at.0 - text::now().0;
    if left > 0 {
        Cell::toned(format!("valid for {}", text::span(left)), Tone::Good)
    } else {
        Cell::toned("expired", Tone::Dim)
    }
}

fn columns() -> [Column<JoinToken>; 6] {
    [
        column("TOKEN", |token| token.id.as_str().into()),
        column("ROLE", |token| role_word(token.role).into()),
        column("STATE", token_state),
        column("BY", |token| token.created_by.as_str().into()),
        column("REPLACES", |token| token.replaces.clone().unwrap_or_default().into()),
        wide("CREATED", |token| token.created_at.to_string().into()),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_valid_for_a_minute_to_an_hour() {
        assert_eq!(minutes(Duration::from_secs(1)).unwrap(), 1);
        assert_eq!(minutes(Duration::from_secs(900)).unwrap(), 15);
        assert_eq!(minutes(Duration::from_secs(3_600)).unwrap(), 60);
        assert!(minutes(Duration::ZERO).is_err());
        assert!(minutes(Duration::from_secs(3_601)).is_err());
    }
}
