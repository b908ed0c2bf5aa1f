//! Trust rules, and the exchange of a pipeline's or pod's token for an access token.

use crate::Context;
use crate::access::logins::{self, Origin};
use crate::access::{audit, keys, roles, team_roles};
use crate::error::AppError;
use crate::handler::{Handlers, Request};
use crate::identity::Identity;
use crate::limits::ACCESS_TOKEN_TTL;
use kedge_api::anchore::users::Secret;
use kedge_api::kedge::trust::{
    self as api, DeleteTrustRule, ExchangeToken, ExchangedToken, ListTrustRules, Operations,
    PutTrustRule, TokenExchangeRequest, TrustRuleList, TrustRuleRequest,
};
use kedge_api::names::check_user_name;
use kedge_identity::jwt;
use kedge_identity::workload::WorkloadClaims;
use kedge_model::role::Profile;
use kedge_model::tokens::{AccountName, Caller};
use kedge_model::trust::{Answer, Change, ClaimCondition, OWNER_ID_CLAIM, TrustRule};
use kedge_state::{key, trust as state, user};
use std::cmp::Reverse;
use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(list_trust_rules)
        .add(put_trust_rule)
        .add(delete_trust_rule)
        .add_http(exchange_token)
}

fn to_api(cx: &Context, rule: TrustRule) -> Result<api::TrustRule, AppError> {
    let user = cx.handle().read(|view| user::user(view, &rule.name))?;
    let user = user.ok_or_else(super::users::user_not_found)?;
    let Profile { user, held, team_roles, .. } = roles::profile(cx, user, None)?;

    let in_accounts =
        held.iter().map(|it| format!("{}@{}", it.member.role.as_str(), it.member.account));
    let in_teams = team_roles.iter().map(|it| format!("{}@{}/{}", it.role, it.account, it.team));

    let mut claims: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for ClaimCondition { claim, pattern } in rule.conditions {
        claims.entry(claim).or_default().push(pattern);
    }

    Ok(api::TrustRule {
        last_used_at: cx.handle().read(|view| key::last_login(view, &rule.name))?,
        name: rule.name,
        account: user.account.0,
        issuer: rule.issuer,
        audience: rule.audience,
        claims,
        roles: in_accounts.chain(in_teams).collect(),
        has_keys: !rule.keys.is_empty(),
        owner_id: rule.owner_id,
        last_updated: rule.last_updated,
    })
}

async fn list_trust_rules(
    cx: &Context,
    _: &Identity,
    _: ListTrustRules,
) -> Result<TrustRuleList, AppError> {
    let cx = cx.clone();
    let list = move || {
        let rules = cx.handle().read(state::list)?.into_iter().map(|rule| to_api(&cx, rule));
        Ok(TrustRuleList { rules: rules.collect::<Result<_, AppError>>()? })
    };
    crate::blocking(list).await?
}

async fn put_trust_rule(
    cx: &Context,
    caller: &Identity,
    PutTrustRule { name, body }: PutTrustRule,
) -> Result<api::TrustRule, AppError> {
    let TrustRuleRequest { issuer, audience, claims, role, team, account, certificates, keys } =
        body;
    check_user_name(&name)
        .map_err(|cause| AppError::invalid(format!("a rule is named like its user: {cause}")))?;
    if let Some((claim, _)) = claims.iter().find(|(_, patterns)| patterns.is_empty()) {
        return Err(AppError::invalid(format!("claims: {claim} needs at least one pattern")));
    }
    if keys.is_some() && certificates.is_some() {
        return Err(AppError::invalid("with keys, the issuer is not contacted; omit certificates"));
    }

    let conditions = claims.into_iter().flat_map(|(claim, patterns)| {
        patterns.into_iter().map(move |pattern| ClaimCondition { claim: claim.clone(), pattern })
    });
    let rule = TrustRule {
        name,
        issuer,
        audience,
        conditions: conditions.collect(),
        certificates: certificates.unwrap_or_default(),
        keys: keys.unwrap_or_default(),
        ..TrustRule::default()
    };
    rule.check().map_err(|cause| AppError::invalid(format!("invalid trust rule: {cause}")))?;

    let account = account.map_or_else(|| caller.account.clone(), AccountName);
    roles::provide_role(cx, &role).await?;
    if let Some(team) = &team {
        team_roles::check_team(cx, &account, team).await?;
    }
    if let Err(error) = cx.system().identities().issuer(&rule)?.test().await {
        return Err(AppError::invalid(format!(
            "failed to fetch the keys of {}: {error}; if the nodes cannot reach it, pass its keys",
            rule.issuer
        )));
    }

    let change = Change::Put { rule: Box::new(rule), account, role, team };
    to_api(cx, change_rule(cx, caller.caller(), change).await?)
}

