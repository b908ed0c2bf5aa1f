//! An account's VEX documents. Each is parsed once and cached as an index, in which matching looks
//! up the statements for its findings.

pub(crate) mod attached;

use crate::checks::decisions::AssetDecisions;
use crate::checks::{corrections, exceptions, names};
use crate::images::results::attached::AttachedDocuments;
use crate::limits::{
    OLD_VEX_BYTES_MAX, OLD_VEX_STATEMENTS_MAX, PARSE_CPU_SECONDS, PARSE_ERROR_CHARS_MAX,
    VEX_INDEXES_BYTES_MAX, VEX_INDEXES_HELD_BYTES_MAX, VEX_MEMORY_BYTES, VEX_MEMORY_FACTOR,
};
use crate::options::IsolationOptions;
use crate::runtime::fault::Fault;
use crate::runtime::sandboxed::{Function, node_fault, reserve_for};
use crate::runtime::shared::{Shared, blocking, free};
use kedge_artifact::attestation::Kind;
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_artifact::vex::{StatementSource, image_products};
use kedge_assess::{Adjustments, Name};
use kedge_feeds::vex::{INDEX_VERSION, Index, Links};
use kedge_matcher::MatchOptions;
use kedge_model::asset::StoredAsset;
use kedge_model::cluster::LARGE_VEX_LEVEL;
use kedge_model::tokens::AccountName;
use kedge_model::vex::VexDocument;
use kedge_sbom::Predicate;
use kedge_sbom::correct::Correction;
use kedge_source::ChildBudget;
use kedge_source::isolate::call::CallError;
use kedge_state::{version, vex};
use parking_lot::Mutex;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

pub use kedge_feeds::vex::{Summary, UnusableStatementGroup};

/// The image annotation that overrides the detection of extended support: `true` or `false`.
pub const EXTENDED_SUPPORT: &str = "kedge.extended_support";

/// The statements in an account's VEX documents.
#[derive(Debug, Default, Clone)]
pub struct Statements {
    /// Cache key that changes with the documents; empty if there are none.
    pub mark: String,
    /// Match options for the account's images.
    pub(crate) options: MatchOptions,
    /// See [`Adjustments::other_names`].
    other_names: Vec<MatchOptions>,
    /// Document indexes, by document digest.
    documents: BTreeMap<Digest, Arc<Index>>,
    /// The image's documents that `mark` includes.
    pub(crate) attached: AttachedDocuments,
    /// Package corrections, applied before matching.
    pub(super) corrections: Arc<[Correction]>,
    /// Triage decisions, applied after matching, and the cache key without them.
    pub(super) decided: Option<(AssetDecisions, String)>,
}

impl Statements {
    /// Returns the summary of a document's usable statements.
    #[must_use]
    pub fn summary(&self, document: &Digest) -> Option<&Summary> {
        self.documents.get(document).map(|index| index.summary())
    }

