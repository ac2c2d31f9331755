//! The repairs that people try without etcdplan, and what etcd makes of them.

use std::rc::Rc;

use etcdplan::internal::{ListedMember, Role, Urls};

use crate::story::{Entry, Repair, RepairKind};
use crate::world::{Data, Host, NETWORK, Power, Settings, Wal, World, host_number};

/// The host of a typo has this much more than the number that was meant.
const TYPO: u8 = 100;

impl World {
    /// `None`: the host is off, there is nothing to work on, or etcd has refused.
    pub fn repair(&mut self, Repair { kind, host: number }: Repair) -> Option<()> {
        self.was_meddled_with = true;
        let other = |has_it: fn(&Host) -> bool| {
            let mut others = self.hosts.iter().filter(|(other, _)| **other != number);
            others.find(|(_, host)| host.power == Power::On && has_it(host)).map(|it| it.1.clone())
        };
        let with_data = other(|host| host.data.is_some() && !host.is_data_hidden());
        let with_settings = other(|host| host.stored.is_some());
        let host = Some(self.host(number)).filter(|host| host.power == Power::On);
        match kind {
            RepairKind::MemberRemove => self.remove_by_hand(number)?,
            RepairKind::MemberAdd | RepairKind::MemberAddTypo | RepairKind::MemberAddHttp => {
                host?;
                self.add_by_hand(number, kind)?;
            }
            RepairKind::DeleteData => *data_at_rest(host?)? = None,
            RepairKind::DeleteWal => data_at_rest(host?)?.as_mut()?.wal = Wal::Deleted,
            RepairKind::CopyData => {
                let data = with_data?.data?;
                let listed = data.replica.member(data.member).map(|it| it.peer_urls.first_host());
                let copy = Data { is_copy: listed.map(host_number) != Some(number), ..data };
                *data_at_rest(host?)? = Some(copy);
            }
            RepairKind::CopySettings => host?.stored = with_settings?.stored,
            RepairKind::StateNew => host?.stored.as_mut()?.token = Some(String::new()),
            RepairKind::Alone => {
                let stored = host?.stored.as_mut()?;
                stored.initial_cluster = vec![(stored.name.clone(), stored.peer_urls.clone())];
                stored.token = Some(String::new());
            }
            RepairKind::ForceNewCluster => host?.stored.as_mut()?.forces_new_cluster = true,
            RepairKind::Start => {
                let host = host.filter(|host| host.stored.is_some())?;
                (host.process, host.starts_at_boot) = (None, true);
                let _ = self.launch(number);
            }
        }
        self.settle();
        Some(())
    }

    /// etcd removes a member that serves only if the others keep a quorum.
    fn remove_by_hand(&mut self, number: u8) -> Option<()> {
        let replica = Rc::clone(self.leading()?);
        let is_there =
            |member: &&ListedMember| host_number(member.peer_urls.first_host()) == number;
        let id = replica.members.iter().find(is_there)?.id;
        let staying = || replica.voters().filter(|voter| voter.id != id);
        let serving = staying().filter(|voter| self.serves(replica.cluster, voter.id));
        (serving.count() > staying().count() / 2).then_some(())?;
        self.commit(|replica| {
            replica.members.retain(|member| member.id != id);
            replica.removed.insert(id);
        })
    }

    /// The host gets its settings even if etcd refuses the member: a voter is down, or the URL is taken.
    fn add_by_hand(&mut self, number: u8, kind: RepairKind) -> Option<()> {
        let replica = Rc::clone(self.leading()?);
        let model = self.hosts[&self.leader()?].stored.clone()?;
        let own = Entry { has_tls: model.has_tls(), ..Entry::new(number) };
        let typed = match kind {
            RepairKind::MemberAddTypo => Entry { host: number + TYPO, ..own },
            RepairKind::MemberAddHttp => Entry { has_tls: false, ..own },
            _ => own,
        };
        let [peer_urls, client_urls, typed] =
            [own.peer_url(NETWORK), own.client_url(NETWORK), typed.peer_url(NETWORK)]
                .map(|url| Urls::observed(&[url]));
        let others = replica.members.iter().filter(|member| member.peer_urls != peer_urls);
        let others =
            others.filter_map(|member| Some((member.name.clone()?, member.peer_urls.clone())));
        self.host(number).stored = Some(Settings {
            name: own.name().into(),
            initial_cluster: others.chain([(own.name().into(), peer_urls.clone())]).collect(),
            peer_urls,
            client_urls,
            quota: model.quota,
            heartbeat: model.heartbeat,
            token: None,
            forces_new_cluster: false,
            access: <_>::default(),
        });
        let is_healthy = replica.voters().all(|voter| self.serves(replica.cluster, voter.id));
        (is_healthy && replica.members.iter().all(|member| member.peer_urls != typed))
            .then_some(())?;
        self.host(number + TYPO).power = Power::Gone;
        let id = self.new_member_id();
        let new =
            ListedMember { id, peer_urls: typed, role: Role::Voter, ..ListedMember::default() };
        self.commit(|replica| replica.members.push(new))
    }
}

/// People stop etcd before they touch its files. They do not find the files on a disk that is not mounted.
fn data_at_rest(host: &mut Host) -> Option<&mut Option<Data>> {
    host.process = None;
    (!host.is_data_hidden()).then_some(&mut host.data)
}

impl Settings {
    pub fn has_tls(&self) -> bool {
        self.peer_urls.iter().chain(&self.client_urls).all(|url| url.as_str().starts_with("https"))
    }
}
