//! `kedgectl relationship`: links between images and sources.

use crate::Session;
use crate::commands::{image, source};
use crate::exit::{Exit, Failure};
use crate::output::list::{Column, ListOutput, column, wide, wraps};
use crate::text;
use clap::{Args, Subcommand, ValueEnum};
use kedge_api::anchore::relationships::{
    AddArtifactRelationship, ArtifactReference, ArtifactRelationship, DeleteArtifactRelationships,
    DeleteRelationshipsQuery, GetRelationshipSbomDiff, ListArtifactRelationships,
    ListRelationshipsQuery, RelatedType, RelationshipSbomDiff, RelationshipType,
};
use kedge_client::Client;
use serde::Serialize;

const NOTES: &str = "\
An artifact is an image (a reference or digest) or a source (HOST/REPOSITORY@COMMIT or its ID).";

/// Link images and sources, and compare their packages
#[derive(Debug, Subcommand)]
#[command(after_help = NOTES)]
pub(crate) enum RelationshipCommand {
    /// Add a relationship
    #[command(after_help = NOTES)]
    Add(AddArgs),
    /// List relationships, optionally for one artifact
    List(ListArgs),
    /// Compare the packages of two related artifacts
    Diff(DiffArgs),
    /// Delete a relationship
    Delete(DeleteArgs),
}

#[derive(Debug, Args)]
pub(crate) struct AddArgs {
    /// Image or source repository
    artifact: String,
    /// Relationship of the first artifact to the second
    relationship: Relation,
    /// Related image or source repository
    other: String,
    /// Comment to store with the relationship
    #[arg(long, value_name = "TEXT")]
    comment: Option<String>,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Args)]
pub(crate) struct ListArgs {
    /// Image or source repository
    artifact: Option<String>,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Args)]
pub(crate) struct DiffArgs {
    /// Relationship ID, as shown by 'relationship list'
    id: String,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Args)]