    pub(crate) fn adjustments(&self) -> Adjustments<'_> {
        Adjustments {
            corrections: &self.corrections,
            options: &self.options,
            other_names: &self.other_names,
            waivers: self.decided.as_ref().map(|(decisions, _)| decisions as _),
        }
    }

    /// Returns true if any of the account's documents may have a statement about the vulnerability.
    pub(crate) fn has_statement_about(&self, id: &str) -> bool {
        self.documents.values().any(|index| index.may_be_about(id))
    }

    /// Like [`Self::has_statement_about`], for one document.
    pub(crate) fn may_have(&self, document: &Digest, id: &str) -> bool {
        self.documents.get(document).is_some_and(|index| index.may_be_about(id))
    }

    /// Returns true if a document has a statement about the vulnerability with this origin and time.
    pub(crate) fn has(
        &self,
        document: &Digest,
        id: &str,
        origin: &str,
        at: Option<Timestamp>,
    ) -> bool {
        let statements = self.documents.get(document).and_then(|it| it.about(id, &|_| true).ok());
        statements.into_iter().flatten().any(|it| it.document == origin && it.at == at)
    }

    /// Returns the documents that are in only one of the two.
    pub(crate) fn changed_documents(&self, other: &Self) -> Vec<Arc<Index>> {
        let only_in = |one: &Self, other: &Self| {
            let own = one.documents.iter().filter(|(it, _)| !other.documents.contains_key(it));
            own.map(|(_, index)| Arc::clone(index)).collect::<Vec<_>>()
        };
        [only_in(self, other), only_in(other, self)].concat()
    }

    fn bytes(&self) -> usize {
        self.documents.values().map(|index| index.bytes().len()).sum()
    }

    /// Returns a copy with a different cache key and options.
    pub(crate) fn with(&self, mark: String, options: MatchOptions) -> Self {
        Self { mark, options, ..self.clone() }
    }

    pub(super) fn names_repositories(&self) -> bool {
        self.attached.has(Kind::Vex)
            || self.documents.values().any(|index| index.summary().names_repositories)
    }

    /// Returns a copy for one asset. Statements may identify an image by its index digest, or by
    /// one of `names`.
    pub(crate) fn with_products(&self, asset: &dyn StoredAsset, names: &[Name]) -> Arc<Self> {
        let own = asset.digest();
        let index = index_of(asset);
        let mut products: Vec<String> = index.iter().map(ToString::to_string).collect();
        for Name { registry, repository, tag } in names {
            let tag = Some(tag.as_str()).filter(|tag| !tag.is_empty());
            for digest in std::iter::once(&own).chain(&index) {
                products.extend(image_products(registry, repository, tag, Some(digest)));
            }
        }

        // Use the full digest, because a collision on a prefix could be crafted.
        let named = format!("{}\n{}", self.mark, products.join("\n"));
        let mark = Digest::of(named.as_bytes()).hex();
        let options = MatchOptions { products, ..self.options.clone() };
        Arc::new(self.with(mark, options))
    }
}

/// Returns the digest of the index that lists an image.
fn index_of(asset: &dyn StoredAsset) -> Option<Digest> {
    asset.image().map(|image| image.parent_digest).filter(|index| *index != asset.digest())
}

/// Returns the value of an image's annotation [`EXTENDED_SUPPORT`].
pub(crate) fn extended_support(asset: &dyn StoredAsset) -> Option<bool> {
    let (_, value) = asset.image()?.annotations.iter().find(|(key, _)| key == EXTENDED_SUPPORT)?;
    value.to_ascii_lowercase().parse().ok()
}

fn with_support(statements: Arc<Statements>, asset: &dyn StoredAsset) -> Arc<Statements> {
    let Some(setting) = extended_support(asset) else { return statements };
    let mark =
        Digest::of(format!("{}\n{EXTENDED_SUPPORT}={setting}", statements.mark).as_bytes()).hex();
    let options = MatchOptions { extended_support: Some(setting), ..statements.options.clone() };
    Arc::new(statements.with(mark, options))
}

/// Why a VEX document is rejected.
#[derive(Debug, thiserror::Error)]
pub enum AddError {
    /// The document cannot be parsed.
    #[error("{0}")]
    Document(String),
    /// None of the statements can ever apply.
    #[error("{}", nothing(.0))]
    Nothing(Summary),
    /// The account's documents would exceed the size limit.
    #[error(
        "the account's indexed VEX documents would take {bytes} bytes (limit: {}); delete some \
         of them first",
        VEX_INDEXES_BYTES_MAX
    )]
    TooMany {
        /// Total size, including the new document.
        bytes: usize,
    },
    /// Nodes of the previous version, which may still be running, cannot read a document this
    /// large.
    #[error(
        "documents with more than {} bytes or {} statements are not accepted until all nodes are upgraded \
         and 'kedgectl cluster finalize' has been run",
        OLD_VEX_BYTES_MAX,
        OLD_VEX_STATEMENTS_MAX
    )]
    TooLargeYet,
    #[error(transparent)]
    Fault(#[from] Fault),
}

