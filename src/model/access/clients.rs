//! The applications in the file's `clients`: whether the members accept them, and how they get a new certificate.

use std::path::Path;

use crate::base::amount::{day, seconds};
use crate::base::finding::{Code, Finding};
use crate::base::help::{Hint, HintPremise, HintTask};
use crate::base::text::listed;
use crate::base::url::Urls;
use crate::model::access::chain::{KeyPurpose, Trust, named_in};
use crate::model::access::listeners::Listeners;
use crate::model::access::port::{AllowedNames, Port, Rejection};
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::evidence::certificates::{Certificates, WARNING_DAYS, days_between};
use crate::model::evidence::hosts::{Certificate, CertificateParty, variables};
use crate::model::topology::{Client, Tls, TlsSide, Topology};

/// An entry of `clients`, with its certificate if that could be read.
pub(crate) struct ListedClient<'a> {
    pub entry: &'a Client,
    pub certificate: Option<Certificate>,
    /// The CAs that it trusts, if they are known.
    cas: Option<Certificate>,
    file: &'a Topology,
}

/// Whether a listed client can connect now, and for how long.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ClientStanding {
    pub name: String,
    /// When its certificate expires, in seconds since 1970.
    pub expires: Option<i64>,
    pub can_connect: bool,
    pub warning: Option<Finding>,
}

/// How a client port treats one certificate.
pub(crate) struct Admission {
    /// Why a handshake with it fails, if it does.
    rejection: Option<String>,
    serves_http: bool,
}

impl<'a> ListedClient<'a> {
    pub(crate) fn all(file: &'a Topology) -> impl Iterator<Item = Self> {
        file.clients.iter().map(move |entry| Self {
            entry,
            certificate: entry.files.certificate.as_deref().and_then(Certificate::from_pem),
            cas: entry.files.trust.as_ref().and_then(|file| Certificate::from_pem(&file.pem)),
            file,
        })
    }

    /// Whether the client is known to accept a member's server certificate.
    pub(crate) fn trusts(&self, served: &Certificate) -> bool {
        self.cas.is_some() && self.distrust_of(served).is_none()
    }

    fn distrust_of(&self, served: &Certificate) -> Option<String> {
        Trust::in_file(self.cas.as_ref()?, None).verify_issuers(served, None).err()?;
        self.lacking_ca(&served.issuer.name)
    }

    /// Returns why the client would reject the server certificates from this CA, if it is known to.
    pub(crate) fn distrust_of_issuer(&self, issuer: &Certificate) -> Option<String> {
        let admits = Trust::in_file(self.cas.as_ref()?, None).admits(issuer);
        self.lacking_ca(&issuer.subject.name).filter(|_| !admits)
    }

    fn lacking_ca(&self, name: &str) -> Option<String> {
        Some(format!("`{}` lacks the CA `{name}`", self.entry.files.trust.as_ref()?.path))
    }

    /// Judges the client by what the members have shown, and asked for, in their handshakes.
    pub(crate) fn standing(&self, live: &Observation, seen: &Certificates) -> ClientStanding {
        let name = self.entry.name.clone();
        let Some(own) = &self.certificate else {
            let message = format!("the client `{name}` is not checked");
            let warning = Some(self.unreadable(Code::ClientCannotConnect.warning(message)));
            return ClientStanding { name, expires: None, can_connect: false, warning };
        };

        let now = seconds(&live.observed_at);
        let distrust = || seen.served.values().find_map(|served| self.distrust_of(served));
        let rejection = self.rejection(own, live, seen).or_else(distrust).map(|why| {
            Code::ClientCannotConnect
                .warning(format!("the client `{name}` cannot connect"))
                .detail(why)
        });
        let can_connect = rejection.is_none();
        let days_left = now.map(|now| days_between(now, own.expires));
        let expiry = days_left.filter(|days| *days < WARNING_DAYS).map(|_| {
            let day = day(own.expires);
            Code::ClientExpiresSoon
                .warning(format!("the certificate of the client `{name}` expires on {day}"))
        });
        let warning = rejection.or(expiry).map(|it| it.help(self.how_to_issue()));
        ClientStanding { name, expires: Some(own.expires), can_connect, warning }
    }

