//! The CAs with which a cluster begins, and the edits that change who can connect.

use std::collections::BTreeSet;

use fastrand::Rng;

use crate::generator::pick;
use crate::story::{Authorities, Ca, CaFile, Http, TlsSection};
use crate::world::certificates::Side;

/// The `tls` section of one edit, and whether its URLs are https.
#[derive(Clone)]
pub(super) struct Stage {
    pub tls: TlsSection,
    pub has_https: bool,
}

/// The stages that a life goes through, in their order.
struct Stages(Vec<Stage>);

/// Returns the stage at which the cluster begins, and those that follow it.
pub(super) fn stages(rng: &mut Rng) -> Vec<Stage> {
    let mut stages = Stages(vec![first_stage(rng)]);
    if !stages.last().has_https {
        stages.add(|it| it.tls.http = Http::Unlisted);
        stages.add(|it| it.has_https = true);
        stages.add(|it| it.tls.http = Http::Closed);
    }
    for _ in 0..rng.u8(..3) {
        match rng.u8(..8) {
            0..4 => {
                stages.rotate(Side::Clients, ca_file(rng, &["old", "new", "new", "sibling+root"]));
            }
            4 => stages.separate_peers(ca_file(rng, &["peer", "peer", "new", "sibling"])),
            5 => stages.add(|it| it.tls.renew()),
            _ => {
                stages.trust_for_a_while(ca_file(rng, &["foreign", "foreign+new", "sibling+root"]));
            }
        }
    }
    stages.add_clients(&mut rng.clone().fork());
    stages.0
}

/// The CAs that the first hosts trust although the file does not list them, by `Side`.
pub(super) fn unlisted(rng: &mut Rng, first: &Stage) -> [BTreeSet<Ca>; 2] {
    let root = first.tls.clients.issuer().parent();
    let [clients, peers] = match rng.u8(..10) {
        _ if !first.has_https => [None, None],
        0 => [Some(Ca::Foreign), None],
        1 => [Some(Ca::Foreign); 2],
        2..5 => [root, root.filter(|_| first.tls.peers.is_none())],
        _ => [None, None],
    };
    [clients, peers].map(BTreeSet::from_iter)
}

/// An edit that must not get what it seems to ask for. The operator takes it back after one command.
pub(super) fn mistake(rng: &mut Rng, mut tls: TlsSection) -> TlsSection {
    let own = tls.of_mut(pick(rng, &Side::BOTH));
    match rng.u8(..3) {
        // A bundle in `ca` skips a stage.
        0 => own.ca.0.push(Ca::New),
        1 => own.ca = Ca::Foreign.into(),
        _ => own.ca = Ca::Peer.into(),
    }
    tls
}

fn first_stage(rng: &mut Rng) -> Stage {
    let ca = ca_file(rng, &["old", "old", "old", "brief", "brief", "team+root", "team", "root"]);
    let trust = Vec::from_iter((rng.u8(..8) == 0).then(|| Ca::Foreign.into()));
    let peers = (rng.u8(..5) == 0).then(|| Authorities { ca: Ca::Peer.into(), trust: Vec::new() });
    let has_https = rng.u8(..5) > 0;
    let http = if has_https { Http::Unlisted } else { Http::Only };
    let tls = TlsSection {
        clients: Authorities { ca, trust },
        peers,
        names: pick(rng, &[0, 0, 1, 2]),
        http,
        ..TlsSection::default()
    };
    Stage { tls, has_https }
}

fn ca_file(rng: &mut Rng, choices: &[&str]) -> CaFile {
    pick(rng, choices).parse().unwrap()
}

impl Stages {
    fn last(&self) -> &Stage {
        self.0.last().unwrap()
    }

    fn add(&mut self, edit: impl FnOnce(&mut Stage)) {
        let mut next = self.last().clone();
        edit(&mut next);
        self.0.push(next);
    }

    /// Turns `tls.admin` on at some stage, and lists an application, whose certificate follows a rotation or is forgotten.
    fn add_clients(&mut self, rng: &mut Rng) {
        let (first_with_admin, is_listed, follows) =
            (rng.usize(..3 * self.0.len()), rng.bool(), rng.bool());
        let mut ca = self.0[0].tls.clients.issuer().original();
        for (place, Stage { tls, .. }) in self.0.iter_mut().enumerate() {
            if follows {
                ca = tls.clients.issuer().original();
            }
            (tls.admin, tls.client) = (place >= first_with_admin / 2, is_listed.then_some(ca));
        }
    }

    /// Trusts the new CA, issues from it, and drops the old one.
    fn rotate(&mut self, side: Side, new: CaFile) {
        let old = self.last().tls.of(side).ca.clone();
        if old.0[0] == new.0[0] {
            return;
        }
        self.add(|it| it.tls.of_mut(side).trust.push(new.clone()));
        self.add(|it| {
            let own = it.tls.of_mut(side);
            own.trust.pop();
            own.trust.push(old);
            own.ca = new;
        });
        self.add(|it| _ = it.tls.of_mut(side).trust.pop());
    }

    fn separate_peers(&mut self, new: CaFile) {
        self.add(|it| it.tls.peers = Some(it.tls.of(Side::Peers).clone()));
        self.rotate(Side::Peers, new);
    }

    fn trust_for_a_while(&mut self, file: CaFile) {
        // The clients of an intermediate cannot be dropped while its root is trusted.
        if file.0[0].parent() != Some(self.last().tls.clients.issuer()) {
            self.add(|it| it.tls.clients.trust.push(file));
            self.add(|it| _ = it.tls.clients.trust.pop());
        }
    }
}
