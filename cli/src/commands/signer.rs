//! `kedgectl signer`: the keys and identities whose signatures an account trusts.

use crate::Session;
use crate::exit::{Exit, Failure};
use crate::output::list::{Column, ListOutput, spare, whole, wide, wraps};
use crate::output::table::Cell;
use crate::{input, text};
use clap::{Args, Subcommand};
use kedge_api::kedge::signatures::{
    DeleteSigner, GetSigner, ListSigners, PutSigner, Signer, SignerSettings,
};
use kedge_artifact::attestation::{self, Kind};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

const NOTES: &str = "\
kedge verifies signatures and attestations against these signers, and applies the SBOMs that they
attach to images. Their VEX documents apply only with --trusted-for vex.
To require a signature, use the 'signatures' policy gate.";

const METHOD_MISSING: &str =
    "pass either --key, or --certificate-identity and --certificate-oidc-issuer";

/// Manage trusted signers of images
#[derive(Debug, Subcommand)]
#[command(after_help = NOTES)]
pub(crate) enum SignerCommand {
    /// Add or replace a trusted signer
    Add(Box<AddArgs>),
    /// List trusted signers
    List(ListOutput),
    /// Show a trusted signer
    Get {
        /// Signer name
        name: String,
        #[command(flatten)]
        output: ListOutput,
    },
    /// Delete a signer and stop trusting its signatures
    Delete {
        /// Signer name
        name: String,
    },
}

#[derive(Debug, Args)]
pub(crate) struct AddArgs {
    /// Signer name, for use in policy rules
    name: String,
    #[command(flatten)]
    flags: SignerFlags,
    #[command(flatten)]
    output: ListOutput,
}

/// Signer options
#[derive(Debug, Clone, Default, PartialEq, Eq, Args)]
pub(crate) struct SignerFlags {
    /// Trust signatures that this public key (PEM) verifies
    #[arg(long, value_name = "FILE")]
    key: Option<PathBuf>,
    /// Trust keyless signatures of this email address or URI; * matches any text
    #[arg(long, value_name = "IDENTITY")]
    certificate_identity: Option<String>,
    /// OIDC issuer of the identity
    #[arg(long, value_name = "URL")]
    certificate_oidc_issuer: Option<String>,
    /// Trusted root of a private Sigstore instance (default: the public instance)
    #[arg(long, value_name = "FILE")]
    trusted_root: Option<PathBuf>,
    /// Require a transparency log entry for signatures made with the key
    #[arg(long)]
    require_log: bool,
    /// Trust the signer only for these kinds of attachment; other includes verdicts (default: all
    /// except vex, which hides findings)
    #[arg(long, value_name = "KINDS", value_delimiter = ',', value_parser = Kind::SIGNABLE.map(Kind::as_str))]
    trusted_for: Option<Vec<String>>,
}

impl SignerFlags {
    /// Makes all kinds the default, for a command that hides no findings.
    pub(crate) fn default_to_all_kinds(&mut self) {
        if *self != Self::default() {
            self.trusted_for
                .get_or_insert_with(|| Kind::SIGNABLE.map(|it| it.as_str().to_owned()).into());
        }
    }

    /// Reads and validates the signer. Returns `None` if no flag is set.
    pub(crate) fn read(&self, name: &str) -> Result<Option<attestation::Signer>, Failure> {
        if *self == Self::default() {
            return Ok(None);
        }
        let settings = SignerSettings {
            public_key: self.key.as_deref().map(read_public).transpose()?,
            require_log: self.require_log,
            issuer: self.certificate_oidc_issuer.clone(),
            identity: self.certificate_identity.clone(),
            trusted_root: self.trusted_root.as_deref().map(read_public).transpose()?,
            trusted_for: self.trusted_for.clone(),
        };
        let signer = settings.into_signer(name.to_owned()).map_err(|_| {
            Failure::usage(METHOD_MISSING)
                .hint("the other signer options apply only to that key or identity")
        })?;
        kedge_signature::validate_signer(&signer).map_err(Failure::usage)?;
        Ok(Some(signer))
    }
}

/// Reads a file whose content may be sent to a node.
fn read_public(path: &Path) -> Result<String, Failure> {
    let place = path.display();
    let hint = "pass a public key file; 'cosign public-key --key KEY' exports one";
    if path.to_string_lossy().contains("://") {
        return Err(Failure::usage("URLs and KMS keys are not supported").hint(hint));
    }
    let text = String::from_utf8(input::text(path)?)
        .map_err(|_| Failure::usage(format!("{place} is not a text file")))?;
    if text.contains("PRIVATE KEY") {
        return Err(Failure::usage(format!("{place} contains a private key")).hint(hint));
    }
    Ok(text)
}