async fn change_rule(cx: &Context, caller: Caller, change: Change) -> Result<TrustRule, AppError> {
    match cx.change(caller, change).await? {
        Answer::Rule(rule) => Ok(*rule),
        Answer::Done => Err(AppError::unexpected("a trust rule")),
    }
}

async fn delete_trust_rule(
    cx: &Context,
    caller: &Identity,
    DeleteTrustRule { name }: DeleteTrustRule,
) -> Result<(), AppError> {
    cx.change(caller.caller(), Change::Delete { name }).await.map(drop)
}

/// Why a token gives no access.
struct Refusal {
    /// For the bearer, who must not learn the rules.
    public: String,
    /// For the audit log.
    reason: String,
    is_transient: bool,
}

impl Refusal {
    fn new(reason: String) -> Self {
        Self { public: reason.clone(), reason, is_transient: false }
    }

    fn unmatched(reason: String) -> Self {
        let public = "no trust rule accepts this token; an administrator finds the reason with \
                      'kedgectl audit list --text exchange_token'";
        Self { public: public.to_owned(), reason, is_transient: false }
    }

    fn record(self, cx: &Context) -> AppError {
        let (status, code) = if self.is_transient {
            (502, "identity_provider_unreachable")
        } else {
            (403, "login_refused")
        };

        audit::record_refused_token(cx, code, &self.reason);
        AppError::refused(status, code, self.public)
    }
}

async fn exchange_token(
    cx: &Context,
    _: Request,
    ExchangeToken { body }: ExchangeToken,
) -> Result<ExchangedToken, AppError> {
    let TokenExchangeRequest { token, rule: requested } = body;

    // As with an API key, reads remain possible without a quorum. Each use checks the rule again.
    let _ = cx.confirm().await;
    let mut rules = cx.read_blocking(|handle| handle.read(state::list)).await?;
    rules.retain(|rule| requested.as_ref().is_none_or(|name| *name == rule.name));
    if let Some(name) = requested.filter(|name| rules.is_empty() && check_user_name(name).is_ok()) {
        return Err(Refusal::unmatched(format!("no rule has the name {name}")).record(cx));
    }

    let selected = select(cx, rules, token.expose().trim()).await;
    let (mut rule, claims) = selected.map_err(|refusal| refusal.record(cx))?;
    let subject = claims.get("sub").unwrap_or_default();

    if let Some(owner_id) = claims.get(OWNER_ID_CLAIM)
        && rule.owner_id.is_none()
        && rule.has_one_owner()
    {
        let TrustRule { name, last_updated, .. } = rule;
        let change = Change::RecordOwner { name, last_updated, owner_id };
        rule = change_rule(cx, Caller::Node(cx.system().node()), change).await?;

        // Meanwhile, the rule may have been replaced, or another token may have been first.
        if rule.last_updated != last_updated || rule.mismatch(&|name| claims.get(name)).is_some() {
            return Err(Refusal::new("the trust rule changed; try again".to_owned()).record(cx));
        }
    }

    let origin = Origin::TrustRule(rule.name.clone(), rule.last_updated);
    let identity = logins::authenticate_origin(cx, &origin)?;
    keys::record_login(cx, &identity.user);
    audit::record_action(cx, &identity, &subject).await;

    Ok(ExchangedToken {
        access_token: Secret::new(logins::seal_token(cx, &origin, ACCESS_TOKEN_TTL, false)?),
        expires_in: ACCESS_TOKEN_TTL.as_secs(),
        rule: rule.name,
        account: identity.home.0,
    })
}

