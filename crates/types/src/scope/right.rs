//! The rights that scopes grant.

use std::fmt;

/// Every admin route and every access to keys needs one. The numbers are part of the audit log's
/// format: never change or reuse one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(u8)]
pub enum Right {
    /// Read keys, their metadata, history and changes.
    Read = 1,
    /// Create and change keys and their metadata.
    Write = 2,
    /// Delete keys or shorten their TTL.
    Delete = 3,
    CreateUsers = 10,
    /// See users, and explain their access.
    ReadUsers = 11,
    UpdateUsers = 12,
    DeleteUsers = 13,
    CreateGroups = 20,
    /// See groups and their members.
    ReadGroups = 21,
    /// Change groups and their members.
    UpdateGroups = 22,
    DeleteGroups = 23,
    CreateTokens = 30,
    /// See the properties of tokens, never the tokens themselves.
    ReadTokens = 31,
    RevokeTokens = 32,
    /// Read keys regardless of permission bits.
    ReadResources = 40,
    /// Change keys, owners and metadata regardless of permission bits.
    UpdateResources = 41,
    ReadCluster = 50,
    UpdateCluster = 51,
    CreateBackups = 60,
    ReadBackups = 61,
    DeleteBackups = 62,
    /// Equivalent to reading everything.
    DownloadBackups = 63,
    ReadAudit = 70,
}

/// In the order of the documentation.
const NAMES: [(Right, &str); 23] = [
    (Right::Read, "read"),
    (Right::Write, "write"),
    (Right::Delete, "delete"),
    (Right::CreateUsers, "admin:users:create"),
    (Right::ReadUsers, "admin:users:read"),
    (Right::UpdateUsers, "admin:users:update"),
    (Right::DeleteUsers, "admin:users:delete"),
    (Right::CreateGroups, "admin:groups:create"),
    (Right::ReadGroups, "admin:groups:read"),
    (Right::UpdateGroups, "admin:groups:update"),
    (Right::DeleteGroups, "admin:groups:delete"),
    (Right::CreateTokens, "admin:tokens:create"),
    (Right::ReadTokens, "admin:tokens:read"),
    (Right::RevokeTokens, "admin:tokens:revoke"),
    (Right::ReadResources, "admin:resources:read"),
    (Right::UpdateResources, "admin:resources:update"),
    (Right::ReadCluster, "admin:cluster:read"),
    (Right::UpdateCluster, "admin:cluster:update"),
    (Right::CreateBackups, "admin:backups:create"),
    (Right::ReadBackups, "admin:backups:read"),
    (Right::DeleteBackups, "admin:backups:delete"),
    (Right::DownloadBackups, "admin:backups:download"),
    (Right::ReadAudit, "admin:audit:read"),
];

impl Right {
    pub fn all() -> impl Iterator<Item = Self> {
        NAMES.iter().map(|(right, _)| *right)
    }

    /// As in scopes and error responses.
    pub fn name(self) -> &'static str {
        NAMES.iter().find(|(right, _)| *right == self).map_or("", |(_, name)| name)
    }

    pub fn named(name: &str) -> Option<Self> {
        NAMES.iter().find(|(_, known)| *known == name).map(|(right, _)| *right)
    }

    pub fn from_code(code: u8) -> Option<Self> {
        Self::all().find(|right| right.code() == code)
    }

    pub const fn code(self) -> u8 {
        self as u8
    }

    /// Whether a scope may limit the right to a prefix of keys.
    pub const fn is_limitable(self) -> bool {
        matches!(
            self,
            Self::Read | Self::Write | Self::Delete | Self::ReadResources | Self::UpdateResources
        )
    }
}

impl fmt::Display for Right {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
