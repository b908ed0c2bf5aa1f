//! Trusted signers and the attachments of images.

use crate::kinds::full_15;
use crate::world::{World, add_image, node, user};
use kedge_artifact::attestation::{Kind, SigningMethod};
use kedge_artifact::digest::Digest;
use kedge_model::command::Command;
use kedge_model::command::entities::EntityChange;
use kedge_model::limits::SIGNERS_MAX;
use kedge_model::rejection::RejectionCode;
use kedge_model::signature::{
    Answer, Attachments, Change, Documents, Lookup, LookupUpdate, VerifiedDocument,
};
use kedge_state::{blobs, signature};

fn put(name: &str, key: &str) -> Command {
    let method = SigningMethod::Key { public_key: key.into(), require_log: false };
    let trusted_root = Some(Digest::of(b"trusted root"));
    Change::PutSigner { account: "acme".into(), name: name.into(), method, trusted_root }.into()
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
        signers: vec![signature::signer(&world.kv, &account, "ci").unwrap().unwrap().id],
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