pub(crate) async fn run(session: &Session, command: SignerCommand) -> Result<Exit, Failure> {
    match command {
        SignerCommand::Add(args) => add(session, *args).await?,
        SignerCommand::List(output) => {
            let list = session.client()?.call(ListSigners {}).await?;
            output.list_in(session.out, "SignerList", &list, &list.signers, &columns())?;
        }
        SignerCommand::Get { name, output } => {
            let signer = session.client()?.call(GetSigner { signer: name }).await?;
            output.object(session.out, "Signer", &signer, facts(&signer))?;
        }
        SignerCommand::Delete { name } => {
            session.confirm(&format!("delete signer {name} and stop trusting its signatures?"))?;
            let deleted = session.client()?.call(DeleteSigner { signer: name }).await?;
            session.ui.note(&format!("deleted signer {}", deleted.name));
            for policy in deleted.policies {
                session
                    .ui
                    .warn(&format!("policy '{policy}' still names this signer; update its rules"));
            }
        }
    }
    Ok(Exit::Ok)
}

async fn add(session: &Session, AddArgs { name, flags, output }: AddArgs) -> Result<(), Failure> {
    let mut signer = flags.read(&name)?.ok_or_else(|| Failure::usage(METHOD_MISSING))?;

    let client = session.client()?;
    let known = client.call(ListSigners {}).await?.signers.into_iter().find(|it| it.name == name);
    let required_log = known.as_ref().is_some_and(|known| known.require_log);
    let known = known.and_then(|known| attestation::Signer::try_from(known).ok());

    // Rotating a key must not change what it is trusted for.
    if let Some(known) = known.as_ref().filter(|_| flags.trusted_for.is_none()) {
        signer.trusted_for.clone_from(&known.trusted_for);
    }

    if required_log && !flags.require_log {
        session.ui.warn(&format!(
            "signer {name} will no longer require a transparency log entry; pass --require-log to \
             keep the requirement"
        ));
    }
    if known.is_some_and(|known| known != signer) {
        session.confirm(&format!("replace signer {name} and verify its signatures again?"))?;
    }
    let added = client.call(PutSigner { signer: name, body: signer.into() }).await?;
    super::waiver::warn_if_pending(session.ui, added.pending_approval.as_deref());
    output.object(session.out, "Signer", &added, facts(&added))
}

/// Warns about signers that a policy names but the account lacks. A failed request is ignored,
/// because uploading the policy reports the same failure.
pub(super) async fn warn_about_unknown(session: &Session, policy: &kedge_policy::Policy) {
    let names: BTreeSet<&str> = policy.signer_names().collect();
    if !names.is_empty()
        && let Ok(client) = session.client()
        && let Ok(list) = client.call(ListSigners {}).await
    {
        for name in names.iter().filter(|name| list.signers.iter().all(|it| it.name != **name)) {
            session.ui.warn(&format!("the policy names the signer '{name}', which does not exist; see 'kedgectl signer list'"));
        }
    }
}

fn method(signer: &Signer) -> Cell {
    match (&signer.public_key, signer.require_log) {
        (None, _) => "keyless".into(),
        (Some(_), false) => "key".into(),
        (Some(_), true) => "key and log".into(),
    }
}

fn fingerprint(signer: &Signer) -> String {
    signer.fingerprint.map(|digest| digest.to_string()).unwrap_or_default()
}

fn trusted_root(signer: &Signer) -> Cell {
    match signer.trusted_root {
        Some(_) => "private".into(),
        None if signer.public_key.is_none() || signer.require_log => "public".into(),
        None => "".into(),
    }
}

fn trusted_for(signer: &Signer) -> Cell {
    signer.trusted_for.as_ref().map_or_else(|| "all".into(), |kinds| kinds.join(",").into())
}

fn facts(signer: &Signer) -> Vec<(&'static str, Cell)> {
    vec![
        ("name", signer.name.as_str().into()),
        ("method", method(signer)),
        ("trusted for", trusted_for(signer)),
        ("fingerprint", fingerprint(signer).into()),
        ("identity", signer.identity.as_deref().unwrap_or_default().into()),
        ("issuer", signer.issuer.as_deref().unwrap_or_default().into()),
        ("trusted root", trusted_root(signer)),
        ("updated", text::time_or(signer.last_updated, "").into()),
        ("updated by", signer.updated_by.as_deref().unwrap_or_default().into()),
    ]
}

fn columns() -> [Column<Signer>; 8] {
    [
        whole("NAME", |row| row.name.as_str().into()),
        whole("METHOD", method),
        whole("TRUSTED FOR", trusted_for),
        wraps("KEY OR IDENTITY", |row| {
            row.identity.clone().unwrap_or_else(|| fingerprint(row)).into()
        }),
        spare("ISSUER", |row| row.issuer.as_deref().unwrap_or_default().into()),
        wide("TRUSTED ROOT", trusted_root),
        wide("UPDATED", |row| text::time_or(row.last_updated, "").into()),
        wide("UPDATED BY", |row| row.updated_by.as_deref().unwrap_or_default().into()),
    ]
}
