//! Whether etcd can read its certificates, and whether peers and clients will accept them.

use std::collections::BTreeSet;

use crate::base::finding::{Code, Finding};
use crate::base::help::{HintTask, StockHint};
use crate::base::url::{Url, Urls};
use crate::model::etcd_config::{SettingName, SystemdCredential, urls};
use crate::model::evidence::hosts::{Certificate, CheckedKeyPair, FileState};
use crate::model::evidence::peer_certificates::PeerCertificateDefect;
use crate::plan::start_settings::{files, key_pairs, names_a_file};
use crate::planner::host_readiness::start_obstacles::{StartContext, as_warning};

pub(super) const PEER: &str = "ETCD_PEER_CERT_FILE";
pub(super) const SERVER: &str = "ETCD_CERT_FILE";
/// The certificate that a member presents when it connects to a peer. The default is its peer certificate.
pub(super) const PEER_CLIENT: &str = "ETCD_PEER_CLIENT_CERT_FILE";

/// Refuses an https listener that has neither a certificate nor automatic TLS, because etcd would exit.
pub(super) fn are_configured(start: &StartContext<'_>) -> Vec<Finding> {
    let sides = [
        ("ETCD_LISTEN_PEER_URLS", PEER, "ETCD_PEER_AUTO_TLS"),
        ("ETCD_LISTEN_CLIENT_URLS", SERVER, "ETCD_AUTO_TLS"),
    ];
    let lacking = sides.into_iter().filter(|(listen, certificate, automatic)| {
        start.facts.stored.is_some()
            && urls(start.values, &SettingName::named(listen)).iter().any(Url::is_https)
            && start.get(certificate).is_none()
            && !start.get(automatic).is_some_and(SettingName::is_true)
    });

    let findings = lacking.map(|(_, certificate, _)| {
        let member = &start.job.member;
        let in_file = start.topology.member(member).and_then(|it| it.host.env.get(certificate));
        let help = match in_file {
            Some(path) if !path.is_empty() => {
                format!(
                    "give the host the TLS settings of the file, such as `{certificate}={path}`"
                )
            }
            _ => {
                "write the paths of its certificate, its key and the CA into `host.env`".to_owned()
            }
        };
        start
            .refusal(format!("{member} would listen on https, but has no `{certificate}`"))
            .help(help)
    });
    findings.collect()
}

/// Checks that each new TLS file of a container is inside a volume, because an etcd image contains no certificates.
pub(super) fn are_mounted(start: &StartContext<'_>) -> Vec<Finding> {
    let files = start
        .changes
        .iter()
        .filter(|change| names_a_file(&change.key))
        .filter_map(|change| change.to.as_ref());
    let supervisor = &start.facts.supervisor;
    let is_outside = |path: &&String| {
        supervisor.host_path(path).is_none() && supervisor.credential(path).is_none()
    };
    let outside: BTreeSet<_> = files.filter(is_outside).collect();

    let findings = outside.into_iter().map(|path| {
        start
            .refusal(format!(
                "`{path}` is not in any directory of the host that the container of {} mounts",
                start.job.member
            ))
            .help("put the file beside the other certificates, and write its path in the container")
    });
    findings.collect()
}

pub(super) fn are_readable(start: &StartContext<'_>) -> Vec<Finding> {
    unreadable_files(start).into_iter().map(|(_, finding)| finding).collect()
}

/// Returns a refusal for each TLS file that etcd could not use, with the first setting that names the file.
pub(super) fn unreadable_files<'a>(start: &StartContext<'a>) -> Vec<(&'a SettingName, Finding)> {
    let (mut reported, mut findings) = (BTreeSet::new(), Vec::new());
    for (key, path) in files(start.values, &start.facts.supervisor) {
        let user = start.facts.supervisor.reader(start.get(key.as_str()).unwrap_or_default());
        let problem = match start.facts.readiness.files.get(&path) {
            Some(FileState::Missing) => "is missing".to_owned(),
            Some(FileState::Empty) => "is empty".to_owned(),
            Some(FileState::Unreadable) => format!("cannot be read by {user}"),
            Some(FileState::Readable) if is_certificate(key) => "has no certificate".to_owned(),
            Some(FileState::Readable | FileState::Certificate(_)) | None => continue,
        };

        if reported.insert(path.clone()) {
            let finding = start
                .refusal(format!("`{path}` {problem}"))
                .detail(format!("it is the `{key}` of {}", start.job.member));
            let finding = finding
                .help(
                    HintTask::SetUpHost
                        .say(format!("put the file at that path, and make it readable by {user}")),
                )
                .help(format!(
                    "if the file is at another path: set `{key}` in the member's `host.env`"
                ));
            findings.push((key, finding));
        }
    }
    findings
}