pub(crate) struct DeleteArgs {
    /// Relationship ID, as shown by 'relationship list'
    id: String,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Relation {
    Contains,
    ContainedBy,
}

/// Resolves an artifact. A UUID or a name with a commit is a source; anything else is an image.
async fn artifact(
    session: &Session,
    client: &Client,
    text: &str,
) -> Result<ArtifactReference, Failure> {
    let is_uuid = text.len() == 36 && text.split('-').count() == 5;
    let is_commit = text.rsplit_once('@').is_some_and(|(_, rest)| !rest.contains(':'));
    Ok(if is_uuid || is_commit {
        let artifact_id = source::id(client, text).await?;
        ArtifactReference { artifact_id, artifact_type: RelatedType::Source }
    } else {
        let artifact_id = image::digest(session, client, text).await?;
        ArtifactReference { artifact_id, artifact_type: RelatedType::Image }
    })
}

pub(crate) async fn run(session: &Session, command: RelationshipCommand) -> Result<Exit, Failure> {
    let client = session.client()?;
    match command {
        RelationshipCommand::Add(args) => {
            let relationship = ArtifactRelationship {
                relationship_id: None,
                created_at: None,
                source: artifact(session, &client, &args.artifact).await?,
                target: artifact(session, &client, &args.other).await?,
                relationship_type: match args.relationship {
                    Relation::Contains => RelationshipType::Contains,
                    Relation::ContainedBy => RelationshipType::ContainedBy,
                },
                comment: args.comment,
                user_metadata: None,
            };
            let added = client.call(AddArtifactRelationship { body: relationship }).await?;
            args.output.list(session.out, "RelationshipList", &[added], &columns())?;
        }
        RelationshipCommand::List(args) => {
            let mut query = ListRelationshipsQuery::default();
            if let Some(named) = &args.artifact {
                query.artifact_id = Some(artifact(session, &client, named).await?.artifact_id);
            }
            let found = client.call(ListArtifactRelationships { query }).await?;
            args.output.list(session.out, "RelationshipList", &found, &columns())?;
        }
        RelationshipCommand::Diff(args) => {
            let found = client.call(GetRelationshipSbomDiff { relationship_id: args.id }).await?;
            let columns = [
                column("PACKAGE", |row: &Difference| row.package.as_str().into()),
                column("SOURCE", |row| row.source.as_str().into()),
                column("TARGET", |row| row.target.as_str().into()),
            ];
            let rows = differences(&found);
            args.output.list(session.out, "RelationshipDifferenceList", &rows, &columns)?;
            let same = text::count(found.both_unmodified.len(), "package");
            session.ui.note(&format!("{same} with the same version in both artifacts"));
        }
        RelationshipCommand::Delete(args) => {
            let query = DeleteRelationshipsQuery { relationship_ids: vec![args.id.clone()] };
            client.send(DeleteArtifactRelationships { query }).await?;
            session.ui.note(&format!("deleted relationship {}", args.id));
        }
    }
    Ok(Exit::Ok)
}

/// A package's version on each side; empty if it is absent there.
#[derive(Debug, PartialEq, Eq, Serialize)]
struct Difference {
    package: String,
    source: String,
    target: String,
}

fn differences(found: &RelationshipSbomDiff) -> Vec<Difference> {
    let difference = |package: &str, source: &str, target: &str| Difference {
        package: package.to_owned(),
        source: source.to_owned(),
        target: target.to_owned(),
    };
    let changed = found.source_modified.iter();
    let changed =
        changed.map(|it| difference(&it.source.name, &it.source.version, &it.target.version));
    let ours = found.source_only.iter().map(|it| difference(&it.name, &it.version, ""));
    let theirs = found.target_only.iter().map(|it| difference(&it.name, "", &it.version));
    let mut all: Vec<Difference> = changed.chain(ours).chain(theirs).collect();
    all.sort_by(|one, other| one.package.cmp(&other.package));
    all
}

const fn word(kind: RelationshipType) -> &'static str {
    match kind {
        RelationshipType::Contains => "contains",
        RelationshipType::ContainedBy => "contained-by",
    }
}

fn side(artifact: &ArtifactReference) -> String {
    match artifact.artifact_type {
        RelatedType::Image => text::short_digest(&artifact.artifact_id),
        RelatedType::Source => artifact.artifact_id.clone(),
    }
}

fn columns() -> [Column<ArtifactRelationship>; 6] {
    [
        column("ID", |row| row.relationship_id.as_deref().unwrap_or_default().into()),
        column("ARTIFACT", |row| side(&row.source).into()),
        column("RELATIONSHIP", |row| word(row.relationship_type).into()),
        column("OTHER", |row| side(&row.target).into()),
        wraps("COMMENT", |row| row.comment.as_deref().unwrap_or_default().into()),
        wide("ADDED", |row| {
            row.created_at.as_deref().map(text::ago_text).unwrap_or_default().into()
        }),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;
    use kedge_api::anchore::relationships::{ModifiedPackage, RelatedPackage};

    #[test]
    fn differences_are_listed_by_package() {
        let package = |name: &str, version: &str| RelatedPackage {
            name: name.into(),
            version: version.into(),
            ..RelatedPackage::default()
        };
        let found = RelationshipSbomDiff {
            source_only: vec![package("b", "1")],
            target_only: vec![package("a", "2")],
            source_modified: vec![ModifiedPackage {
                source: package("c", "1"),
                target: package("c", "2"),
            }],
            both_unmodified: vec![package("d", "1")],
        };
        let reported = differences(&found);
        let reported: Vec<(&str, &str, &str)> = reported
            .iter()
            .map(|it| (it.package.as_str(), it.source.as_str(), it.target.as_str()))
            .collect();
        assert_eq!(reported, [("a", "", "2"), ("b", "1", ""), ("c", "1", "2")]);
    }
}