fn nothing(summary: &Summary) -> String {
    if summary.statement_count == 0 {
        return "the document has no statements".to_owned();
    }
    let reasons: Vec<String> = summary.unusable.iter().map(UnusableStatementGroup::text).collect();
    format!("the document has no usable statements: {}", reasons.join(", "))
}

/// Loads and caches the VEX documents of accounts.
#[derive(Default)]
pub(crate) struct VexCache {
    /// Most recently used first.
    accounts: Mutex<VecDeque<(AccountName, Arc<Statements>)>>,
    /// Held while a document is parsed, which takes up to five times its size in memory.
    reading: tokio::sync::Mutex<()>,
}

impl VexCache {
    /// Returns the current statements for an asset in the repositories of `names`: the account's VEX
    /// documents, exceptions and corrections, and the image's annotations. The key includes the
    /// attached documents, but matching also requires [`Self::load_attached`].
    ///
    /// # Errors
    /// Fails if a document cannot be read, because results would be wrong without it.
    pub(crate) async fn of_asset(
        &self,
        shared: &Arc<Shared>,
        asset: &dyn StoredAsset,
        names: &[Name],
    ) -> Result<Arc<Statements>, Fault> {
        let mut base = self.of(shared, asset.account()).await?;
        let attached = AttachedDocuments::of(shared, asset)?;
        if !attached.is_empty() {
            let mark = attached.key(Digest::of(base.mark.as_bytes())).hex();
            base = Arc::new(Statements { mark, attached, ..Statements::clone(&base) });
        }

        let nameless = Name::default();
        let first = in_repository(shared, &base, asset, names.first().unwrap_or(&nameless))?;
        let mut marks = vec![first.mark.clone()];
        let mut other_names = Vec::new();
        for name in names.iter().skip(1) {
            let other = in_repository(shared, &base, asset, name)?;
            marks.push(other.mark.clone());
            other_names.push(other.options.clone());
        }
        if marks.iter().all(|mark| *mark == first.mark) {
            return Ok(first);
        }

        let mark = Digest::of(marks.join("\n").as_bytes()).hex();
        Ok(Arc::new(Statements { mark, other_names, ..Statements::clone(&first) }))
    }

    /// Returns the current statements in an account's documents.
    pub(crate) async fn of(
        &self,
        shared: &Arc<Shared>,
        account: &AccountName,
    ) -> Result<Arc<Statements>, Fault> {
        let rows = shared.handle.read(|view| vex::list(view, account))?;
        if rows.is_empty() {
            return Ok(Arc::default());
        }
        let names: Vec<u8> = rows.iter().flat_map(|row| *row.document.as_bytes()).collect();
        // Use the full digest: document authors could craft a collision on a prefix.
        let mark = Digest::of(&names).hex();
        let known = self.known(account);
        if let Some(known) = known.as_ref().filter(|known| known.mark == mark) {
            return Ok(Arc::clone(known));
        }
        let mut documents = BTreeMap::new();
        for row in rows {
            let known = known.as_ref().and_then(|known| known.documents.get(&row.document));
            let index = match known {
                Some(index) => Arc::clone(index),
                None => Arc::new(self.index(shared, &row.name, row.document).await?),
            };
            documents.insert(row.document, index);
        }
        let source = |index: &Arc<Index>| Arc::clone(index) as Arc<dyn StatementSource>;
        let vex = documents.values().map(source).collect();
        let options = MatchOptions { vex, ..MatchOptions::default() };
        let all = Arc::new(Statements { mark, options, documents, ..Statements::default() });
        self.insert(account, &all);
        Ok(all)
    }