/// Checks that each certificate matches its private key. Otherwise etcd exits, as after a renewal in which only one
/// file was copied.
pub(super) fn match_their_keys(start: &StartContext<'_>) -> Vec<Finding> {
    let used = key_pairs(start.values, &start.facts.supervisor);
    let unfit = start.facts.readiness.key_pairs.iter().filter(|pair| {
        !pair.matches
            && used.contains(&(pair.certificate.clone(), pair.key.clone()))
            && is_read(start, &pair.key)
    });
    let findings = unfit.map(|CheckedKeyPair { certificate, key, .. }| {
        start
            .refusal(format!("`{key}` is not the key of the certificate `{certificate}`"))
            .help("copy the key that the certificate was issued for to that host")
    });
    findings.collect()
}

/// Checks the dates, host names and key usages of the member's own certificates.
pub(super) fn are_valid(start: &StartContext<'_>) -> Vec<Finding> {
    let Some(entry) = &start.job.entry else { return Vec::new() };
    let mut findings = Vec::new();
    for (key, _) in files(start.values, &start.facts.supervisor) {
        // Only the member's own certificates are checked: a CA bundle may begin with an expired CA and still
        // work.
        let is_own = [PEER, SERVER, PEER_CLIENT].contains(&key.as_str());
        findings.extend(is_own.then(|| check_dates(start, key.as_str())).flatten());
    }

    findings.extend(check_host_name(start, PEER, &entry.peer_urls));
    // Clients may use a name that the member does not advertise. So if the member already serves these URLs, a
    // mismatch is only a warning.
    let has_served =
        start.job.live.as_ref().is_some_and(|live| live.client_urls == entry.client_urls);
    let own = entry.client_urls.without(&start.topology.services());
    if let Some(mismatch) = check_host_name(start, SERVER, &own) {
        findings.push(if has_served {
            as_warning(Code::CertificateOmitsClientUrl, mismatch)
        } else {
            mismatch
        });
    }

    findings.extend(check_client_usage(start));
    findings.extend(check_server_usage(start, PEER, &entry.peer_urls));
    findings.extend(check_server_usage(start, SERVER, &entry.client_urls));

    let mut distinct = Vec::new();
    for finding in findings {
        if !finding.is_among(&distinct) {
            distinct.push(finding);
        }
    }
    distinct
}

/// Lists the certificate checks that could not be made, each with the reason.
pub(super) fn gaps(start: &StartContext<'_>) -> Vec<String> {
    let paths = files(start.values, &start.facts.supervisor).map(|(_, path)| path);
    let unseen: BTreeSet<_> =
        paths.filter(|path| !start.facts.readiness.files.contains_key(path)).collect();
    let mut gaps: Vec<_> =
        unseen.into_iter().map(|path| format!("the file `{path}`: it was not read")).collect();

    let named = start.values.iter().filter(|(key, _)| names_a_file(key)).map(|(_, path)| path);
    let is_opaque =
        |path: &&String| start.facts.supervisor.credential(path) == Some(SystemdCredential::Opaque);
    for path in named.filter(is_opaque).collect::<BTreeSet<_>>() {
        gaps.push(format!("the credential `{path}`: only systemd can read it"));
    }

    for (certificate, key) in key_pairs(start.values, &start.facts.supervisor) {
        let mut compared = start.facts.readiness.key_pairs.iter();
        let is_compared = compared.any(|pair| pair.certificate == certificate && pair.key == key);
        if !is_compared && is_read(start, &certificate) && is_read(start, &key) {
            gaps.push(format!(
                "whether `{key}` is the key of `{certificate}`: neither `openssl` nor `ssh-keygen` has read it"
            ));
        }
    }

    let has_certificate = [PEER, SERVER].iter().any(|key| certificate(start, key).is_some());
    if has_certificate && start.facts.readiness.time.is_none() {
        gaps.push("the dates of the certificates: `date` gives no plausible time".to_owned());
    }

    gaps
}