/// Returns the rule that accepts the token and restricts the most claims.
async fn select(
    cx: &Context,
    mut rules: Vec<TrustRule>,
    token: &str,
) -> Result<(TrustRule, Arc<WorkloadClaims>), Refusal> {
    let issuer = jwt::stated_issuer(token).map_err(|error| {
        Refusal::new(format!("the token is invalid: {error}; send the job's OpenID token"))
    })?;
    rules.retain(|rule| rule.issuer == issuer);
    rules.sort_by_key(|rule| Reverse(rule.claim_count()));

    // Kubernetes clusters often have the same issuer, and only their keys differ.
    let mut results = HashMap::new();
    for rule in &rules {
        if let Entry::Vacant(entry) = results.entry((&rule.certificates, &rule.keys)) {
            entry.insert(verify(cx, rule, token).await);
        }
    }

    let mut matching = Vec::new();
    let mut misses = Vec::new();
    for rule in &rules {
        let Some(Ok(claims)) = results.get(&(&rule.certificates, &rule.keys)) else { continue };
        match (rule.mismatch(&|name| claims.get(name)), claims.check_audience(&rule.audience)) {
            (None, Ok(())) => matching.push((rule, claims)),
            (None, Err(reason)) => misses.push((0, rule, claims, reason)),
            (Some(reason), _) => {
                misses.push((1 + rule.distance(&|name| claims.get(name)), rule, claims, reason));
            }
        }
    }

    match matching.as_slice() {
        [(first, _), (second, _), ..] if first.claim_count() == second.claim_count() => {
            return Err(Refusal::new(format!(
                "the trust rules {} and {} both accept this token; name one in KEDGE_TRUST_RULE",
                first.name, second.name
            )));
        }
        [(rule, claims), ..] => return Ok(((*rule).clone(), Arc::clone(claims))),
        [] => {}
    }

    if let Some((_, rule, claims, reason)) = misses.into_iter().min_by_key(|miss| miss.0) {
        let subject = claims.get("sub").unwrap_or_default();
        return Err(Refusal::unmatched(format!(
            "for {subject}, the closest rule is {}: {reason}",
            rule.name
        )));
    }
    let failures = results.into_values().filter_map(Result::err);
    let failure = failures.max_by_key(|it| (it.is_transient, it.public == it.reason));
    Err(failure.unwrap_or_else(|| Refusal::unmatched(format!("no rule has the issuer {issuer}"))))
}

async fn verify(
    cx: &Context,
    rule: &TrustRule,
    token: &str,
) -> Result<Arc<WorkloadClaims>, Refusal> {
    let issuer = cx.system().identities().issuer(rule);
    let issuer = issuer.map_err(|fault| Refusal::unmatched(fault.message))?;

    let verified = issuer.verify(token, cx.now().0 / 1_000).await;
    verified.map(Arc::new).map_err(|error| {
        let kedge_identity::Error::Token(error) = error else {
            let public = format!("the keys of {} are unavailable; try again", rule.issuer);
            return Refusal { public, reason: error.to_string(), is_transient: true };
        };

        let reason = format!("a token of {} is invalid: {error}", rule.issuer);
        if matches!(error, jwt::TokenError::UnknownKey | jwt::TokenError::Signature) {
            Refusal::unmatched(reason)
        } else {
            Refusal::new(reason)
        }
    })
}
