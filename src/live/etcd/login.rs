//! Logins. Each endpoint has its own, because it may belong to another cluster with different tokens.
//!
//! etcd takes 60 ms to check a password, and seconds if it is short of CPU. So each endpoint has at most one login
//! under way. Learners refuse logins but accept tokens issued by voters, so an endpoint may borrow the token of
//! another.

use std::time::Duration;

use etcd_client::{Client, Error};
use tokio::sync::{Mutex, watch};
use tokio::time::Instant;
use tonic::Status;
use tonic::codegen::http::{HeaderValue, Request};

use super::connection_settings::{Password, Settings};
use super::error_message;
use crate::base::finding::{Code, Finding};
use crate::live::debug_log;

/// How long to wait for an endpoint's token before also trying the other endpoints.
pub(super) const HEAD_START: Duration = Duration::from_millis(500);

#[derive(Debug)]
pub(super) struct EtcdLogin {
    user: String,
    password: Password,
    session: watch::Sender<LoginSession>,
    /// When the last login attempt ended, and its error, such as a wrong password. Locked during an attempt.
    last: Mutex<Option<(Instant, Result<(), Status>)>>,
}

#[derive(Clone, Debug, Default)]
enum LoginSession {
    #[default]
    LoggedOut,
    /// Authentication is disabled.
    Open,
    Token(HeaderValue),
}

impl EtcdLogin {
    /// Creates a login if the settings name a user.
    pub(super) fn new(settings: &Settings) -> Result<Option<Self>, Finding> {
        let Some(user) = settings.user.clone() else { return Ok(None) };
        let Some(password) = settings.password.clone() else {
            return Err(Code::MissingPassword
                .error(format!("there is no password for user `{user}`"))
                .help(
                    "set ETCDPLAN_PASSWORD, or name the file that has it: `connect.passwordFile`",
                ));
        };

        debug_log::hide(&password.0);
        Ok(Some(Self { user, password, session: watch::Sender::default(), last: Mutex::default() }))
    }

    /// Adds the token to a request, if there is one. A login carries none, because etcd 3.4 refuses a login with an
    /// expired token, and this endpoint may be asked to log in for another.
    pub(super) fn sign<B>(&self, mut request: Request<B>) -> Request<B> {
        if let LoginSession::Token(token) = &*self.session.borrow()
            && request.uri().path() != "/etcdserverpb.Auth/Authenticate"
        {
            request.headers_mut().insert("token", token.clone());
        }
        request
    }

    /// Whether to log in before a call. Waiting for a refusal is not enough: without a token, etcd uses the
    /// name in the client certificate as the user.
    pub(super) fn is_logged_out(&self) -> bool {
        matches!(*self.session.borrow(), LoginSession::LoggedOut)
    }

    /// Returns the user's name, if this login holds a token.
    pub(super) fn user_of_token(&self) -> Option<&str> {
        matches!(*self.session.borrow(), LoginSession::Token(_)).then_some(&self.user)
    }

    /// Logs in at this endpoint's `member`, unless `timeout` ends first. Reuses an attempt that ended after `since`.
    ///
    /// Only rejected credentials and a malformed token are errors. If the member could not check the password, the next
    /// call reports the cause.
    pub(super) async fn renew(
        &self,
        since: Instant,
        member: Client,
        timeout: impl Future<Output = ()>,
    ) -> Result<(), Status> {
        let mut last = self.last.lock().await;
        if let Some((ended, result)) = &*last
            && *ended > since
        {
            return result.clone();
        }

        // Keep the old token during the attempt. A call that fails with it waits for this attempt, and is sent again.
        let session = tokio::select! {
            session = self.authenticate(member) => session,
            () = timeout => Ok(LoginSession::LoggedOut),
        };

        self.session.send_replace(session.clone().unwrap_or(LoginSession::LoggedOut));
        let result = session.map(drop);
        *last = Some((Instant::now(), result.clone()));
        result
    }

    /// Copies the session, with its token, from another endpoint's login.
    pub(super) fn borrow_from(&self, other: &Self) {
        let session = other.session.borrow().clone();
        self.session.send_replace(session);
    }

    /// Logs in through one member. An error applies to the whole cluster. Returns `LoggedOut` if this member could not
    /// check the password.
    async fn authenticate(&self, member: Client) -> Result<LoginSession, Status> {
        let mut member = member.auth_client();
        match member.authenticate(self.user.clone(), self.password.0.clone()).await {
            Ok(answer) => {
                let token = HeaderValue::try_from(answer.token());
                token.map(LoginSession::Token).map_err(|_| Status::internal("odd token"))
            }
            Err(Error::GRpcStatus(status)) => match status.message() {
                message if message.contains("authentication is not enabled") => {
                    Ok(LoginSession::Open)
                }
                message if message.contains("authentication failed") => Err(status),
                _ => Ok(LoginSession::LoggedOut),
            },
            Err(_) => Ok(LoginSession::LoggedOut),
        }
    }
}

/// Whether a call was refused because it had no valid token. Such a call changed nothing.
pub(super) fn has_expired(error: &Error) -> bool {
    let message = error_message(error);
    let reasons = ["invalid auth token", "user name is empty", "revision of auth store is old"];
    reasons.iter().any(|reason| message.contains(reason))
}

/// Whether etcd refused a call because of the user or its rights.
pub(crate) fn is_auth_error(message: &str) -> bool {
    lacks_rights(message) || ["user name", "auth token"].iter().any(|about| message.contains(about))
}

/// Whether etcd identified the caller, and refused that user.
pub(super) fn lacks_rights(message: &str) -> bool {
    // Before 3.6, the maintenance API passes on the last of these, and not the usual wording.
    let reasons = ["permission denied", "user name not found", "auth: user not found"];
    reasons.iter().any(|reason| message.contains(reason))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_login_carries_no_token() {
        let session = watch::Sender::new(LoginSession::Token(HeaderValue::from_static("expired")));
        let (user, password) = ("root".to_owned(), Password(String::new()));
        let login = EtcdLogin { user, password, session, last: Mutex::default() };
        let is_signed = |call: &str| {
            let request = Request::post(format!("/etcdserverpb.{call}")).body(()).unwrap();
            login.sign(request).headers().contains_key("token")
        };
        assert!(is_signed("Maintenance/HashKV") && !is_signed("Auth/Authenticate"));
    }
}
