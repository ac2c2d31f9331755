//! Finds a member by its process and its ids, if it runs in another directory or unit than the file names.

use crate::live::drivers::ssh::probe::ProbeTarget;
use crate::live::drivers::ssh::probe::installation::Installation;
use crate::live::drivers::ssh::probe::inventory::HostInventory;
use crate::live::drivers::ssh::probe::parse::{DataAndWalDirs, RawDirectory};
use crate::model::evidence::hosts::{DataDirectory, DataState, LocationField, LocationMismatch};

/// A member that runs in a different unit or directory than the topology file specifies.
pub(super) struct DisplacedMember {
    /// The member at the location where it currently runs.
    pub in_use: ProbeTarget,
    /// The new member that would replace this one, in the unit and directories that the topology file specifies.
    pub successor: ProbeTarget,
    pub differences: Vec<LocationMismatch>,
    /// Other data that already occupies the directories that the member should move to.
    pub obstacle: Option<DataDirectory>,
}

impl ProbeTarget {
    /// Returns the target for a search of the whole host, unless the file names no location or there is no member yet.
    fn anywhere(&self) -> Option<Self> {
        let is_located =
            self.supervisor.is_some() || self.data_dir.is_some() || self.wal_dir.is_some();
        (is_located && self.member.is_some()).then(|| self.without_location())
    }

    fn data_without_wal(&self) -> Option<DataAndWalDirs> {
        Some(DataAndWalDirs { data: self.data_dir.clone()?, wal: None })
    }
}

impl HostInventory<'_> {
    /// Returns the extra directories to read, to find a member that is not where the topology file says.
    pub(super) fn other_places(&self, target: &ProbeTarget) -> Vec<DataAndWalDirs> {
        let Some(anywhere) = target.anywhere() else { return Vec::new() };
        self.candidates(&anywhere).into_iter().chain(target.data_without_wal()).collect()
    }

    /// Compares where a member runs with the file's unit and directories. Returns `None` if they agree, the file names
    /// none of them, or the member is not found.
    pub(super) fn displaced(&self, target: &ProbeTarget) -> Option<DisplacedMember> {
        let anywhere = target.anywhere()?;
        let found = self.find_member(&anywhere, None);
        let is_own = |directory: &&RawDirectory| {
            directory.data.owner.is_some_and(|owner| target.owners.contains(&owner.member))
        };
        let actual = self.directories.get(&found.directories)?;
        let process = self.process_on(actual);
        let named = self.directories.get(&target.directories_or(found.directories.clone()))?;

        // Somebody may have copied the data of a stopped member, so that it can start at the file's location.
        let is_moved = process.is_none() && is_own(&named) && named.database.is_some();
        // Once a member is removed, its data may be renamed already. Its settings still say where it ran.
        let is_known =
            if target.is_removed { !found.is_guess } else { is_own(&actual) && !is_moved };
        if !is_known {
            return None;
        }

        let is_same_data = named.data.real_path == actual.data.real_path
            || (actual.database.is_some() && named.database == actual.database);
        // Which wrapper runs a container is only a guess, and the file may correct it.
        let unit = found.installation.as_ref().filter(|own| {
            process.is_some_and(|it| own.has(it) || (own.is_understood() && own.supervises(it)))
        });
        let other_unit =
            unit.filter(|own| target.supervisor.iter().any(|name| !own.is_called(name)));

        let in_use = [
            (
                LocationField::DataDir,
                &target.data_dir,
                (!is_same_data).then_some(&*actual.data.path),
            ),
            (
                LocationField::WalDir,
                &target.wal_dir,
                (named.real_wal != actual.real_wal).then_some(&*actual.real_wal),
            ),
            (LocationField::Unit, &target.supervisor, other_unit.map(Installation::name)),
        ];
        let differences = in_use.into_iter().filter_map(|(field, in_file, in_use)| {
            Some(LocationMismatch { field, in_use: in_use?.to_owned(), in_file: in_file.clone()? })
        });
        let differences: Vec<_> = differences.collect();

        let differs = |field| differences.iter().any(|difference| difference.field == field);
        let mut destinations = Vec::new();
        if differs(LocationField::DataDir)
            && let Some(paths) = target.data_without_wal()
            && let Some(new_data) = self.directories.get(&paths)
        {
            destinations.push(new_data);
        }
        // The state of `named` may be that of the member's own database, whose WAL is not there.
        if differs(LocationField::WalDir) && named.data.state != DataState::WithoutLog {
            destinations.push(named);
        }
        let obstacle = destinations.into_iter().find(|it| it.data.state != DataState::Empty);

        let DataAndWalDirs { data, wal } = target.directories_or(found.directories.clone());
        let successor = ProbeTarget {
            member: None,
            owners: Vec::new(),
            supervisor: target
                .supervisor
                .clone()
                .or(found.installation.as_ref().map(|own| own.name().to_owned())),
            data_dir: Some(data),
            wal_dir: wal,
            ..target.clone()
        };
        let in_use = ProbeTarget {
            supervisor: if other_unit.is_some() { None } else { target.supervisor.clone() },
            ..anywhere
        };

        let obstacle = obstacle.map(|found| found.data.clone());
        (!differences.is_empty()).then_some(DisplacedMember {
            in_use,
            successor,
            differences,
            obstacle,
        })
    }
}
