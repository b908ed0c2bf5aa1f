//! Trusted signers and the attachments of images.

use crate::kinds::{full_15, full_16};
use crate::world::{World, add_image, node, user};
use kedge_artifact::attestation::{Kind, SigningMethod};
use kedge_artifact::digest::Digest;
use kedge_model::command::Command;
use kedge_model::command::entities::EntityChange;
use kedge_model::limits::SIGNERS_MAX;
use kedge_model::rejection::RejectionCode;
use kedge_model::signature::{
    Answer, Attachments, Change, Documents, Lookup, LookupUpdate, TrustedKinds, VerifiedDocument,
};
use kedge_state::{blobs, signature};

fn put(name: &str, key: &str) -> Command {
    let method = SigningMethod::Key { public_key: key.into(), require_log: false };
    let trusted_root = Some(Digest::of(b"trusted root"));
    Change::PutSigner { account: "acme".into(), name: name.into(), method, trusted_root }.into()
}

/// Like `put(name, "key")`, for SBOMs only.
pub(crate) fn put_limited(name: &str) -> Command {
    Command::from(Change::PutLimitedSigner {
        account: "acme".into(),
        name: name.into(),
        method: SigningMethod::Key { public_key: "key".into(), require_log: false },
        trusted_root: Some(Digest::of(b"trusted root")),
        kinds: TrustedKinds(vec![Kind::Sbom]),
    })
}

fn record(world: &World) -> Command {
    let (account, digest) = ("acme".into(), add_image("acme", "signed").digest);
    let attachments = Attachments {
        listing: Digest::of(b"listing"),
        contents: vec![Digest::of(b"bundle")],
        verification: Digest::of(b"verification"),
        trust_id: Digest::of(b"trust"),
    };
    let documents = Documents(vec![VerifiedDocument {
        kind: Kind::Vex,
        digest: Digest::of(b"attachment"),
        subject: digest,
        blob: Digest::of(b"attached vex"),
        signers: vec![signature::signer(&world.kv, &account, "ci").unwrap().unwrap().row.id],
        signed_at: None,
    }]);
    let lookup = Lookup { attachments: Some(attachments), error: None, at: world.now };
    let update =
        LookupUpdate { account, digest, replaces: None, lookup, documents, reevaluate: true };
    Change::Record(Box::new(update)).into()
}

pub(crate) fn fill(world: &mut World) {
    world.ok(user("ann", "acme"), put("ci", "key"));
    world.ok(user("ann", "acme"), Command::AddImage(Box::new(add_image("acme", "signed"))));
    world.ok(node(), record(world));
}

#[test]
fn documents_count_only_while_their_signer_is_unchanged() {
    let (mut world, ann) = (full_15(), || user("ann", "acme"));
    assert_eq!(world.code(ann(), put("ci", "key")), RejectionCode::ClusterVersion);
    world.raise_to(16);
    fill(&mut world);
    let (account, digest) = ("acme".into(), add_image("acme", "signed").digest);
    let documents = |world: &World| signature::documents(&world.kv, &account, &digest).unwrap();
    for number in 1..SIGNERS_MAX {
        world.ok(ann(), put(&number.to_string(), "key"));
    }
    assert_eq!(world.code(ann(), put("another", "key")), RejectionCode::Limit);
    assert_eq!(documents(&world)[0].signers, ["ci"]);
    world.ok(ann(), put("ci", "new key"));
    assert_eq!(documents(&world), []);

    assert_eq!(world.code(ann(), record(&world)), RejectionCode::Forbidden);
    assert_eq!(Change::answer(world.ok(node(), record(&world))), Some(Answer::Superseded));
    assert_eq!(documents(&world), []);

    world.ok(ann(), Command::DeleteImage { account, digest, force: true });
    world.ok(node(), record(&world));
    let referenced = blobs::referenced(&world.kv).unwrap();
    assert!(!referenced.contains(&Digest::of(b"bundle")));
    assert!(!referenced.contains(&Digest::of(b"attached vex")));
}

#[test]
fn a_limit_withdraws_documents_and_ends_with_its_signer() {
    let (mut world, ann) = (full_16(), || user("ann", "acme"));
    assert_eq!(world.code(ann(), put_limited("ci")), RejectionCode::ClusterVersion);
    world.raise_to(17);
    let (account, digest) = ("acme".into(), add_image("acme", "signed").digest);
    let state = |world: &World| {
        let kinds = signature::signer(&world.kv, &account, "ci").unwrap().unwrap().kinds;
        (kinds, signature::documents(&world.kv, &account, &digest).unwrap().len())
    };
    let delete = Change::DeleteSigner { account: "acme".into(), name: "ci".into() };
    for undo in [put("ci", "key"), delete.into()] {
        world.ok(ann(), put_limited("ci"));
        assert_eq!(state(&world), (Some(TrustedKinds(vec![Kind::Sbom])), 0));
        world.ok(ann(), undo);
        world.ok(ann(), put("ci", "key"));
        assert_eq!(state(&world), (None, 1));
    }
}
