//! The rights that scopes grant.

use std::fmt;

crate::named! {
    /// Every admin route and every access to keys needs one. The numbers are part of the audit log's
    /// format: never change or reuse one.
    #[repr(u8)]
    Right {
        /// Read keys, their metadata, history and changes.
        Read(1) = "read",
        /// Create and change keys and their metadata.
        Write(2) = "write",
        /// Delete keys or shorten their TTL.
        Delete(3) = "delete",
        CreateUsers(10) = "admin:users:create",
        /// See users, and explain their access.
        ReadUsers(11) = "admin:users:read",
        UpdateUsers(12) = "admin:users:update",
        DeleteUsers(13) = "admin:users:delete",
        CreateGroups(20) = "admin:groups:create",
        /// See groups and their members.
        ReadGroups(21) = "admin:groups:read",
        /// Change groups and their members.
        UpdateGroups(22) = "admin:groups:update",
        DeleteGroups(23) = "admin:groups:delete",
        CreateTokens(30) = "admin:tokens:create",
        /// See the properties of tokens, never the tokens themselves.
        ReadTokens(31) = "admin:tokens:read",
        RevokeTokens(32) = "admin:tokens:revoke",
        /// Read keys regardless of permission bits.
        ReadResources(40) = "admin:resources:read",
        /// Change keys, owners and metadata regardless of permission bits.
        UpdateResources(41) = "admin:resources:update",
        ReadCluster(50) = "admin:cluster:read",
        UpdateCluster(51) = "admin:cluster:update",
        CreateBackups(60) = "admin:backups:create",
        ReadBackups(61) = "admin:backups:read",
        DeleteBackups(62) = "admin:backups:delete",
        /// Equivalent to reading everything.
        DownloadBackups(63) = "admin:backups:download",
        ReadAudit(70) = "admin:audit:read",
    }
}

impl Right {
    pub fn all() -> impl Iterator<Item = Self> {
        Self::ALL.into_iter()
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
