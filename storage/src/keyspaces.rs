//! Key encoding: one keyspace byte, followed by components in an order-preserving encoding.
//!
//! Text and byte components end with `00 01`, and a `00` inside them is escaped as `00 FF`.
//! Component boundaries are therefore unambiguous, and keys sort like their component tuples.
//! Integers are big-endian. A retired keyspace byte stays reserved, because a data directory may
//! have been written by an older binary.

/// The owner of a keyspace's rows, which determines when they are deleted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Owner {
    /// Every key starts with an account name. The rows are deleted with the account.
    Account,
    /// Owned by accounts, but the keys start with something else. `sweep` in `account.rs` of
    /// `kedge-state` deletes the rows explicitly.
    AccountExplicit,
    /// The rows remain until a command removes them.
    Cluster,
    /// Temporary rows. Requests, jobs and their indexes are pruned some time after they finish.
    Time,
    /// Unused. The byte is reserved for the purpose that the keyspace is named after.
    Reserved,
}

macro_rules! keyspaces {
    ($($(#[doc = $doc:literal])+ $name:ident = $byte:literal, $owner:ident;)+) => {
        /// The first byte of every key in the state store.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[repr(u8)]
        pub enum Keyspace {
            $($(#[doc = $doc])+ $name = $byte,)+
        }

        impl Keyspace {
            pub const ALL: &'static [Self] = &[$(Self::$name,)+];

            #[must_use]
            pub const fn owner(self) -> Owner {
                match self { $(Self::$name => Owner::$owner,)+ }
            }
        }
    };
}

keyspaces! {
    /// Raft metadata: last applied entry, membership and digests.
    Consensus = 0x01, Cluster;
    /// System-wide singleton rows.
    System = 0x02, Cluster;
    /// Stored responses by request ID.
    Requests = 0x03, Time;
    /// Request IDs by time, for pruning.
    RequestsByTime = 0x04, Time;
    /// Parameters by name.
    Parameters = 0x05, Cluster;
    /// Responses to requests that are retried only briefly, by request time.
    Answers = 0x06, Time;
    /// Accounts by name.
    Accounts = 0x10, Cluster;
    /// Users by name.
    Users = 0x11, AccountExplicit;
    /// Users of an account.
    UsersByAccount = 0x12, Account;
    /// Sessions by cookie hash.
    Sessions = 0x13, AccountExplicit;
    /// Revoked refresh tokens by hash.
    Tokens = 0x14, Time;
    /// Data keys of accounts, wrapped by the node key.
    AccountKeys = 0x15, Reserved;
    /// Members of roles by (account, user, role).
    RoleMembers = 0x16, AccountExplicit;
    /// Role grants by (user, account, role).
    RolesByUser = 0x17, AccountExplicit;
    /// API keys by (user, name).
    ApiKeys = 0x18, AccountExplicit;
    /// Row keys of API keys, by the hash of the value.
    ApiKeysByHash = 0x19, AccountExplicit;
    /// When API keys were last used, by (user, name).
    ApiKeyUses = 0x1a, AccountExplicit;
    /// Markers of API keys that are valid only in their user's account, by the hash of the value.
    AccountOnlyKeys = 0xd8, AccountExplicit;
    /// Sessions of a user: (user, hash).
    SessionsByUser = 0x1b, AccountExplicit;
    /// User groups by ID.
    UserGroups = 0x1c, Cluster;
    /// Group memberships by user.
    Memberships = 0x1d, AccountExplicit;
    /// Identity providers by name.
    Providers = 0x1e, Cluster;
    /// Markers of the signatures that SAML providers must send, by (provider, signed element).
    RequiredSignatures = 0xd9, Cluster;
    /// Markers of the domains whose users may log in, by (provider, domain).
    ProviderDomains = 0xdd, Cluster;
    /// Users from identity providers, by name.
    ExternalUsers = 0x1f, AccountExplicit;
    /// Names of external users by (provider, subject).
    ExternalSubjects = 0x28, AccountExplicit;
    /// Tokens for rechecking users with their providers, by user.
    ExternalWatches = 0x29, AccountExplicit;
    /// Custom roles by name.
    OwnRoles = 0x2a, Cluster;
    /// Custom role grants by user.
    OwnGrants = 0x2b, AccountExplicit;
    /// Registry credentials by (account, registry).
    Registries = 0x20, Account;
    /// Registry connection settings by (account, registry).
    RegistryReach = 0x21, Account;
    /// Short-lived registry tokens by (account, registry).
    RegistryPasses = 0x22, Account;
    /// Registry login failures by (account, registry).
    RegistryTroubles = 0x23, Account;
    /// Last seen state of watched tags: (account, registry, repository, tag).
    WatchedTags = 0x2c, Account;
    /// Last check results of watched repositories: (account, registry, repository).
    WatchedRepositories = 0x2d, Account;
    /// Secrets with which registries report pushes, by account.
    RegistryHooks = 0x2e, Account;
    /// Images by (account, digest).
    Images = 0x30, Account;
    /// Tags by (account, registry, repository, tag).
    Tags = 0x31, Account;
    /// Images by (account, image id).
    ImagesById = 0x32, Account;
    /// The entries of a tag's history that no longer fit in the tag's row: (account, registry,
    /// repository, tag, digest).
    TagHistory = 0x33, Account;
    /// Archived images by (account, digest).
    Archive = 0x34, Account;
    /// Tags that do not fit in their image's row: (account, digest, registry, repository, tag).
    ImageTags = 0x35, Account;
    /// Rules that archive images by (account, id).
    ArchiveRules = 0x36, Account;
    /// Last run times of images by (account, digest).
    LastRuns = 0x37, Account;
    /// Lifecycle policies by ID.
    LifecyclePolicies = 0x38, Cluster;
    /// The bases for the deltas of the next build, by (account, family ID).
    Families = 0x39, Account;
    /// Jobs by ID.
    Jobs = 0x40, Time;
    /// Waiting jobs: (kind, priority, not before, id). Used only in a cluster without a version.
    JobsReady = 0x41, Time;
    /// Leased jobs: (expiry, id).
    JobsLeased = 0x42, Time;
    /// Jobs of an image: (account, digest, id).
    JobsByImage = 0x43, Account;
    /// Finished jobs: (end time, id).
    JobsEnded = 0x44, Time;
    /// Waiting jobs that are due: (kind, class, account, not before, id).
    JobsQueued = 0x45, Time;
    /// Jobs that are not yet due: (kind, not before, id).
    JobsDelayed = 0x46, Time;
    /// Each account's share of the workers: (kind, account).
    JobShares = 0x47, AccountExplicit;
    /// Accounts with queued jobs, in serving order: (kind, class, running, served, account).
    JobsByShare = 0x48, AccountExplicit;
    /// Jobs of an account: (account, id).
    JobsByAccount = 0x49, Time;
    /// Policies by (account, id).
    Policies = 0x50, Account;
    /// The active policy's ID by account.
    PolicyActive = 0x51, Account;
    /// Policy versions by (account, id, newest first).
    PolicyVersions = 0x56, Account;
    /// Evaluations by (account, digest, tag, policy, newest first).
    Evaluations = 0x58, Account;
    /// VEX documents by (account, name).
    VexDocuments = 0x59, Account;
    /// Exceptions by (account, id).
    Exceptions = 0x5a, Account;
    /// Alerts by (account, whether closed, newest first).
    Alerts = 0x52, Account;
    /// Alert numbers by (account, tag, policy).
    AlertsByTag = 0x53, Account;
    /// Action plans by (account, newest first).
    ActionPlans = 0x54, Account;
    /// Corrections of packages by (account, number).
    Corrections = 0x55, Account;
    /// Vulnerability annotations by (account, image, number).
    Annotations = 0x5b, Account;
    /// Vulnerability annotations with an expiry: (expiry, account, image, number).
    AnnotationEnds = 0x5c, AccountExplicit;
    /// Vulnerability annotations by (account, vulnerability, image, number).
    AnnotationsAbout = 0x5d, Account;
    /// Images whose annotations were carried over: (account, to, from).
    AnnotationsCarried = 0x5e, Account;
    /// Events by (account, newest first).
    Events = 0x60, Account;
    /// Subscriptions by (account, kind, registry, repository, tag).
    Subscriptions = 0x61, Account;
    /// Notification messages and their delivery status: (account, newest first).
    Deliveries = 0x62, AccountExplicit;
    /// The audit log by number.
    Audit = 0x63, Cluster;
    /// Daily counts by (account, newest day first).
    Days = 0x64, Account;
    /// Notification endpoints by (account, id).
    Endpoints = 0x65, Account;
    /// Delivery state of notification endpoints: (account, id).
    EndpointStates = 0x66, Account;
    /// Whether each kind of notification endpoint is enabled, by name.
    EndpointKinds = 0x67, Cluster;
    /// Pending messages: (due time, number, account).
    DeliveriesDue = 0x68, AccountExplicit;
    /// Incidents and issues that were opened for alerts: (account, message number).
    Incidents = 0x69, Account;
    /// The incidents of open alerts: (account, alert ID, incident's account, message number).
    IncidentsByAlert = 0x6a, Account;
    /// Admission decisions that are kept after they were pruned from the newest events: (account,
    /// tier, newest first).
    Decisions = 0x6e, Account;
    /// Saved reports by (account, name).
    Reports = 0xb0, Account;
    /// Runs of saved reports by (account, newest first).
    ReportRuns = 0xb1, Account;
    /// Feed state.
    Feeds = 0x70, Cluster;
    /// Feed generations.
    FeedGenerations = 0x71, Reserved;
    /// Settings of feed drivers by name.
    FeedDrivers = 0x72, Cluster;
    /// Sync results of feed drivers, by name.
    FeedReports = 0x73, Cluster;
    /// The hold that prevents new generations from being activated.
    FeedHold = 0x74, Cluster;
    /// The segments of feed generations, by the digest of their manifest.
    FeedSegments = 0x75, Cluster;
    /// Progress of the running feed sync.
    FeedProgress = 0x76, Cluster;
    /// Counters.
    Counters = 0x7f, AccountExplicit;
    /// References from records to blobs.
    BlobReferences = 0x80, Reserved;
    /// Unreferenced blobs, by the time at which they became unreferenced.
    BlobOrphans = 0x81, Reserved;
    /// Cluster nodes by ID.
    Nodes = 0x90, Cluster;
    /// Join tokens by the hash of their secret.
    JoinTokens = 0x91, Cluster;
    /// Cluster CAs, newest first.
    Authorities = 0x92, Cluster;
    /// Inventories by (account, runtime, cluster, namespace).
    Inventories = 0xa0, Account;
    /// Source repositories by (account, id).
    Sources = 0xa1, Account;
    /// Agents by (account, id).
    Integrations = 0xa2, Account;
    /// Admission webhooks by (account, name).
    Webhooks = 0xa3, Account;
    /// Registry credentials supplied with a scan, by (account, digest).
    Scans = 0xa4, Account;
    /// Imports of SBOMs by (account, id).
    Imports = 0xa5, Account;
    /// Applications by (account, id).
    Applications = 0xa6, Account;
    /// Versions of applications by (account, application, id).
    ApplicationVersions = 0xa7, Account;
    /// Artifacts of application versions, by (account, application, version, id).
    ApplicationArtifacts = 0xa8, Account;
    /// STIG evaluations by (account, image, id).
    StigEvaluations = 0xa9, Account;
    /// Relationships of images and source repositories, by (account, side, id). Each relationship
    /// is stored once for each of its two sides, and once with an empty side.
    Relationships = 0xaa, Account;
    /// Settings for the automatic analysis of running images, by account.
    RunningAnalyses = 0xab, Account;
    /// The options with which Kubernetes calls a webhook, by (account, name).
    WebhookRegistrations = 0xac, Account;
    /// The replaced keys that a webhook still accepts, by (account, name).
    WebhookOldKeys = 0xad, Account;
    /// Markers for lost blobs that an administrator has dropped, by digest.
    DroppedBlobs = 0xae, Cluster;
    /// Counts of undelivered messages that an endpoint has not been informed of, by (account, id).
    DroppedMessages = 0xaf, Account;
    /// Remediation targets and the approval setting, by account.
    TriageSettings = 0xc0, Account;
    /// Saved views by (account, lowercase name).
    SavedViews = 0xc1, Account;
    /// Triage decisions by (account, id), newest first.
    TriageDecisions = 0xc2, Account;
    /// The last decision ID and the revision of all decisions, by (account, name).
    DecisionCounters = 0xc3, Account;
    /// Teams by (account, name).
    Teams = 0xc4, Account;
    /// Team rules by account.
    TeamRules = 0xc5, Account;
    /// First-seen times by (account, repository, page).
    Sightings = 0xc6, Account;
    /// Index of the tracked repositories, by (account, revision, repository).
    SightingChanges = 0xc7, Account;
    /// Roles limited to a team, by (account, user or group, team, role).
    TeamGrants = 0xc8, Account;
    /// Verdict history of sources, by (account, source, number), newest first.
    SourceVerdicts = 0xc9, Account;
    /// Before cluster version 28: users of the account `admin` who are not administrators, by name.
    LimitedUsers = 0xca, Cluster;
    /// When a verdict first admitted a workload, by the verdict's key in `Evaluations`.
    AdmittedVerdicts = 0xcb, Account;
    /// The retention of sources, application versions and exceptions; one row.
    RetentionSettings = 0xcc, Cluster;
    /// Keys of remote workers, by name.
    WorkerKeys = 0xd0, Cluster;
    /// Remote workers, by ID.
    Workers = 0xd1, Cluster;
    /// Trusted signers by (account, name).
    Signers = 0xd2, Account;
    /// The names and IDs of all trusted signers, by account.
    SignerSets = 0xd3, Account;
    /// The attachments that registries hold for images, by (account, digest).
    SignatureLookups = 0xd4, Account;
    /// Verified SBOMs and VEX documents of images, by (account, digest).
    AttachedDocuments = 0xd5, Account;
    /// The kinds of attachment that signers are limited to, by (account, name).
    SignerKinds = 0xd6, Account;
    /// The latest evaluation of each asset, by (account, digest, policy, name).
    VerdictStatuses = 0xd7, Account;
    /// The blobs that an alert's details may be deltas of, by (account, number).
    AlertBases = 0xda, Account;
    /// Changes that await approval, by (account, waiver).
    ApprovalRequests = 0xe0, Account;
    /// The extent of approval, by (account).
    ApprovalSettings = 0xe1, Account;
    /// The analyzed images that users deleted last, by (account).
    DeletedImages = 0xe2, Account;
    /// The creators of API keys, by (hash).
    ApiKeyCreators = 0xe3, AccountExplicit;
    /// Accepted risks that need a review, by (account, waiver).
    WaiverReviews = 0xe4, Account;
    /// The settings for superseded builds, by (account).
    BuildSettings = 0xe5, Account;
    /// Superseded images, by (account, digest).
    Supersessions = 0xe6, Account;
    /// Images that are never superseded, by (account, digest).
    Pins = 0xe7, Account;
    /// Unsupported application versions, by (account, application, version).
    EndsOfSupport = 0xe8, Account;
    /// The issues of ticket decisions, by (account, decision).
    Tickets = 0xe9, Account;
    /// The findings at the end of the ledger's latest period, by (account).
    LedgerBaselines = 0xea, Account;
    /// The periods of the ledger, by (account, number).
    LedgerPeriods = 0xeb, Account;
    /// Assets in use, by (account, digest).
    UseMarks = 0xec, Account;
    /// The last admitted images, by (account, slot).
    LastAdmissions = 0xed, Account;
    /// The platforms of released images, by (account, application, version, association).
    ReleasedIndexes = 0xee, Account;
    /// Inactive images, by (account, digest).
    InactiveBuilds = 0xf0, Account;
    /// The last activity and the deleted tags of images, by (account, digest).
    BuildActivities = 0xf1, Account;
    /// The alerts of each line of builds, by (account, repository, number).
    AlertSeries = 0xf3, Account;
    /// The series of alerts, by (account, alert number).
    SeriesByAlert = 0xf4, Account;
    /// Alerts that have yet to join or leave a series, by (account, number).
    PendingAlerts = 0xf5, Account;
    /// Former tags under which an image is not in use, by (account, digest, tag).
    UnusedTags = 0xf6, Account;
    /// The names that OS packages have had, by (account, lineage, name).
    PackageNames = 0xf7, Account;
    /// Exposure rules and the preset of remediation targets, by (account).
    ExposureSettings = 0xf8, Account;
    /// The exposure of images that workloads use, by (account, digest).
    ExposureMarks = 0xf9, Account;
    /// Repositories whose exposure was announced, by (account, name).
    AnnouncedRepositories = 0xfa, Account;
    /// The end of an import's hold, by (account, 0), and the assets that it covers, by (account, 1, digest).
    ImportHolds = 0xfb, Account;
    /// Trust rules by name.
    TrustRules = 0xb2, Cluster;
    /// Markers for the endpoints that receive the audit log, by (account, id).
    AuditEndpoints = 0xb3, Account;
    /// Markers for the teams that created an application, by (account, application, team).
    ApplicationCreators = 0xb4, Account;
}

/// Builds a key component by component.
#[derive(Debug, Clone)]
pub struct Key(Vec<u8>);

impl Key {
    /// Starts a key with no components, which is also the prefix of the whole keyspace.
    #[must_use]
    pub fn new(keyspace: Keyspace) -> Self {
        // Fits most keys. Growing byte by byte would copy them several times.
        let mut key = Vec::with_capacity(48);
        key.push(keyspace as u8);
        Self(key)
    }

    #[must_use]
    pub fn text(self, text: &str) -> Self {
        self.bytes(text.as_bytes())
    }

    /// Adds bytes of any length and content.
    #[must_use]
    pub fn bytes(mut self, bytes: &[u8]) -> Self {
        for (at, part) in bytes.split(|byte| *byte == 0).enumerate() {
            if at > 0 {
                self.0.extend_from_slice(&[0, 0xff]);
            }
            self.0.extend_from_slice(part);
        }
        self.0.extend_from_slice(&[0, 1]);
        self
    }

    /// Adds fixed-width bytes without escaping.
    #[must_use]
    pub fn fixed<const N: usize>(mut self, bytes: &[u8; N]) -> Self {
        self.0.extend_from_slice(bytes);
        self
    }

    #[must_use]
    pub fn byte(mut self, byte: u8) -> Self {
        self.0.push(byte);
        self
    }

    /// Adds a number; smaller ones sort first.
    #[must_use]
    pub fn number(mut self, number: u64) -> Self {
        self.0.extend_from_slice(&number.to_be_bytes());
        self
    }

    /// Adds a number; larger ones sort first.
    #[must_use]
    pub fn newest_first(self, number: u64) -> Self {
        self.number(!number)
    }

    /// Adds a signed number, such as a time; smaller ones sort first.
    #[must_use]
    pub fn signed(self, number: i64) -> Self {
        self.number((number as u64) ^ (1 << 63))
    }

    #[must_use]
    pub fn build(self) -> Vec<u8> {
        self.0
    }
}

/// Reads a key's components in the order in which they were added. Each method returns `None` if
/// the key has no such component at that position.
#[derive(Debug, Clone)]
pub struct KeyReader<'a>(&'a [u8]);

impl<'a> KeyReader<'a> {
    /// Starts after the keyspace byte.
    #[must_use]
    pub fn new(keyspace: Keyspace, key: &'a [u8]) -> Option<Self> {
        let (&first, rest) = key.split_first()?;
        (first == keyspace as u8).then_some(Self(rest))
    }

    pub fn bytes(&mut self) -> Option<Vec<u8>> {
        let mut out = Vec::new();
        let mut rest = self.0.iter();
        while let Some(&byte) = rest.next() {
            match (byte, byte == 0) {
                (_, false) => out.push(byte),
                (_, true) => match rest.next()? {
                    1 => {
                        self.0 = rest.as_slice();
                        return Some(out);
                    }
                    0xff => out.push(0),
                    _ => return None,
                },
            }
        }
        None
    }

    pub fn text(&mut self) -> Option<String> {
        String::from_utf8(self.bytes()?).ok()
    }

    pub fn fixed<const N: usize>(&mut self) -> Option<[u8; N]> {
        let (head, rest) = self.0.split_first_chunk::<N>()?;
        self.0 = rest;
        Some(*head)
    }

    pub fn number(&mut self) -> Option<u64> {
        self.fixed::<8>().map(u64::from_be_bytes)
    }

    pub fn signed(&mut self) -> Option<i64> {
        self.number().map(|number| (number ^ (1 << 63)) as i64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn keyspace_bytes_are_unique() {
        let mut bytes: Vec<u8> = Keyspace::ALL.iter().map(|keyspace| *keyspace as u8).collect();
        bytes.sort_unstable();
        bytes.dedup();
        assert_eq!(bytes.len(), Keyspace::ALL.len());
    }

    /// Pins the on-disk bytes. Any change makes stored keys unreachable.
    #[test]
    fn golden_key() {
        let key = Key::new(Keyspace::Images).text("a\0b").number(258).signed(-1);
        let key = key.byte(9).fixed(&[1, 2]).newest_first(0).build();
        let expected = "30|6100ff620001|0000000000000102|7fffffffffffffff|09|0102|ffffffffffffffff";
        assert_eq!(hex::encode(key), expected.replace('|', ""));
    }

    #[test]
    fn bad_keys_do_not_read() {
        let read = |key: &'static [u8]| KeyReader::new(Keyspace::Images, key)?.text();
        assert_eq!(read(b"\x30abc\0\x01"), Some("abc".to_owned()));
        for bad in [&b""[..], b"\x31abc\0\x01", b"\x30abc", b"\x30abc\0", b"\x30a\0\x02\0\x01"] {
            assert_eq!(read(bad), None, "{bad:?}");
        }
        assert_eq!(read(b"\x30\xff\0\x01"), None, "not UTF-8");
    }

    fn build(a: &[u8], number: i64, b: &[u8]) -> Vec<u8> {
        Key::new(Keyspace::Images).bytes(a).signed(number).bytes(b).build()
    }

    proptest! {
        #[test]
        fn key_order_is_component_order(
            a in proptest::collection::vec(0_u8..3, 0..5), x in any::<i64>(),
            b in proptest::collection::vec(0_u8..3, 0..5), c in proptest::collection::vec(0_u8..3, 0..5),
            y in any::<i64>(), d in proptest::collection::vec(0_u8..3, 0..5),
        ) {
            prop_assert_eq!(
                build(&a, x, &b).cmp(&build(&c, y, &d)),
                (&a, x, &b).cmp(&(&c, y, &d))
            );
        }

        /// A scan of a prefix finds exactly the keys whose first component is the same.
        #[test]
        fn prefix_holds_equal_components_only(
            a in proptest::collection::vec(0_u8..3, 0..4), b in proptest::collection::vec(0_u8..3, 0..4),
        ) {
            let prefix = Key::new(Keyspace::Tags).bytes(&a).build();
            let end = crate::kv::prefix_end(&prefix).unwrap();
            let other = Key::new(Keyspace::Tags).bytes(&b).number(u64::MAX).build();
            prop_assert_eq!(prefix <= other && other < end, a == b);
        }

        #[test]
        fn keys_read_back(a in any::<Vec<u8>>(), x in any::<i64>(), text in ".*") {
            let key = Key::new(Keyspace::Tags).bytes(&a).signed(x).text(&text).number(7).build();
            let mut reader = KeyReader::new(Keyspace::Tags, &key).unwrap();
            prop_assert_eq!(reader.bytes().unwrap(), a);
            prop_assert_eq!(reader.signed().unwrap(), x);
            prop_assert_eq!(reader.text().unwrap(), text);
            prop_assert_eq!(reader.number().unwrap(), 7);
            prop_assert!(reader.number().is_none());
        }

        #[test]
        fn hostile_keys_do_not_panic(key in any::<Vec<u8>>()) {
            if let Some(mut reader) = KeyReader::new(Keyspace::Tags, &key) {
                let _ = reader.text();
                let _ = reader.number();
            }
        }
    }
}
