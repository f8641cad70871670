//! The kinds of problems of a node. `docs/reference/errors.md` explains each of them.

use super::names::names;

macro_rules! codes {
    ($($code:ident = $name:literal, $severity:ident, $stops:ident;)*) => {
        names! {
            /// What is wrong with a node. Problems of the same severity are listed in this order.
            ProblemCode { $($code = $name,)* }
        }

        impl ProblemCode {
            /// The severity that nodes of this release report.
            pub const fn severity(self) -> Severity {
                match self { $(Self::$code => Severity::$severity,)* Self::Unknown => Severity::Unknown }
            }

            /// What the problem stops in nodes of this release.
            pub const fn stops(self) -> Stops {
                match self { $(Self::$code => Stops::$stops,)* Self::Unknown => Stops::Unknown }
            }
        }
    };
}

// Each line has the name in the API, which never changes, the severity, and what the problem stops.
codes! {
    Twin = "twin", Critical, Writes;
    TwinElsewhere = "twin-elsewhere", Warning, Nothing;
    Left = "left", Warning, Serving;
    Waiting = "waiting", Warning, Serving;
    Syncing = "syncing", Note, Serving;
    Draining = "draining", Note, Nothing;
    ReadOnly = "read-only", Note, Nothing;
    Unresponsive = "unresponsive", Critical, Nothing;

    DiskHung = "disk-hung", Critical, Serving;
    DiskFailing = "disk-failing", Critical, Serving;
    DiskFull = "disk-full", Critical, Writes;
    DiskNearlyFull = "disk-nearly-full", Warning, Nothing;
    DiskSlow = "disk-slow", Warning, Nothing;
    MemoryShort = "memory-short", Warning, Nothing;
    LogStalled = "log-stalled", Warning, Nothing;
    StoreDamaged = "store-damaged", Critical, Replication;
    ClusterFileDamaged = "cluster-file-damaged", Critical, Nothing;
    StoreKept = "store-kept", Warning, Nothing;
    BackupFailed = "backup-failed", Warning, Nothing;
    BackupOverdue = "backup-overdue", Warning, Nothing;
    BackupSkipped = "backup-skipped", Warning, Nothing;

    ClockWrong = "clock-wrong", Warning, Nothing;
    ClockJumped = "clock-jumped", Warning, Nothing;
    ClocksDiffer = "clocks-differ", Warning, Nothing;
    TimestampsAhead = "timestamps-ahead", Warning, Nothing;

    CutOff = "cut-off", Critical, Replication;
    FoundedApart = "founded-apart", Critical, Replication;
    PeerRefused = "peer-refused", Critical, Replication;
    SeedOfOtherCluster = "seed-of-other-cluster", Warning, Nothing;
    PeerDisk = "peer-disk", Warning, Replication;
    PeerUnreachable = "peer-unreachable", Warning, Replication;
    PeerImpaired = "peer-impaired", Warning, Replication;
    PeerOutOfSync = "peer-out-of-sync", Warning, Replication;
    PeerSyncing = "peer-syncing", Note, Nothing;

    SiteUnreachable = "site-unreachable", Critical, Replication;
    SiteLagging = "site-lagging", Warning, Nothing;
    LinkDown = "link-down", Warning, Nothing;
    SeedAtOtherSite = "seed-at-other-site", Warning, Nothing;
    SecretsDiffer = "secrets-differ", Note, Nothing;
    MirrorFailing = "mirror-failing", Warning, Replication;
    MirrorStarting = "mirror-starting", Note, Replication;

    CertificateExpired = "certificate-expired", Critical, Nothing;
    CertificateExpiring = "certificate-expiring", Warning, Nothing;
    CertificateNotYetValid = "certificate-not-yet-valid", Warning, Nothing;
    AuthorityExpired = "authority-expired", Warning, Nothing;
    AuthorityExpiring = "authority-expiring", Warning, Nothing;
    RevocationListExpired = "revocation-list-expired", Warning, Nothing;
    EdgeTokenExpired = "edge-token-expired", Critical, Nothing;
    EdgeTokenExpiring = "edge-token-expiring", Warning, Nothing;
    CredentialExpiring = "credential-expiring", Warning, Nothing;
    EnrolmentExpiring = "enrolment-expiring", Note, Nothing;
    PlainHttp = "plain-http", Warning, Nothing;
    IssuerUnreachable = "issuer-unreachable", Warning, Nothing;
    LoadFailed = "load-failed", Warning, Nothing;
    RestartNeeded = "restart-needed", Note, Nothing;

    AuditTampered = "audit-tampered", Critical, Nothing;
    AuditRewritten = "audit-rewritten", Critical, Nothing;
    AuditArchiveDamaged = "audit-archive-damaged", Warning, Nothing;
    AuditSilent = "audit-silent", Warning, Nothing;
    AuditFillsDisk = "audit-fills-disk", Warning, Nothing;
    AuditArchiveMissing = "audit-archive-missing", Note, Nothing;
    AuditIncomplete = "audit-incomplete", Note, Nothing;
    AuditNearLimit = "audit-near-limit", Note, Nothing;

    RemoteFault = "remote-fault", Warning, Nothing;
    EdgesSilent = "edges-silent", Note, Nothing;
    EdgesKeepLostValues = "edges-keep-lost-values", Note, Nothing;

    QuotaNearlyReached = "quota-nearly-reached", Warning, Nothing;
    ShareUsedUp = "share-used-up", Warning, Nothing;
    OpenFilesShort = "open-files-short", Warning, Nothing;
    CredentialExpired = "credential-expired", Warning, Nothing;
}

names! {
    /// How urgent a problem is, worst first.
    Severity {
        /// Requires action now.
        Critical = "critical",
        /// Can wait until working hours.
        Warning = "warning",
        /// Part of normal operation. It fires no alert, and does not degrade a `KvsCluster`.
        Note = "note",
    }
}

names! {
    /// What does not work because of a problem, although no administrator has turned it off. This only describes the problem:
    /// the list itself stops nothing.
    Stops {
        Serving = "serving",
        Writes = "writes",
        Replication = "replication",
        /// Nodes omit the field instead.
        Nothing = "nothing",
    }
}
