//! The types of errors. `docs/reference/errors.md` explains each of them.

use super::names::names;

macro_rules! error_codes {
    ($($code:ident = $name:literal, $status:literal, $title:literal;)*) => {
        names! {
            /// Why a request failed: the last part of [`Problem::kind`](super::Problem::kind).
            ErrorCode { $(#[doc = concat!($title, ".")] $code = $name,)* }
        }

        impl ErrorCode {
            /// The [`Problem::kind`](super::Problem::kind) of errors with this code.
            pub const fn kind(self) -> &'static str {
                match self {
                    $(Self::$code => concat!("urn:kvs:problem:", $name),)*
                    Self::Unknown => "about:blank",
                }
            }

            /// The HTTP status code of these errors. Only that of `Consul` varies.
            pub const fn status(self) -> u16 {
                match self { $(Self::$code => $status,)* Self::Unknown => 500 }
            }

            /// The code as text.
            pub const fn title(self) -> &'static str {
                match self { $(Self::$code => $title,)* Self::Unknown => "Unknown error" }
            }
        }
    };
}

error_codes! {
    BodyBrokeOff = "body-broke-off", 400, "Incomplete body";
    Consul = "consul", 400, "Refused";
    CursorMalformed = "cursor-malformed", 400, "Malformed cursor";
    EdgeTooOld = "edge-too-old", 400, "Edge too old";
    HeaderMalformed = "header-malformed", 400, "Malformed header";
    JsonMalformed = "json-malformed", 400, "Malformed JSON";
    KeyMalformed = "key-malformed", 400, "Malformed key";
    QueryMalformed = "query-malformed", 400, "Malformed query";
    SessionInvalid = "session-invalid", 400, "Invalid session";
    CertificateUnmapped = "certificate-unmapped", 401, "Credentials required";
    CredentialsMalformed = "credentials-malformed", 401, "Credentials required";
    CredentialsMissing = "credentials-missing", 401, "Credentials required";
    IdentityUnmapped = "identity-unmapped", 401, "Credentials required";
    TokenAlgorithm = "token-algorithm", 401, "Credentials required";
    TokenAudience = "token-audience", 401, "Credentials required";
    TokenDisowned = "token-disowned", 401, "Credentials required";
    TokenExpired = "token-expired", 401, "Credentials required";
    TokenIssuer = "token-issuer", 401, "Credentials required";
    TokenKey = "token-key", 401, "Credentials required";
    TokenMalformed = "token-malformed", 401, "Credentials required";
    TokenNotYetValid = "token-not-yet-valid", 401, "Credentials required";
    TokenRevoked = "token-revoked", 401, "Credentials required";
    TokenSignature = "token-signature", 401, "Credentials required";
    TokenUser = "token-user", 401, "Credentials required";
    ForeignPage = "foreign-page", 403, "Cross-origin request";
    Mirrored = "mirrored", 403, "Owned by another store";
    ModeDenies = "mode-denies", 403, "Not allowed";
    NotHere = "not-here", 403, "Only from the local machine";
    ReadOnly = "read-only", 403, "Read-only mode";
    ScopeMissing = "scope-missing", 403, "Not allowed";
    ScopeNotHeld = "scope-not-held", 403, "Not allowed";
    SystemKey = "system-key", 403, "Reserved key";
    AccountUnknown = "account-unknown", 404, "No such account";
    ArchiveAbsent = "archive-absent", 404, "No such archive";
    BackupAbsent = "backup-absent", 404, "No such backup";
    DeploymentAbsent = "deployment-absent", 404, "No such deployment";
    KeyAbsent = "key-absent", 404, "No such key";
    MemberUnknown = "member-unknown", 404, "No such member";
    NoRoute = "no-route", 404, "No such route";
    NotAnEdge = "not-an-edge", 404, "Not an edge";
    RevisionAbsent = "revision-absent", 404, "No such revision";
    RuleAbsent = "rule-absent", 404, "No such rule";
    SiteUnknown = "site-unknown", 404, "No such site";
    SwitchedOff = "switched-off", 404, "Switched off";
    MethodNotAllowed = "method-not-allowed", 405, "Method not allowed";
    TooSlow = "too-slow", 408, "Too slow";
    AccountExists = "account-exists", 409, "Name in use";
    BackupRunning = "backup-running", 409, "Backup being made";
    Contended = "contended", 409, "Contended key";
    CursorUnknown = "cursor-unknown", 409, "Unknown cursor";
    DeploymentOvertaken = "deployment-overtaken", 409, "Deployed in between";
    Incomplete = "incomplete", 409, "Done only in part";
    MemberKept = "member-kept", 409, "Not forgotten";
    MemberUnreachable = "member-unreachable", 409, "Member does not answer";
    NotAMember = "not-a-member", 409, "Not a member";
    NotInvited = "not-invited", 409, "Not invited";
    NotUpgraded = "not-upgraded", 409, "Not upgraded";
    NothingToRejoin = "nothing-to-rejoin", 409, "Nothing to join";
    OnlyMember = "only-member", 409, "Only member";
    PastUnknown = "past-unknown", 409, "Past not known";
    PrefixManaged = "prefix-managed", 409, "Managed by other deployments";
    ReadOnlyConfigured = "read-only-configured", 409, "Read-only by configuration";
    SiteStays = "site-stays", 409, "Site cannot leave";
    StillInvited = "still-invited", 409, "Still an edge";
    UpgradeNeeded = "upgrade-needed", 409, "Upgrade needed";
    ConditionFailed = "condition-failed", 412, "Condition failed";
    TargetExists = "target-exists", 412, "Key exists";
    TooLarge = "too-large", 413, "Too large";
    ContentTypeMalformed = "content-type-malformed", 415, "Malformed content type";
    ContentTypeNotTaken = "content-type-not-taken", 415, "Unsupported content type";
    ContentWrong = "content-wrong", 422, "Invalid content";
    PatchImpossible = "patch-impossible", 422, "Impossible patch";
    SchemaViolated = "schema-violated", 422, "Schema violated";
    TooManyRequests = "too-many-requests", 429, "Too many requests";
    HeadersTooLarge = "headers-too-large", 431, "Headers too large";

    Damaged = "damaged", 500, "Damaged data";
    Internal = "internal", 500, "Internal error";
    BackupPlace = "backup-place", 502, "Backup storage failed";
    AccountsNotKnown = "accounts-not-known", 503, "Accounts not loaded yet";
    BackupUnpacking = "backup-unpacking", 503, "Backup being unpacked";
    Departing = "departing", 503, "Leaving the cluster";
    HubBusy = "hub-busy", 503, "Hub busy";
    IssuerUnreachable = "issuer-unreachable", 503, "Issuer not reachable";
    NoSigningKey = "no-signing-key", 503, "No signing key";
    NotCopied = "not-copied", 503, "Not copied yet";
    NotInSync = "not-in-sync", 503, "Not in sync";
    NotReady = "not-ready", 503, "Not ready";
    QueueFull = "queue-full", 503, "Queue full";
    SessionBehind = "session-behind", 503, "Behind this session";
    Stopping = "stopping", 503, "Stopping";
    Syncing = "syncing", 503, "Not caught up";
    TlsRequired = "tls-required", 503, "TLS required";
    TooFewNodes = "too-few-nodes", 503, "Too few nodes";
    TooFewSites = "too-few-sites", 503, "Too few sites";
    TooManyStreams = "too-many-streams", 503, "Too many streams";
    Twin = "twin", 503, "Two processes of one node";
    DiskFull = "disk-full", 507, "Disk full";
    QuotaExceeded = "quota-exceeded", 409, "Quota exceeded";
    Held = "held", 409, "Held by a rollback";
}
