//! What a story's file and flags mean to the engine.

use crate::story::{
    Authorities, CaFile, Driver, File, Flags, Http, Policy, Site, Switch, TlsSection, release,
};
use crate::world::certificates::Side;
use crate::world::{HEARTBEAT, NETWORK, Power, QUOTA, World};
use etcdplan::internal::{
    Backup, BackupFacts, ChangeRequest, Finding, Name, PlanTask, RecoveryEvidence, Requests, Size,
    Topology, UpkeepRequest,
};

pub(super) fn task(flags: &Flags, topology: &Topology) -> PlanTask {
    let names = |names: &[String]| -> Vec<Name> {
        if names == ["all"] {
            return topology.members.iter().map(|entry| entry.name.clone()).collect();
        }
        names.iter().map(|name| name.as_str().into()).collect()
    };
    if flags.has(Switch::Destroy) {
        return PlanTask::Destroy;
    }
    if flags.has(Switch::FreeSpace) {
        return PlanTask::Upkeep(UpkeepRequest::FreeSpace);
    }
    if !flags.defragment.is_empty() {
        let members = (flags.defragment != ["all"]).then(|| names(&flags.defragment));
        return PlanTask::Upkeep(UpkeepRequest::Defragment { members, if_free: None });
    }
    PlanTask::Change(ChangeRequest {
        members: Requests {
            restart: names(&flags.restart).into_iter().chain(names(&flags.reboot)).collect(),
            replace: names(&flags.replace).into_iter().collect(),
        },
        reboots: !flags.reboot.is_empty(),
        downgrade: flags.has(Switch::Downgrade),
        bootstrap: flags.has(Switch::Bootstrap),
        ..ChangeRequest::default()
    })
}

/// What the flags of `recover` name: the newest backup, and the members whose hosts are gone.
pub(super) fn named_remains(flags: &Flags, world: &World) -> Result<RecoveryEvidence, Finding> {
    let mut remains = RecoveryEvidence::default();
    let is_gone = |address: &str| {
        world
            .hosts
            .get(&crate::world::host_number(address))
            .is_some_and(|host| host.power == Power::Gone)
    };
    let listed = world.newest().into_iter().flat_map(|replica| &replica.members);
    let lost = listed.filter(|member| {
        is_gone(member.peer_urls.first_host()) && world.host_with_data_of(member.id).is_none()
    });
    remains.survey.lost = lost
        .map(|member| member.name.clone().unwrap_or_else(|| member.id.to_string().into()))
        .collect();
    if flags.has(Switch::Backup) {
        let (path, replica) =
            world.backups.last().ok_or_else(|| Finding::error("E0130", "there is no backup"))?;
        remains.accepts_foreign_backup = flags.has(Switch::ForeignBackup);
        let members = replica.members.iter().filter(|_| !remains.accepts_foreign_backup);
        let (path, members) = (path.clone(), members.cloned().collect());
        remains.survey.backup = Some(Backup {
            sha256: format!("{:064}", world.backups.len()),
            path,
            index: replica.index,
            members,
        });
        let version = Some(release(replica.version));
        remains.backup = Some(BackupFacts {
            has_authentication: false,
            keys: None,
            taken_at: None,
            revision: replica.revision(),
            version,
            size: Size(replica.in_use()),
            is_downgrading: replica.downgrade.is_some(),
        });
    }
    Ok(remains)
}

pub(super) fn load(file: &File, site: &Site) -> Topology {
    let driver = match site.driver {
        _ if site.refreshes() => return load_over_ssh(file, site),
        Driver::Process => "{ kind: process }",
        Driver::Exec if site.policies.contains(&Policy::NoPutAside) => {
            "{ kind: exec, exec: { start: [o], stop: [o], restart: [o], moveData: [o], wipe: [o], check: [o], restore: [o] } }"
        }
        Driver::Exec => {
            "{ kind: exec, exec: { start: [o], stop: [o], restart: [o], moveData: [o], wipe: [o], check: [o], putAside: [o], restore: [o] } }"
        }
    };
    load_with(file, site, driver)
}

/// `doctor` reads the hosts over ssh, whatever driver the file has.
pub(super) fn load_over_ssh(file: &File, site: &Site) -> Topology {
    load_with(file, site, "{ kind: ssh }")
}

fn load_with(file: &File, site: &Site, driver: &str) -> Topology {
    let backup = [(Policy::Backup, ", backupDir: backups"), (Policy::NoBackup, ", backup: none")];
    let backup = backup.iter().filter(|(policy, _)| site.policies.contains(policy));
    let backup: String = backup.map(|(_, field)| *field).collect();
    let env = [(QUOTA, file.quota_bytes()), (HEARTBEAT, file.heartbeat)].into_iter();
    let env = env.filter_map(|(setting, value)| Some(format!("{setting}: \"{}\"", value?)));
    // A run that ends the quorum cannot release its lock, and the revert must outlast that lease.
    let step_timeout = if site.poison.is_some() { "24s" } else { "12s" };
    let text = format!(
        "apiVersion: etcdplan/v2\ncluster: {{ name: life, version: \"{}\" }}\ndriver: {driver}\n\
         host: {{ env: {{ {} }} }}\n\
         policy: {{ allowEvenVoters: true, stepTimeout: {step_timeout}, wipeRemoved: {}{backup} }}\n{}{}",
        release(file.minor),
        env.collect::<Vec<_>>().join(", "),
        site.policies.contains(&Policy::WipeRemoved),
        file.members_yaml(NETWORK),
        if site.provisions { sections(&file.tls) } else { String::new() },
    );
    let mut topology = etcdplan::internal::load("life.yaml", text.as_bytes())
        .unwrap_or_else(|why| panic!("{text}\n{why:?}"))
        .topology;
    // `load` reads no other file.
    if let Some(tls) = &mut topology.tls {
        let files = Side::BOTH.into_iter().flat_map(|side| file.tls.of(side).files());
        tls.certificates = files.map(|it| (it.path(), it.to_pem())).collect();
    }
    for client in &mut topology.clients {
        client.files.certificate = file.tls.client.map(|ca| ca.application().to_owned());
    }
    topology
}

fn sections(tls: &TlsSection) -> String {
    let install = "install: { from: releases }\n";
    if tls.http == Http::Only {
        return install.to_owned();
    }

    let fields = |own: &Authorities| {
        let trust: Vec<_> = own.trust.iter().map(CaFile::path).collect();
        format!("ca: {}, caKey: {}.key, trust: {trust:?}", own.ca.path(), own.issuer().original())
    };
    let peer = tls.peers.as_ref().map_or_default(|own| format!(", peer: {{ {} }}", fields(own)));
    let names: Vec<_> = tls.names().collect();
    let admin = if tls.admin { ", admin: true" } else { "" };
    let clients =
        tls.client.map_or_default(|ca| format!("clients: [{{ name: app, cert: {ca}/app.crt }}]\n"));
    format!(
        "{install}tls: {{ {}, names: {names:?}{peer}{admin} }}\n{clients}",
        fields(&tls.clients)
    )
}
