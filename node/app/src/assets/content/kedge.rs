//! The status and results of an image's analyzers.

use super::load_extras;
use crate::Context;
use crate::error::AppError;
use crate::handler::{Handlers, Serialized, large};
use crate::identity::Identity;
use kedge_api::kedge::analyzers::{
    AccountReport, AnalyzerReport, AnalyzerState, GetImageAnalyzers, ImageAnalyzers, Operations,
    SecretReport,
};
use kedge_artifact::digest::Digest;
use kedge_artifact::extras::{Extras, Password, State};

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new().add(get_image_analyzers)
}

async fn get_image_analyzers(
    cx: &Context,
    caller: &Identity,
    GetImageAnalyzers { image_digest: digest }: GetImageAnalyzers,
) -> Result<Serialized<ImageAnalyzers>, AppError> {
    let (digest, extras) = load_extras(cx, caller, &digest).await?;
    large(move || Ok(report(digest, extras))).await
}

fn report(image_digest: Digest, extras: Extras) -> ImageAnalyzers {
    let analyzers = extras.states.into_iter().map(|row| AnalyzerReport {
        name: row.name,
        state: match row.state {
            State::Off => AnalyzerState::Off,
            State::NotRun => AnalyzerState::NotRun,
            State::Partial => AnalyzerState::Partial,
            State::Done => AnalyzerState::Done,
        },
        why: row.why,
    });
    let secrets = extras.secrets.into_iter().map(|found| SecretReport {
        path: found.path,
        line: found.line,
        rule: found.rule,
        fingerprint: found.fingerprint.map(|digest| digest.to_string()),
        checked: found.checked,
        layer: found.layer.map(|digest| digest.to_string()),
        removed: found.removed,
    });
    let accounts = extras.accounts.into_iter().map(|account| AccountReport {
        name: account.name,
        uid: account.uid,
        gid: account.gid,
        home: account.home,
        shell: account.shell,
        password: password(account.password).to_owned(),
    });
    ImageAnalyzers {
        image_digest,
        analyzers: analyzers.collect(),
        secrets: secrets.collect(),
        accounts: accounts.collect(),
    }
}

const fn password(password: Password) -> &'static str {
    match password {
        Password::Set => "set",
        Password::Empty => "empty",
        Password::Locked => "locked",
        Password::Unknown => "unknown",
    }
}
