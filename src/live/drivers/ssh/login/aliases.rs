//! Finds the ssh alias of a host. etcd knows a host by its address, but the ssh configuration often only by an alias.

use std::path::absolute;
use std::{env, fs};

use futures_util::future::join_all;

use crate::base::finding::Finding;
use crate::live::drivers::ssh::login::{SshDestination, SshHostConfig, SshLogin};

impl SshLogin {
    /// Decides how ssh reaches a host. If it has no jump host or `HostName` of its own, it borrows the jump host of
    /// `sibling`, a known host of the cluster, where possible.
    pub(in crate::live::drivers::ssh) async fn destination(
        &self,
        host: &str,
    ) -> Result<SshDestination, Finding> {
        let own = self.configured(host, host, &[]).await?;
        let Some(sibling) = &self.sibling else { return Ok(own) };
        let is_configured = own.config.jump_host().is_some() || !own.config.is_at(host);
        if is_configured {
            return Ok(own);
        }

        // The sibling's own master would lead to the sibling.
        let mut elsewhere = vec![
            format!("-oHostName={}", host.replace('%', "%%")),
            "-oControlPath=none".to_owned(),
        ];
        let model = self.configured(sibling, sibling, &[]).await?.config;
        // The sibling's key would not fit, and only the host's own alias knows the name of its key.
        if model.host_key_alias().is_some() && !model.is_at(host) {
            if let Some(alias) = self.alias_at(host, sibling, &model).await {
                return self.configured(host, &alias, &[]).await;
            }
            let own = if model.port() == 22 {
                host.to_owned()
            } else {
                format!("[{host}]:{}", model.port())
            };
            elsewhere.push(format!("-oHostKeyAlias={own}"));
        }

        let like_sibling = self.configured(host, sibling, &elsewhere).await?;
        Ok(if like_sibling.config.jumps_to_any_host() { like_sibling } else { own })
    }

    /// Returns the options with which a hook's `ssh`, `scp` or `sftp` reaches `host` as this login does.
    ///
    /// A hook may log in to several hosts, so of the options borrowed from `sibling`, it gets only those that are not
    /// about one host.
    pub(in crate::live::drivers::ssh) async fn options_for_hooks(&self, host: &str) -> Vec<String> {
        let file = self.config_file.as_ref().map(|file| absolute(file).unwrap_or(file.clone()));
        let mut options: Vec<_> =
            file.iter().flat_map(|file| ["-F".to_owned(), file.display().to_string()]).collect();
        // `-l` has another meaning for `scp` and `sftp`.
        options.extend(self.user.as_ref().map(|user| format!("-oUser={user}")));

        if self.sibling.is_some()
            && let Ok(own) = self.configured(host, host, &[]).await
            && let Ok(used) = self.destination(host).await
        {
            options.extend(used.config.route_unlike(&own.config));
        }
        options
    }

    /// Whether a host is behind a jump host that can also be used for the cluster's other hosts.
    pub(in crate::live::drivers::ssh) async fn has_jump_host(&self, host: &str) -> bool {
        self.configured(host, host, &[]).await.is_ok_and(|to| to.config.jumps_to_any_host())
    }

    /// Guesses the ssh alias of a member's host by analogy with `sibling`, the known alias for the member
    /// `siblings_name`. A guess counts only if the ssh configuration confirms it.
    pub(in crate::live::drivers::ssh) async fn alias(
        &self,
        name: &str,
        address: &str,
        siblings_name: &str,
    ) -> Option<String> {
        let sibling = self
            .sibling
            .as_deref()
            .filter(|sibling| sibling.parse::<std::net::IpAddr>().is_err())?;
        let config_of =
            async |alias: &str| Some(self.configured(alias, alias, &[]).await.ok()?.config);
        let model = config_of(sibling).await?;

        let is_word = |name: &str| {
            !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c))
        };
        if is_word(name) && is_word(siblings_name) && sibling.contains(siblings_name) {
            let renamed = sibling.replacen(siblings_name, name, 1);
            let config = config_of(&renamed).await?;
            if config.jump_host() == model.jump_host()
                && config.is_at(&renamed) == model.is_at(sibling)
            {
                return Some(renamed);
            }
        }

        self.alias_at(address, sibling, &model).await
    }

    /// Finds an alias for this address that has the same jump host as the sibling, whose configuration is `model`.
    async fn alias_at(
        &self,
        address: &str,
        sibling: &str,
        model: &SshHostConfig,
    ) -> Option<String> {
        let usual = env::home_dir().map(|home| home.join(".ssh/config"));
        let file =
            self.config_file.clone().or(usual).and_then(|file| fs::read_to_string(file).ok());
        let named = named_in(&file.unwrap_or_default(), address);

        let guesses = named.into_iter().chain(renumbered(sibling)).map(async |guess| {
            let config = self.configured(&guess, &guess, &[]).await.ok()?.config;
            (config.is_at(address) && config.jump_host() == model.jump_host()).then_some(guess)
        });
        join_all(guesses).await.into_iter().flatten().next()
    }
}

/// The first name in each `Host` block of a configuration file that has this `HostName`.
fn named_in(config: &str, address: &str) -> Vec<String> {
    let (mut names, mut block) = (Vec::new(), None);
    for line in config.lines() {
        let mut words = line.split([' ', '\t', '=']).filter(|word| !word.is_empty());
        match (words.next().map(str::to_lowercase).as_deref(), words.next()) {
            (Some("host"), name) => block = name.filter(|name| !name.contains(['*', '?', '!'])),
            (Some("hostname"), Some(name)) if name == address => {
                names.extend(block.map(str::to_owned));
            }
            _ => {}
        }
    }
    names
}

/// Returns the ten variants of an alias in which its last digit is replaced by 0 to 9.
fn renumbered(alias: &str) -> Vec<String> {
    let Some((before, after)) = alias.rsplit_once(|c: char| c.is_ascii_digit()) else {
        return Vec::new();
    };
    (0..10).map(|digit| format!("{before}{digit}{after}")).collect()
}