    fn rejection(
        &self,
        own: &Certificate,
        live: &Observation,
        seen: &Certificates,
    ) -> Option<String> {
        let (now, path) = (seconds(&live.observed_at), &self.entry.cert);
        // A certificate that is trusted as it is can fail only by its own dates and usages.
        if let Err(fault) = (Trust { cas: vec![own], now }).verify(own, KeyPurpose::Client) {
            return Some(format!("`{path}`: {fault}"));
        }

        let known = self.file.tls.as_ref().map_or_default(client_authorities);
        let rejection_by = |member: &'_ LiveMember| {
            let cas = by_subjects(seen.client_cas.get(&member.id)?, &known);
            let chain = Trust { cas: cas.iter().collect(), now }.verify(own, KeyPurpose::Client);
            let by_chain = chain.err().map(|fault| Rejection::Chain(fault).of(own));
            Some((member.to_string(), by_chain.or_else(|| self.lacking_name(own, member))?))
        };
        let (mut members, reasons): (Vec<_>, Vec<_>) =
            live.members.iter().filter_map(rejection_by).unzip();
        members.sort();
        Some(format!("`{path}` is rejected by {}: {}", listed(members), reasons.first()?))
    }

    /// A handshake does not show which names a member demands, but its entry may.
    fn lacking_name(&self, own: &Certificate, member: &LiveMember) -> Option<String> {
        let values = variables(self.file.member(member.name.as_ref()?)?);
        let allowed = AllowedNames::in_settings(TlsSide::Clients, &values)?;
        (!allowed.fit(own)).then(|| Rejection::Name(allowed).of(own))
    }

    /// Warns if the file's CAs and the client do not accept each other. A plan that has not read the hosts can say no
    /// more.
    pub(crate) fn conflict_with_file(&self) -> Option<Finding> {
        let (own, cas) = (self.certificate.as_ref()?, client_authorities(self.file.tls.as_ref()?));
        let why = match (Trust { cas: cas.iter().collect(), now: None }).verify_issuers(own, None) {
            Ok(()) => self.distrust_of_issuer(cas.first()?)?,
            Err(_) => format!(
                "`{}` is from `{}`, which `tls` does not list",
                self.entry.cert, own.issuer.name
            ),
        };
        let message = format!("this file would lock the client `{}` out", self.entry.name);
        Some(Code::ClientCannotConnect.warning(message).detail(why).help(self.how_to_issue()))
    }

    /// Completes a finding about a client whose certificate could not be read.
    pub(crate) fn unreadable(&self, finding: Finding) -> Finding {
        finding
            .detail(format!("cannot read a certificate from `{}`", self.entry.cert))
            .help("put the application's certificate there as PEM; a relative path starts at the topology file")
    }

    /// Reports that a plan takes the client's access away. That refuses a plan which `can_wait`.
    pub(crate) fn lockout(&self, can_wait: bool, why: String, remedy: Hint) -> Finding {
        let name = &self.entry.name;
        let finding = if can_wait {
            Code::WouldLockClientOut
                .refusal(format!("this plan would lock the client `{name}` out"))
        } else {
            Code::ClientCannotConnect
                .warning(format!("after this plan, the client `{name}` cannot connect"))
        };
        let gone = HintPremise::OtherGoal.when("if the application is gone");
        finding.detail(why).help(remedy).help(gone.say("delete it from `clients`"))
    }

    pub(crate) fn how_to_issue(&self) -> Hint {
        let Client { name, cert, .. } = self.entry;
        let task = HintTask::IssueClient(name.clone());
        if self.file.tls.is_none() {
            return task
                .say(format!("give the application a new certificate, and copy that to `{cert}`"));
        }

        let folder = Path::new(cert).parent().and_then(Path::to_str).filter(|it| !it.is_empty());
        let mut words = vec![name.as_str(), "--out", folder.unwrap_or(".")];
        let user = self.certificate.as_ref().and_then(|own| own.subject.common_name());
        words.extend(user.into_iter().flat_map(|user| ["--user", user]));
        let is_replaced =
            Path::new(cert).file_name().is_some_and(|it| *it == *format!("{name}.crt"));
        let copy = if is_replaced { String::new() } else { format!(", and copy it to `{cert}`") };
        task.say(format!(
            "issue a new certificate, give it to the application{copy}: `etcdplan issue -f FILE {}`",
            shell_words::join(words)
        ))
    }
}

impl Admission {
    /// `advertised` are the member's client URLs at that time.
    pub(crate) fn at<'p>(port: Port<'p>, advertised: &Urls, own: &'p Certificate) -> Self {
        let listeners = Listeners::new(port, advertised);
        let rejection = if listeners.use_tls() {
            port.check(own, KeyPurpose::Client).err().map(|rejection| rejection.of(own))
        } else {
            Some("there is no https listener".to_owned())
        };
        Self { rejection, serves_http: listeners.plain_listeners().next().is_some() }
    }

    /// Returns why the client gets in by neither https nor http.
    pub(crate) fn exclusion(&self) -> Option<&str> {
        self.rejection.as_deref().filter(|_| !self.serves_http)
    }

    /// Returns why a client that got in `before` no longer does. One whose certificate was accepted is taken to use it.
    pub(crate) fn loss_since(&self, before: &Self) -> Option<&str> {
        match before.rejection {
            None => self.rejection.as_deref(),
            Some(_) => self.exclusion().filter(|_| before.serves_http),
        }
    }
}

/// Returns the CAs whose applications the file lets in, beginning with the one that signs. Each is followed by its
/// chain.
pub(crate) fn client_authorities(tls: &Tls) -> Vec<Certificate> {
    let files = [&tls.ca].into_iter().chain(&tls.trust);
    let files = files.filter_map(|path| Certificate::from_pem(tls.certificates.get(path)?));
    files.flat_map(|file| named_in(&file)).collect()
}

/// Returns all that a client must trust, as PEM: each of the file's CAs that may sign for a server, with its chain.
/// OpenSSL accepts only a chain that ends at a root.
pub(crate) fn server_authorities(tls: &Tls) -> String {
    let mut all = Vec::new();
    for ca in client_authorities(tls).iter().filter(|ca| !ca.lacks_server_auth) {
        for link in ca.all().map(Certificate::to_pem) {
            if !all.contains(&link) {
                all.push(link);
            }
        }
    }
    all.concat()
}

/// Returns a CA for each subject. One that is not `known` is stood in for by its name, and has no restriction.
fn by_subjects(subjects: &[String], known: &[Certificate]) -> Vec<Certificate> {
    let mut all = Vec::new();
    for name in subjects {
        let before = all.len();
        all.extend(known.iter().filter(|ca| ca.subject.name == *name).cloned());
        // A new CA often has the subject of the old one.
        if all.len() - before < subjects.iter().filter(|other| *other == name).count() {
            all.push(Certificate {
                subject: CertificateParty { name: name.clone(), key_id: None },
                expires: i64::MAX,
                is_for_clients: true,
                ..Certificate::default()
            });
        }
    }
    all
}
