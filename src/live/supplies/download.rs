//! Downloads a file, through the proxy that the environment names, and shows a progress bar in the activity line.

use std::io::{self, Read};
use std::sync::Arc;
use std::time::Duration;

use ureq::tls::{Certificate, RootCerts, TlsConfig};
use ureq::{Agent, Proxy};

use crate::base::awaited::AwaitedGuard;
use crate::base::input::Input;
use crate::base::p521;
use crate::base::url::is_localhost;

const ANSWER_TIMEOUT: Duration = Duration::from_secs(30);
const DOWNLOAD_TIMEOUT: Duration = Duration::from_mins(15);

/// The width of the progress bar, in characters.
const BAR: usize = 20;

/// Returns the file `name` below the URL `folder`, or why that failed. This blocks.
pub(super) fn download(folder: &str, name: &str) -> Result<Vec<u8>, String> {
    let url = format!("{folder}/{name}");
    let failed = |error: &dyn std::fmt::Display| format!("`{url}`: {error}");
    let line = AwaitedGuard::new(name);
    let body = agent(&url).get(&url).call().map_err(|error| failed(&error))?.into_body();

    let total = body.content_length().and_then(|total| total.try_into().ok());
    let body = ProgressReader { source: body.into_reader(), name, done: 0, total, line };
    Input::Release.read(body).map_err(|error| failed(&error))
}

/// Trusts the system's CAs, and follows no redirect from https to http.
fn agent(url: &str) -> Agent {
    let is_https = url.starts_with("https:");
    let is_local = url.parse::<http::Uri>().is_ok_and(|url| url.host().is_some_and(is_localhost));
    let system = rustls_native_certs::load_native_certs().certs;
    let roots = RootCerts::from(system.iter().map(|der| Certificate::from_der(der).to_owned()));
    let provider = Arc::new(p521::provider());

    let config = Agent::config_builder()
        .tls_config(
            TlsConfig::builder()
                .root_certs(roots)
                .unversioned_rustls_crypto_provider(provider)
                .build(),
        )
        .https_only(is_https)
        .proxy(Proxy::try_from_env().filter(|_| is_https || !is_local))
        .user_agent(concat!("etcdplan/", env!("CARGO_PKG_VERSION")))
        .timeout_connect(Some(ANSWER_TIMEOUT))
        .timeout_recv_response(Some(ANSWER_TIMEOUT))
        .timeout_recv_body(Some(DOWNLOAD_TIMEOUT));
    config.build().into()
}

struct ProgressReader<'a, R> {
    source: R,
    name: &'a str,
    done: usize,
    total: Option<usize>,
    line: AwaitedGuard,
}

impl<R: Read> Read for ProgressReader<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.source.read(buffer)?;
        self.done += length;

        let filled = self.total.and_then(|total| (self.done * BAR).checked_div(total));
        let bar =
            filled.map_or_default(|filled| format!(" [{:<BAR$}]", "#".repeat(filled.min(BAR))));
        self.line = AwaitedGuard::new(&format!("{}{bar} {} MiB", self.name, self.done >> 20));
        Ok(length)
    }
}
