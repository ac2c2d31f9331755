//! Why an endpoint cannot be used, and what to do about it.

use std::error::Error;
use std::{io, iter};

use etcd_client::Error as ClientError;
use tonic::Code;

use super::connect::Encoding;
use super::login::is_about_users;
use super::settings::is_https;
use super::{Cluster, words};
use crate::base::finding::{Finding, code};
use crate::base::url::{Scheme, Url};

/// Why an endpoint cannot be used.
#[derive(Clone, Debug)]
pub(super) struct Obstacle {
    pub(super) presence: Presence,
    pub(super) finding: Finding,
}

/// What a failed request shows about the process at an endpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Presence {
    /// There was no response.
    Unknown,
    /// The request never left this machine.
    Unasked,
    /// The host refused the connection: nothing listens there.
    Refused,
    /// A process answers but rejects us. A member there is not dead, whatever its peers report.
    Answers,
}

impl Cluster {
    /// Diagnoses a failed request. gRPC hides why a connection failed, so this sends a plain HTTP request and
    /// examines its error.
    pub(super) async fn explain(&self, endpoint: &Url, error: &ClientError) -> Obstacle {
        let said = words(error);
        if said.starts_with("etcdserver: ") || said.starts_with("auth: ") {
            return answers(self.refusal(endpoint, &said));
        }
        if matches!(error, ClientError::GRpcStatus(status) if status.code() == Code::DeadlineExceeded)
        {
            return unreachable(endpoint, &said);
        }
        match self.connector.page(endpoint, "/version", Encoding::Identity).await {
            Ok(page) if page.contains("etcdserver") => answers(
                Finding::error("E0409", format!("`{endpoint}` does not serve gRPC"))
                    .detail(said)
                    .help("name the member itself, not a proxy that serves only HTTP/1"),
            ),
            Ok(_) => answers(not_etcd(endpoint)),
            Err(error) if !is_https(endpoint) && self.speaks_tls(endpoint).await => {
                let https = endpoint.with_scheme(Scheme::Https);
                let problem = format!("`{endpoint}` speaks https, not plain http");
                answers(
                    Finding::error("E0419", problem).detail(error).help(format!("write `{https}`")),
                )
            }
            Err(error) => self.explain_connection(endpoint, &*error),
        }
    }

    /// Explains an error that etcd itself returned.
    fn refusal(&self, endpoint: &Url, words: &str) -> Finding {
        let user = self.settings.user.as_deref().unwrap_or_default();
        let finding = if words.contains("no password user") {
            Finding::error(code::WRONG_PASSWORD, format!("user `{user}` has no password in etcd"))
                .help(
                    "leave out `--user`: such a user logs in by the name in the client certificate",
                )
        } else if words.contains("authentication failed") {
            let problem = format!("`{endpoint}` does not accept user `{user}` with this password");
            Finding::error(code::WRONG_PASSWORD, problem)
                .help("check `--user` and ETCDPLAN_PASSWORD")
        } else if !is_about_users(words) {
            Finding::not_yet("E0410", format!("`{endpoint}` refuses to answer"))
        } else if self.is_logged_out(endpoint) {
            let problem = format!("`{endpoint}`: cannot verify the password of user `{user}`");
            Finding::not_yet("E0435", problem)
                .help("logins need a leader: start the members that are down")
        } else if user.is_empty() {
            Finding::error(code::NOT_PERMITTED, format!("`{endpoint}` requires a login"))
                .help("name a user and its password: `--user` and ETCDPLAN_PASSWORD")
        } else {
            Finding::error(
                code::NOT_PERMITTED,
                format!("`{endpoint}`: user `{user}` lacks permission"),
            )
            .help("log in as a user with the role `root`")
        };
        finding.detail(words)
    }

    /// Probes with TLS, because etcd silently closes a plaintext connection to its TLS port.
    async fn speaks_tls(&self, endpoint: &Url) -> bool {
        let https = endpoint.with_scheme(Scheme::Https);
        match self.connector.page(&https, "/version", Encoding::Identity).await {
            Ok(_) => true,
            Err(error) => {
                tls_error(&*error).is_some_and(|it| !matches!(it, rustls::Error::InvalidMessage(_)))
            }
        }
    }

    fn explain_connection(&self, endpoint: &Url, error: &(dyn Error + 'static)) -> Obstacle {
        let Some(error) = tls_error(error) else {
            let words = causes(error).last().map_or_else(String::new, ToString::to_string);
            // etcd closes a TLS connection to its plain port with an end of file or a reset.
            let is_closed = words.contains("handshake eof") || words.contains("reset by peer");
            return if is_https(endpoint) && is_closed {
                answers(without_tls(endpoint))
            } else if words.contains("invalid HTTP") {
                answers(not_etcd(endpoint).detail(words))
            } else {
                unreachable(endpoint, &words)
            };
        };
        answers(match error {
            rustls::Error::InvalidMessage(_) => without_tls(endpoint),
            _ => self.connector.tls.explain(endpoint, error),
        })
    }
}

pub(super) fn answers(finding: Finding) -> Obstacle {
    Obstacle { presence: Presence::Answers, finding }
}

fn unreachable(endpoint: &Url, words: &str) -> Obstacle {
    let (presence, help) = if words.contains("failed to lookup") {
        (Presence::Unasked, "check the host name, and this machine's DNS")
    } else if words.contains("unsupported scheme") {
        (
            Presence::Unasked,
            "https is set (see ETCDCTL_ENDPOINTS too): to use http, name the URL and use no password",
        )
    } else {
        let presence =
            if words.contains("refused") { Presence::Refused } else { Presence::Unknown };
        (presence, "check that etcd runs there, its --listen-client-urls, and firewalls on the way")
    };
    let problem = format!("cannot reach `{endpoint}`: {words}");
    Obstacle { presence, finding: Finding::not_yet("E0410", problem).help(help) }
}

fn without_tls(endpoint: &Url) -> Finding {
    let http = endpoint.with_scheme(Scheme::Http);
    Finding::error("E0418", format!("`{endpoint}` does not speak https"))
        .help(format!("if it serves plain http, write `{http}`; else check for a proxy on the way"))
}

pub(super) fn not_etcd(endpoint: &Url) -> Finding {
    Finding::error("E0409", format!("`{endpoint}` is not an etcd server"))
        .help("name a client URL of a member; its port is 2379 by default")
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
