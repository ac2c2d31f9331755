//! Why an endpoint cannot be used, and what to do about it.

use std::error::Error;
use std::io::ErrorKind::{ConnectionRefused, TimedOut};
use std::{io, iter};

use etcd_client::Error as ClientError;
use hyper_util::client::legacy::Error as HttpError;

use super::connect::PageEncoding;
use super::login::is_auth_error;
use super::metrics::Metrics;
use super::network::CONNECT_ERROR;
use super::{Cluster, error_message, is_late, timeouts};
use crate::base::amount::TimeSpan;
use crate::base::finding::{Code, Finding};
use crate::base::help::StockHint;
use crate::base::url::{Scheme, Url};
use crate::model::evidence::examination::EndpointRejection;

/// Why an endpoint cannot be used.
#[derive(Clone, Debug)]
pub(super) struct EndpointError {
    pub(super) presence: EndpointPresence,
    pub(super) finding: Finding,
}

/// What a failed request shows about the process at an endpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum EndpointPresence {
    /// The failure shows nothing about the process, as after a timeout or a broken connection.
    Unknown,
    /// etcd serves its metrics there, so the network works, but it has not answered the request in time.
    Stalled,
    /// The request never left this machine.
    Unasked,
    /// The tunnel to the endpoint is broken.
    Hidden,
    /// The host refused the connection: nothing listens there.
    Refused,
    /// A process answers, but is unusable: it rejects us, TLS fails, or it does not serve etcd's API. A member there is
    /// not dead, whatever its peers report.
    Answers,
}

impl EndpointError {
    /// Whether the request got no response, so that it may have timed out.
    pub(super) const fn is_unanswered(&self) -> bool {
        matches!(self.presence, EndpointPresence::Unknown | EndpointPresence::Stalled)
    }
}

impl Cluster {
    /// Sends a request to a URL, and returns how it is turned away. `None`: it gets an answer, or none in time.
    pub(crate) async fn rejection_at(&self, url: &Url) -> Option<EndpointRejection> {
        self.connector().network.prepare(url).await;
        let error = self.status(url).await.err()?;
        let explained = self.explain(url, &error).await;
        let EndpointError { presence, finding } = self.blame_tunnel(url, explained).await;

        let of_handshake =
            [Code::ClientCertificateRequired, Code::TlsHandshakeFailed, Code::NoServerCertificate];
        if presence == EndpointPresence::Refused {
            Some(EndpointRejection::Refused)
        } else if finding.is_any_of(&[Code::ServerLacksTls, Code::ServerRequiresTls]) {
            Some(EndpointRejection::OtherScheme)
        } else {
            finding
                .is_any_of(&of_handshake)
                .then_some(EndpointRejection::Handshake(finding.message))
        }
    }

    /// Diagnoses a failed request. gRPC hides why a connection failed, so this sends a plain HTTP request and
    /// examines its error.
    pub(super) async fn explain(&self, endpoint: &Url, error: &ClientError) -> EndpointError {
        let message = error_message(error);
        if message.starts_with("etcdserver: ") || message.starts_with("auth: ") {
            return rejected(self.refusal(endpoint, &message).await);
        }
        if is_late(error) {
            return unreachable(endpoint, &message);
        }
        if matches!(error, ClientError::GRpcStatus(status) if has_cause(status, TimedOut)) {
            self.silent.record_timeout(endpoint);
            return no_connection(endpoint);
        }
        if let ClientError::GRpcStatus(status) = error
            && has_cause(status, ConnectionRefused)
        {
            return self.explain_connection(endpoint, status);
        }

        // The calls that were sent with this one may have left a connection half open.
        self.state().connections.remove(endpoint);
        match self.connector().page(endpoint, "/version", PageEncoding::Identity).await {
            // The member has started between the two requests.
            Ok(_) if message.contains(CONNECT_ERROR) => unreachable(endpoint, &message),
            Ok(page) if page.contains("etcdserver") => rejected(
                Code::NotAnEtcdServer
                    .error(format!("`{endpoint}` does not serve gRPC"))
                    .detail(message)
                    .help("name the member itself, not a proxy that serves only HTTP/1"),
            ),
            Ok(_) => rejected(not_etcd(endpoint)),
            Err(error) if !endpoint.is_https() && self.speaks_tls(endpoint).await => {
                let https = endpoint.with_scheme(Scheme::Https);
                let problem = format!("`{endpoint}` speaks https, not plain http");
                rejected(
                    Code::ServerRequiresTls
                        .error(problem)
                        .detail(error)
                        .help(format!("write `{https}`")),
                )
            }
            Err(error) if self.hangs_up(endpoint, &*error).await => {
                rejected(self.connector().tls.explain_hang_up(endpoint))
            }
            Err(error) => self.explain_connection(endpoint, &*error),
        }
    }

