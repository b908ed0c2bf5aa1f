//! Changing members: promote, demote, drain, remove, transfer, finalize, rotate, snapshot.

use super::role_word;
use crate::Session;
use crate::exit::Failure;
use crate::output::list::{Column, ListOutput, column, spare, whole, wide};
use crate::output::table::{Cell, Tone};
use crate::text;
use clap::Args;
use kedge_api::kedge::cluster::{
    DrainMember, FinalizeUpgrade, GetMember, ListMembers, MakeSnapshot, Member, NodeRole,
    NodeState, RemoveMember, RemoveMemberQuery, RoleRequest, RotateAuthority, SetMemberRole,
    TransferLeadership, TransferRequest, UndrainMember,
};

#[derive(Debug, Args)]
pub(crate) struct NodeArgs {
    /// Node ID (3 or node-3) or name
    node: String,
    #[command(flatten)]
    output: ListOutput,
}

/// Permanently remove a node and revoke its certificate
#[derive(Debug, Args)]
#[command(after_help = REMOVE)]
pub(crate) struct RemoveArgs {
    /// Node ID (3 or node-3) or name
    node: String,
    /// Remove the node even if the remaining voters would lose quorum
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    output: ListOutput,
}

const REMOVE: &str = "\
The node's data is replicated on the other nodes, which also take over its jobs. The machine can
rejoin as a new node with an empty data directory and a new token. To replace it with another
machine, use 'kedgectl cluster replace NODE'.";

/// Transfer leadership to another voter
#[derive(Debug, Args)]
pub(crate) struct TransferArgs {
    /// New leader (default: chosen by the current leader)
    #[arg(long, value_name = "NODE")]
    to: Option<String>,
    #[command(flatten)]
    output: ListOutput,
}

const fn state_word(state: NodeState) -> &'static str {
    match state {
        NodeState::Active => "active",
        NodeState::Draining => "draining",
        NodeState::Removed => "removed",
    }
}

fn state(member: &Member) -> Cell {
    let tone = match member.state {
        NodeState::Active => Tone::Good,
        NodeState::Draining => Tone::Warn,
        NodeState::Removed => Tone::Dim,
    };
    Cell::toned(state_word(member.state), tone)
}

fn columns() -> [Column<Member>; 9] {
    [
        column("NODE", |member| member.id.as_str().into()),
        whole("NAME", |member| member.name.as_str().into()),
        whole("ROLE", |member| role_word(member.role).into()),
        whole("STATE", state),
        whole("ADDRESS", |member| member.address.as_str().into()),
        spare("VERSION", |member| member.version.as_str().into()),
        spare("ADDED", |member| text::age(member.added_at).into()),
        wide("REPLACES", |member| member.replaces.clone().unwrap_or_default().into()),
        wide("KEY", |member| member.public_key.as_str().into()),
    ]
}

pub(crate) async fn list(session: &Session, output: &ListOutput) -> Result<(), Failure> {
    let list = session.client()?.call(ListMembers {}).await?;
    output.list(session.out, "MemberList", &list.members, &columns())
}

fn show(session: &Session, output: &ListOutput, member: &Member) -> Result<(), Failure> {
    let facts = vec![
        ("node", member.id.as_str().into()),
        ("name", member.name.as_str().into()),
        ("role", role_word(member.role).into()),
        ("state", state(member)),
        ("address", member.address.as_str().into()),
        ("version", member.version.as_str().into()),
    ];
    output.object(session.out, "Member", member, facts)
}

pub(crate) async fn set_role(
    session: &Session,
    args: &NodeArgs,
    role: NodeRole,
) -> Result<(), Failure> {
    let body = RoleRequest { role };
    let client = session.client()?;
    let member = client.call(SetMemberRole { node: args.node.clone(), body }).await?;
    show(session, &args.output, &member)?;
    session.ui.note(
        "the leader applies the change in the background; follow it with 'kedgectl cluster \
         status'",
    );
    Ok(())
}

pub(crate) async fn set_draining(
    session: &Session,
    args: &NodeArgs,
    is_draining: bool,
) -> Result<(), Failure> {
    let (client, node) = (session.client()?, args.node.clone());
    let member = match is_draining {
        true => client.call(DrainMember { node }).await?,
        false => client.call(UndrainMember { node }).await?,
    };
    show(session, &args.output, &member)?;
    if member.state == NodeState::Draining {
        session.ui.note(
            "running jobs will finish; stop the node once JOBS reaches 0 in 'kedgectl cluster \
             status'",
        );
    }
    Ok(())
}

pub(crate) async fn remove(session: &Session, args: &RemoveArgs) -> Result<(), Failure> {
    let client = session.client()?;
    let member = client.call(GetMember { node: args.node.clone() }).await?;
    let what = format!("{} ({}, {})", member.id, member.name, role_word(member.role));
    session.confirm(&format!("permanently remove {what} from the cluster?"))?;
    let query = RemoveMemberQuery { force: args.force.then_some(true) };
    // Use the ID, because the name may belong to another node by now.
    let removed = client.call(RemoveMember { node: member.id, query }).await?;
    show(session, &args.output, &removed)
}

pub(crate) async fn transfer(session: &Session, args: &TransferArgs) -> Result<(), Failure> {
    let body = TransferRequest { to: args.to.clone() };
    let leader = session.client()?.call(TransferLeadership { body }).await?;
    let facts = vec![
        ("leader", leader.leader.clone().unwrap_or_else(|| "not known yet".to_owned()).into()),
        ("term", leader.term.to_string().into()),
    ];
    args.output.object(session.out, "Leader", &leader, facts)
}

pub(crate) async fn finalize(session: &Session, output: &ListOutput) -> Result<(), Failure> {
    session.confirm("raise the cluster version? Older releases will no longer be able to join")?;
    let level = session.client()?.call(FinalizeUpgrade {}).await?;
    let facts = vec![("cluster version", level.level.to_string().into())];
    output.object(session.out, "ClusterLevel", &level, facts)
}

pub(crate) async fn rotate(session: &Session) -> Result<(), Failure> {
    let accepted = session.client()?.call(RotateAuthority {}).await?;
    session.ui.note(&accepted.message);
    Ok(())
}

pub(crate) async fn snapshot(session: &Session, output: &ListOutput) -> Result<(), Failure> {
    let snapshot = session.client()?.call(MakeSnapshot {}).await?;
    let facts =
        vec![("node", snapshot.node.as_str().into()), ("index", snapshot.index.to_string().into())];
    output.object(session.out, "Snapshot", &snapshot, facts)
}