    /// Returns only the statements of a document, which need not be in effect.
    pub(crate) async fn only(
        &self,
        shared: &Arc<Shared>,
        row: &VexDocument,
    ) -> Result<Statements, Fault> {
        let index = Arc::new(self.index(shared, &row.name, row.document).await?);
        let vex = vec![Arc::clone(&index) as Arc<dyn StatementSource>];
        let options = MatchOptions { vex, ..MatchOptions::default() };
        let documents = BTreeMap::from([(row.document, index)]);
        Ok(Statements { mark: row.document.hex(), options, documents, ..Statements::default() })
    }

    fn known(&self, account: &AccountName) -> Option<Arc<Statements>> {
        let mut accounts = self.accounts.lock();
        let place = accounts.iter().position(|(known, _)| known == account)?;
        let found = accounts.remove(place)?;
        let known = Arc::clone(&found.1);
        accounts.push_front(found);
        Some(known)
    }

    fn insert(&self, account: &AccountName, all: &Arc<Statements>) {
        let mut accounts = self.accounts.lock();
        accounts.retain(|(known, _)| known != account);
        accounts.push_front((account.clone(), Arc::clone(all)));
        let mut bytes: usize = accounts.iter().map(|(_, statements)| statements.bytes()).sum();
        while accounts.len() > 1 && bytes > VEX_INDEXES_HELD_BYTES_MAX {
            let Some((_, gone)) = accounts.pop_back() else { break };
            bytes -= gone.bytes();
            free(gone);
        }
    }

    /// Returns a document's index from the cache, or rebuilds it.
    async fn index(
        &self,
        shared: &Arc<Shared>,
        name: &str,
        document: Digest,
    ) -> Result<Index, Fault> {
        if let Some(kept) = cached_index(shared, document).await? {
            return Ok(kept);
        }
        let _turn = self.reading.lock().await;
        // The previous lock holder may have indexed the same document.
        if let Some(kept) = cached_index(shared, document).await? {
            return Ok(kept);
        }
        let bytes = shared.get_blob(document).await?;
        let _reserved = reserve_for(&shared.options.isolation, &bytes).await;

        let cache = shared.cache.clone();
        let read = move || {
            let index = build_index(&bytes)?;
            cache.put(&key(document), index.bytes());
            Ok(index)
        };
        let read: Result<Index, String> = blocking(move || Ok(read())).await?;
        read.map_err(|what| {
            Fault::permanent(
                "document_unreadable",
                500,
                format!("failed to parse VEX document {name}: {what}"),
            )
        })
    }

    /// Parses and stores an uploaded document. Returns its blob digest and a summary of its usable
    /// statements.
    pub(crate) async fn add(
        &self,
        shared: &Arc<Shared>,
        account: &AccountName,
        bytes: Vec<u8>,
    ) -> Result<(Digest, Summary), AddError> {
        // An unreadable document must not block the upload that replaces it.
        let others = self.of(shared, account).await.map_or(0, |others| others.bytes());
        let level = shared.handle.read(version::level).map_err(Fault::from)?;
        let _turn = self.reading.lock().await;
        let cache = shared.cache.clone();
        let options = shared.options.isolation.clone();
        let _reserved = reserve_for(&options, &bytes).await;

        let read = move || {
            let output = index_sandboxed(Function::IndexVex, &options, &bytes)?;
            let index = decode_index(output).map_err(AddError::Document)?;
            if index.summary().is_attested && level < kedge_model::signature::LEVEL {
                let text = "attestations are not accepted until all nodes are upgraded and \
                            'kedgectl cluster finalize' has been run";
                return Err(AddError::Document(text.to_owned()));
            }
            if index.summary().usable_count == 0 {
                return Err(AddError::Nothing(index.summary().clone()));
            }
            let is_large = bytes.len() > OLD_VEX_BYTES_MAX
                || index.summary().statement_count > OLD_VEX_STATEMENTS_MAX;
            if is_large && level < LARGE_VEX_LEVEL {
                return Err(AddError::TooLargeYet);
            }
            let total = others + index.bytes().len();
            if total > VEX_INDEXES_BYTES_MAX {
                return Err(AddError::TooMany { bytes: total });
            }
            // Cache the index, so that the next request need not parse the document.
            cache.put(&key(Digest::of(&bytes)), index.bytes());
            Ok((bytes, index.summary().clone()))
        };
        let (bytes, summary) = blocking(move || Ok(read())).await.map_err(Fault::from)??;
        let document = shared.put_blob(bytes).await.map_err(Fault::from)?;
        Ok((document, summary))
    }
}