    /// Replaces an error with that of the endpoint's tunnel, if the tunnel is broken. A request fails in many ways when
    /// its tunnel breaks. A new connection shows whether that is the cause.
    pub(super) async fn blame_tunnel(&self, endpoint: &Url, error: EndpointError) -> EndpointError {
        let network = &self.connector().network;
        if !network.is_tunnelled() || error.presence == EndpointPresence::Refused {
            return error;
        }
        self.silent.try_port(endpoint).await;
        network
            .broken_tunnel(endpoint)
            .map_or(error, |finding| EndpointError { presence: EndpointPresence::Hidden, finding })
    }

    /// Diagnoses a failed status request that the metrics page could not replace.
    pub(super) async fn explain_status(
        &self,
        endpoint: &Url,
        error: &ClientError,
        page: Option<&Metrics>,
    ) -> EndpointError {
        if let Some(page) = page
            && is_late(error)
        {
            return stalled(endpoint, page);
        }

        let mut explained = self.explain(endpoint, error).await;
        if explained.finding.is(Code::PermissionDenied) && self.settings.user.is_some() {
            let why = "users without the `root` role need the `/metrics` page, which this URL does not serve \
                       (as with `--listen-client-http-urls`)";
            explained.finding = explained.finding.detail(why);
        }
        explained
    }

    /// Explains an error that etcd itself returned.
    async fn refusal(&self, endpoint: &Url, message: &str) -> Finding {
        let user = self.settings.user.as_deref().unwrap_or_default();
        let finding = if message.contains("no password user") {
            Code::WrongUserOrPassword.error(format!("user `{user}` has no password in etcd")).help(
                "leave out `--user`: such a user logs in by the name in the client certificate",
            )
        } else if message.contains("authentication failed") {
            let problem = format!("`{endpoint}` does not accept user `{user}` with this password");
            Code::WrongUserOrPassword.error(problem).help("check `--user` and ETCDPLAN_PASSWORD")
        } else if !is_auth_error(message) {
            Code::EndpointUnreachable.not_yet(format!("`{endpoint}` refuses to answer"))
        } else if self.is_logged_out(endpoint) {
            let problem = format!("`{endpoint}`: cannot verify the password of user `{user}`");
            let finding = Code::CannotVerifyLogin.not_yet(&problem);
            let help = "logins need a leader: start the members that are down";
            match self.has_leader(endpoint, PageEncoding::Identity, self.limit(endpoint)).await {
                Some(true) => {
                    let cause =
                        "it has a leader, so it may be overloaded, or have a high `--bcrypt-cost`";
                    let limit = TimeSpan(timeouts::LOGIN);
                    Code::CannotVerifyLogin.not_yet(format!("{problem} within {limit}: {cause}"))
                }
                Some(false) => finding.help(help).help(StockHint::Recover),
                None => finding.help(help),
            }
        } else if user.is_empty() {
            Code::PermissionDenied
                .error(format!("`{endpoint}` requires a login"))
                .help(StockHint::LogInAsRoot)
        } else {
            Code::PermissionDenied
                .error(format!("`{endpoint}`: user `{user}` lacks permission"))
                .help(StockHint::LogInAsRoot)
        };
        finding.detail(message)
    }

