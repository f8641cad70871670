//! Raises the [format](crate::format) that the cluster writes: when an administrator asks, or for a member that is behind.

use super::{Effect, Engine, Host, Now, Phase, UpgradeError};
use crate::format::Format;
use crate::members::Member;

impl Engine {
    /// Writes the record of this node's format if a peer writes an earlier one, which it does until the record arrives.
    ///
    /// A peer is accepted only if it reads this format. So nothing has to wait for other members, and a cluster in which
    /// no member is behind writes no record.
    pub(super) fn raise_members_behind<H: Host>(&mut self, host: &mut H) -> Result<(), H::Error> {
        let present = host.format();
        let may_write = self.phase() == Phase::Serving
            && self.leaving.is_none()
            && self.disk_fault.is_none()
            && self.has_compared_clock;
        let mut hellos = self.peers.values().filter_map(|peer| peer.hello.as_ref());
        // A peer sends no new hello when it follows the record.
        if may_write
            && self.recorded_format != Some(present)
            && hellos.any(|hello| hello.phase.has_data() && hello.format < present.number())
        {
            self.record_format(present, host)?;
        }
        Ok(())
    }

    /// Makes the cluster write in the newest format that every member reads.
    pub(super) fn upgrade_format<H: Host>(
        &mut self,
        now: Now,
        host: &mut H,
    ) -> Result<(), H::Error> {
        let present = host.format();
        let is_later = |format: &Format| present < *format && *format <= self.config.newest_format;
        let later = Format::ALL.into_iter().filter(is_later);
        let newest = later.clone().rfind(|format| self.check_upgrade(*format, now).is_ok());
        let upgraded = match (newest, later.min()) {
            (Some(format), _) => self.record_format(format, host).map(|()| Ok(format))?,
            // If members read none of them, the refusal is about the next one.
            (None, Some(next)) => self.check_upgrade(next, now).map(|()| present),
            (None, None) => Ok(present),
        };
        self.effects.push(Effect::UpgradeResult(upgraded));
        Ok(())
    }

    fn record_format<H: Host>(&mut self, format: Format, host: &mut H) -> Result<(), H::Error> {
        host.raise_format(format)?;
        self.recorded_format = Some(format);
        Ok(())
    }

    fn check_upgrade(&self, next: Format, now: Now) -> Result<(), UpgradeError> {
        let me = self.config.node;
        if !self.members.is_joined(me) || self.leaving.is_some() {
            return Err(UpgradeError::NotAMember);
        }
        let mut others = self.members.joined().filter(|member| member.node != me);
        others.try_for_each(|member| self.check_member_format(member, next, now))
    }

    fn check_member_format(
        &self,
        member: &Member,
        next: Format,
        now: Now,
    ) -> Result<(), UpgradeError> {
        let met = self.peers.get(&member.node).filter(|peer| peer.reachable);
        let hello = met.and_then(|peer| peer.hello.as_ref());
        let record = self.members.node(member.node).filter(|_| self.is_remote(member.node));
        // The record of a member that is away may be older than a return to the previous release.
        let record = record.filter(|_| self.is_reachable(member.node, now));
        let newest = hello.map(|hello| hello.newest_format);
        match newest.or(record.map(|record| record.newest_format)) {
            None => Err(UpgradeError::Unreachable(member.name.clone())),
            Some(newest) if newest >= next.number() => Ok(()),
            Some(newest) => Err(UpgradeError::Older { name: member.name.clone(), newest }),
        }
    }
}