fn check_dates(start: &StartContext<'_>, setting: &str) -> Option<Finding> {
    let ((path, certificate), now) = (certificate(start, setting)?, start.facts.readiness.time?);
    let problem = if certificate.expires < now { "has expired" } else { "is not valid yet" };
    (!(certificate.begins..=certificate.expires).contains(&now)).then(|| {
        start.refusal(format!("the certificate `{path}` {problem}")).help(StockHint::RenewOnHost)
    })
}

fn check_host_name(start: &StartContext<'_>, setting: &str, urls: &Urls) -> Option<Finding> {
    let (path, certificate) = certificate(start, setting)?;
    let host = urls.iter().find(|url| url.is_https())?.host();
    (!certificate.is_for(host)).then(|| {
        let help = format!("issue a certificate with `{host}` among its subject alternative names");
        let is_misfiled = certificate.has_as_dns_name(host);
        start
            .refusal(format!("the certificate `{path}` is not for `{host}`"))
            .details(
                (!certificate.names.is_empty())
                    .then(|| format!("it is for {}", certificate.names.join(", "))),
            )
            .details(
                is_misfiled
                    .then(|| format!("it has `DNS:{host}`, but an address needs `IP:{host}`")),
            )
            .help(help)
    })
}

fn check_server_usage(start: &StartContext<'_>, setting: &str, urls: &Urls) -> Option<Finding> {
    let (path, certificate) = certificate(start, setting)?;
    (certificate.lacks_server_auth && urls.iter().any(Url::is_https)).then(|| {
        start
            .refusal(format!("the certificate `{path}` {}", PeerCertificateDefect::ServerAuth))
            .help(PeerCertificateDefect::ServerAuth.remedy())
    })
}

fn check_client_usage(start: &StartContext<'_>) -> Option<Finding> {
    let setting = if start.get(PEER_CLIENT).is_some() { PEER_CLIENT } else { PEER };
    let (path, certificate) = certificate(start, setting)?;
    // Peers that do not ask for a client certificate accept any. If the member has run without such a setting,
    // its peers evidently do not ask.
    let is_asked_for = start.job.is_new()
        || start.get("ETCD_PEER_TRUSTED_CA_FILE").is_some()
        || start.get("ETCD_PEER_CLIENT_CERT_AUTH").is_some_and(SettingName::is_true);
    let has_tls = start.job.entry.iter().any(|entry| entry.peer_urls.iter().any(Url::is_https));
    (!certificate.is_for_clients && is_asked_for && has_tls).then(|| {
        start
            .refusal(format!("its peers would reject the certificate `{path}`"))
            .detail("it has an extended key usage without clientAuth: \"incompatible key usage\"")
            .help("issue a certificate for both serverAuth and clientAuth")
    })
}

/// The certificate in the file that a setting names, and that file's path on the host.
fn certificate<'a>(start: &StartContext<'a>, setting: &str) -> Option<(String, &'a Certificate)> {
    let path = start.facts.supervisor.host_path(start.get(setting)?)?;
    let certificate = start.facts.certificate_at(&path)?;
    Some((path, certificate))
}

/// Whether the probe found this file readable and not empty. Any other file is reported separately.
fn is_read(start: &StartContext<'_>, path: &str) -> bool {
    let state = start.facts.readiness.files.get(path);
    matches!(state, Some(FileState::Readable | FileState::Certificate(_)))
}

fn is_certificate(key: &SettingName) -> bool {
    key.as_str().ends_with("CERT_FILE") || key.as_str().ends_with("CA_FILE")
}