/// Adds the inputs that depend on the asset, or on the repository of `name`, to the documents.
fn in_repository(
    shared: &Shared,
    documents: &Arc<Statements>,
    asset: &dyn StoredAsset,
    name: &Name,
) -> Result<Arc<Statements>, Fault> {
    let statements = if documents.names_repositories() {
        // A statement about any of these tags applies, because each has pointed to the image.
        let mut own = shared.handle.read(|view| names::all(view, asset))?;
        own.retain(|it| it.registry == name.registry && it.repository == name.repository);
        if own.is_empty() && !name.repository.is_empty() {
            own.push(Name { tag: String::new(), ..name.clone() });
        }
        documents.with_products(asset, &own)
    } else if !documents.documents.is_empty() && index_of(asset).is_some() {
        documents.with_products(asset, &[])
    } else {
        Arc::clone(documents)
    };

    let statements = with_support(statements, asset);
    let statements = exceptions::add_to_statements(shared, statements, asset, name)?;
    corrections::corrected(shared, statements, asset.account())
}

/// Indexes a document, or the documents in a file of attestations.
fn build_index(bytes: &[u8]) -> Result<Index, String> {
    let mut index = Index::build(bytes);
    if index.is_err()
        && let all @ [_, ..] = &*kedge_sbom::predicates(bytes)?
    {
        index = Index::build_attested(all.iter().map(Predicate::parts), &Links::default());
    }
    index.map_err(|error| error.to_string())
}

/// Returns the index of a VEX document, or the text of the error.
pub(crate) fn index_in_child(document: Vec<u8>) -> Vec<u8> {
    let index = build_index(&document);
    drop(document);
    encode_index(index)
}

fn encode_index(index: Result<Index, String>) -> Vec<u8> {
    match index {
        Ok(index) => index.bytes().to_vec(),
        Err(error) => format!("{error:.PARSE_ERROR_CHARS_MAX$}").into_bytes(),
    }
}

/// Indexes a document in a child process. Statements repeat the texts that they refer to,
/// so a small document can expand without bound.
fn index_sandboxed(
    function: Function,
    options: &IsolationOptions,
    document: &[u8],
) -> Result<Vec<u8>, AddError> {
    let (start, end) = VEX_MEMORY_BYTES.into_inner();
    let memory_bytes = (start + document.len() as u64 * VEX_MEMORY_FACTOR).min(end);
    let budget = ChildBudget { memory_bytes, cpu_seconds: PARSE_CPU_SECONDS };
    let too_large =
        |need| AddError::Document(format!("indexing needs too much {need}; split the document"));
    function.call(options, budget, document).map_err(|error| match error {
        CallError::Memory => too_large("memory"),
        CallError::Cpu => too_large("CPU time"),
        CallError::ContainerFull { .. } | CallError::Process(_) => node_fault("vex", &error).into(),
    })
}

fn decode_index(output: Vec<u8>) -> Result<Index, String> {
    // At most four bytes for each character.
    let error = &output[..output.len().min(4 * PARSE_ERROR_CHARS_MAX)];
    let error = String::from_utf8_lossy(error).into_owned();
    Index::open(output).ok_or(error)
}

fn key(document: Digest) -> String {
    format!("vex{INDEX_VERSION}\0{document}")
}

async fn cached_index(shared: &Arc<Shared>, document: Digest) -> Result<Option<Index>, Fault> {
    let cache = shared.cache.clone();
    Ok(blocking(move || Ok(cache.get(&key(document)).and_then(Index::open))).await?)
}