    /// Whether the server closes connections right after their handshake. A member that is stopping does that too, but
    /// only once.
    async fn hangs_up(&self, endpoint: &Url, first: &(dyn Error + Send + Sync + 'static)) -> bool {
        let has_certificate = endpoint.is_https() && !self.connector().tls.own.is_empty();
        if !has_certificate || !is_hang_up(first) {
            return false;
        }
        let second = self.connector().page(endpoint, "/version", PageEncoding::Identity).await;
        second.is_err_and(|error| is_hang_up(&*error))
    }

    /// Whether the endpoint's port speaks TLS. This needs a probe, because etcd silently closes a plaintext connection
    /// to its TLS port.
    async fn speaks_tls(&self, endpoint: &Url) -> bool {
        let https = endpoint.with_scheme(Scheme::Https);
        match self.connector().page(&https, "/version", PageEncoding::Identity).await {
            Ok(_) => true,
            Err(error) => tls_error(&*error)
                .is_some_and(|cause| !matches!(cause, rustls::Error::InvalidMessage(_))),
        }
    }

    fn explain_connection(&self, endpoint: &Url, error: &(dyn Error + 'static)) -> EndpointError {
        let Some(error) = tls_error(error) else {
            let message = causes(error).last().map_or_else(String::new, ToString::to_string);
            // etcd closes a TLS connection to its plain port with an end of file or a reset.
            let is_closed = message.contains("handshake eof") || message.contains("reset by peer");
            return if endpoint.is_https() && is_closed {
                rejected(without_tls(endpoint))
            } else if message.contains("invalid HTTP") {
                rejected(not_etcd(endpoint).detail(message))
            } else {
                unreachable(endpoint, &message)
            };
        };
        rejected(match error {
            rustls::Error::InvalidMessage(_) => without_tls(endpoint),
            _ => self.connector().tls.explain(endpoint, error),
        })
    }
}

/// The error for a process that answers, but is unusable.
pub(super) fn rejected(finding: Finding) -> EndpointError {
    EndpointError { presence: EndpointPresence::Answers, finding }
}

/// The error for a host that accepts no connection in time.
pub(super) fn no_connection(endpoint: &Url) -> EndpointError {
    unreachable(endpoint, &format!("no answer within {}", TimeSpan(timeouts::CONNECT)))
}

/// Builds the error for a member that serves its metrics, but no status. The status needs a database lock, and the
/// metrics do not.
fn stalled(endpoint: &Url, page: &Metrics) -> EndpointError {
    let cause = match page.disk_stall() {
        _ if page.is_defragmenting() => "it is defragmenting".to_owned(),
        Some(stall) => format!("its disk may be slow; {stall}"),
        None => "its disk or its CPU may be slow".to_owned(),
    };
    let problem = format!(
        "`{endpoint}` serves its metrics, but did not answer a status request in time: {cause}"
    );
    EndpointError {
        presence: EndpointPresence::Stalled,
        finding: Code::EndpointUnreachable.not_yet(problem),
    }
}

fn unreachable(endpoint: &Url, message: &str) -> EndpointError {
    let (presence, help) = if message.contains("failed to lookup") {
        (EndpointPresence::Unasked, "check the host name, and this machine's DNS")
    } else if message.contains("unsupported scheme") {
        (
            EndpointPresence::Unasked,
            "https is set (see ETCDCTL_ENDPOINTS too): to use http, give an http:// URL and no password",
        )
    } else {
        let presence = if message.contains("refused") {
            EndpointPresence::Refused
        } else {
            EndpointPresence::Unknown
        };
        (
            presence,
            "check that etcd is running there, that its --listen-client-urls has this address, and \
             that no firewall blocks it",
        )
    };
    let problem = format!("cannot reach `{endpoint}`: {message}");
    EndpointError { presence, finding: Code::EndpointUnreachable.not_yet(problem).help(help) }
}

fn without_tls(endpoint: &Url) -> Finding {
    let http = endpoint.with_scheme(Scheme::Http);
    Code::ServerLacksTls
        .error(format!("`{endpoint}` does not speak https"))
        .help(format!("if it serves plain http, write `{http}`; else check for a proxy in between"))
        .help("if the member is yet to get this URL, name its present one in `connect.endpoints`")
}

pub(super) fn not_etcd(endpoint: &Url) -> Finding {
    Code::NotAnEtcdServer
        .error(format!("`{endpoint}` is not an etcd server"))
        .help("name a client URL of a member; its port is 2379 by default")
}

fn has_cause(error: &(dyn Error + 'static), kind: io::ErrorKind) -> bool {
    causes(error).filter_map(<dyn Error>::downcast_ref::<io::Error>).any(|it| it.kind() == kind)
}

/// Whether a request failed after its connection was made, without an alert and without a response.
fn is_hang_up(error: &(dyn Error + 'static)) -> bool {
    let is_connected = error.downcast_ref::<HttpError>().is_some_and(|error| !error.is_connect());
    let has_answered = causes(error).any(|cause| cause.to_string().contains("invalid HTTP"));
    is_connected && !has_answered && tls_error(error).is_none() && !has_cause(error, TimedOut)
}

fn tls_error<'e>(error: &'e (dyn Error + 'static)) -> Option<&'e rustls::Error> {
    causes(error).find_map(<dyn Error>::downcast_ref)
}

/// An error and its chain of causes. `io::Error::source` skips the wrapped error, hence `get_ref`.
fn causes<'e>(error: &'e (dyn Error + 'static)) -> impl Iterator<Item = &'e (dyn Error + 'static)> {
    iter::successors(Some(error), |&error| {
        let inner = error.downcast_ref::<io::Error>().and_then(io::Error::get_ref);
        inner.map(|inner| -> &'e (dyn Error + 'static) { inner }).or_else(|| error.source())
    })
}
