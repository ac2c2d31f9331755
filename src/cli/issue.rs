//! `etcdplan issue`: gives an application a client certificate, its key, and the CAs that it must trust. It contacts
//! nobody.

mod files;

use std::path::{Path, absolute};

use crate::base::amount::{day, now, seconds};
use crate::base::finding::{Code, Finding};
use crate::base::local_path::local_path;
use crate::base::url::Urls;
use crate::cli::Exit;
use crate::cli::args::IssueArgs;
use crate::cli::console::Console;
use crate::cli::file::{self, LoadedTopology};
use crate::cli::fleet::resolved;
use crate::live::drivers::LoginTerminal as _;
use crate::live::supplies::Supplies;
use crate::live::supplies::issue::Application;
use crate::model::access::chain::Trust;
use crate::model::access::clients::{client_authorities, server_authorities};
use crate::model::access::port::AllowedNames;
use crate::model::evidence::hosts::{Certificate, variables};
use crate::model::topology::{LONGEST_LIFETIME, SHORTEST_LIFETIME, Tls, TlsSide, Topology};
use crate::plan::start_settings::tls_defaults::MEMBER_MARKER;
use crate::report::adopt::scalar;
use crate::report::code;

use files::{ApplicationFiles, ApplicationKey};

pub(super) fn run(args: &IssueArgs, console: Console) -> Result<Exit, Vec<Finding>> {
    let wanted = file::topology(&args.file)?;
    let tls = wanted.tls.as_ref().ok_or_else(|| {
        Code::CannotIssue
            .refusal(format!("{} has no `tls` section", code(args.file.display())))
            .help("name the cluster's CA and its key there: `tls: { ca: FILE, caKey: FILE }`")
    })?;
    let files = ApplicationFiles::read(&args.out, &args.name, &wanted.cluster.name)?;
    let key = files.key(args.csr.as_deref())?;
    let application = application(args, &wanted, tls, files.old.as_ref())?;

    let signer = Supplies::new(&wanted, &wanted.folder())
        .signer(TlsSide::Clients, |question| console.ask_secret(question))?;
    let issued = signer.issue_to(&application, key.public(), seconds(&now()).unwrap_or_default());
    let issued = issued.map_err(|why| {
        Code::CannotIssue
            .refusal(format!("cannot issue a certificate for `{}`", args.name))
            .detail(why)
    })?;
    files.write(&issued, &key, &server_authorities(tls))?;

    say_what_was_written(&files, &key, &issued, tls, console);
    say_how_to_list(&wanted, &args.name, &files.certificate, console);
    console.print(&etcdctl_variables(&wanted, &files))
}

/// Decides what the certificate says. `old` is the one that it renews.
fn application(
    args: &IssueArgs,
    file: &Topology,
    tls: &Tls,
    old: Option<&Certificate>,
) -> Result<Application, Finding> {
    let lifetime = args.lifetime.unwrap_or(tls.lifetime);
    if !(SHORTEST_LIFETIME..=LONGEST_LIFETIME).contains(&lifetime) {
        return Err(Code::CannotIssue
            .refusal(format!("the lifetime is {lifetime}, and must be from a day to 100 years"))
            .help("pass one such as `--lifetime 90d`; `m` means minutes"));
    }

    let user = match &args.user {
        Some(user) if user.contains(':') => {
            let error = Code::Usage.error("`--user` has a `:`, and may have a password");
            return Err(error.help("write only the user's name, because a certificate is public"));
        }
        Some(user) => Some(user.clone()),
        None => old.map(|old| kept_user(old, tls)).transpose()?.flatten(),
    };
    let marks = names_of_members(file);
    if let Some(user) = user.as_ref().filter(|user| marks.contains(user)) {
        return Err(Code::CannotIssue
            .refusal(format!("the name {} marks a member", code(user)))
            .help("create another user in etcd for the application, and name that with `--user`"));
    }

    let demanded = demanded_names(file, TlsSide::Clients);
    let host_name = demanded.iter().find(|name| !marks.contains(name)).cloned();
    if let (None, Some(name)) = (&host_name, demanded.first()) {
        return Err(Code::CannotIssue
            .refusal(format!(
                "the client port demands the name {}, which marks a member",
                code(name)
            ))
            .help("give `ETCD_CLIENT_CERT_ALLOWED_HOSTNAME` a name that only clients have"));
    }
    Ok(Application { name: args.name.clone(), user, host_name, lifetime: lifetime.0 })
}

/// Returns the user of a certificate that is renewed. Anybody can make a certificate, so only one from the file's CAs
/// vouches for its user.
fn kept_user(old: &Certificate, tls: &Tls) -> Result<Option<String>, Finding> {
    let Some(user) = old.subject.common_name() else { return Ok(None) };
    let cas = client_authorities(tls);
    if (Trust { cas: cas.iter().collect(), now: None }).verify_issuers(old, None).is_ok() {
        return Ok(Some(user.to_owned()));
    }
    Err(Code::CannotIssue
        .refusal(format!(
            "the present certificate is for the user {}, and from none of the file's CAs",
            code(user)
        ))
        .help(format!("to keep that user, add {}", code(shell_words::join(["--user", user]))))
        .help("for a certificate without a user, delete the present one first"))
}

/// Returns the names by which a peer port or etcd's users would take a certificate for a member's.
fn names_of_members(file: &Topology) -> Vec<String> {
    let names = file.members.iter().map(|entry| entry.name.to_string());
    names.chain([MEMBER_MARKER.to_owned()]).chain(demanded_names(file, TlsSide::Peers)).collect()
}

fn demanded_names(file: &Topology, side: TlsSide) -> Vec<String> {
    let of_member = |values| -> Vec<_> {
        AllowedNames::in_settings(side, &values)
            .iter()
            .flat_map(AllowedNames::each)
            .map(str::to_owned)
            .collect()
    };
    file.members.iter().map(variables).flat_map(of_member).collect()
}

fn say_what_was_written(
    files: &ApplicationFiles,
    key: &ApplicationKey,
    issued: &Certificate,
    tls: &Tls,
    console: Console,
) {
    let [certificate, key_path, cas] =
        [&files.certificate, &files.key, &files.authorities].map(|it| code(it.display()));
    let verb = if files.old.is_some() { "Renewed" } else { "Issued" };
    let user =
        issued.subject.common_name().map_or_default(|user| format!(" for the user {}", code(user)));
    let ca_ends =
        client_authorities(tls).first().map(|ca| ca.expires).filter(|end| *end < issued.expires);
    let until = ca_ends
        .map_or_else(|| day(issued.expires), |end| format!("its CA expires on {}", day(end)));
    console.note(format!("{verb} {certificate}{user}, valid until {until}."));

    console.note(match key {
        ApplicationKey::New { .. } => format!("Give it to the application with {key_path} and \
            {cas}. Keep the key out of git."),
        ApplicationKey::Existing(_) => format!("Give it to the \
            application with {cas}. The key stays the same."),
        ApplicationKey::OfOldCertificate(_) => format!(
            "Give it to the application with {cas}. It is for the same key as before, which is not in that directory. \
             For a new key, delete the certificate and run this again."
        ),
    });
}

/// Says what the file's `clients` needs in order to have this certificate, unless it does.
fn say_how_to_list(wanted: &LoadedTopology, name: &str, certificate: &Path, console: Console) {
    let (folder, whole) = (resolved(&wanted.folder()), resolved(certificate));
    if wanted.clients.iter().any(|client| resolved(&local_path(&folder, &client.cert)) == whole) {
        return;
    }
    console.note(if let Some(listed) = wanted.clients.iter().find(|client| client.name == name) {
        format!(
            "Once the application has it, also copy it to {}, which `clients` lists.",
            code(&listed.cert)
        )
    } else {
        let cert = scalar(&whole.strip_prefix(&folder).unwrap_or(&whole).to_string_lossy());
        let entry = format!("{{ name: {}, cert: {cert} }}", scalar(name));
        format!("So that no plan locks it out, add {} to `clients` in the file.", code(entry))
    });
}

/// Returns the shell commands with which `etcdctl` connects as the application.
fn etcdctl_variables(file: &Topology, files: &ApplicationFiles) -> String {
    let urls = file.voters().flat_map(|entry| &entry.client_urls).filter(|url| url.is_https());
    let mut endpoints = Vec::new();
    for url in urls {
        if !endpoints.contains(url) {
            endpoints.push(url.clone());
        }
    }

    let path = |path: &Path| absolute(path).unwrap_or_default().display().to_string();
    let export =
        |name, value: &str| format!("export ETCDCTL_{name}={}\n", shell_words::quote(value));
    [
        export("ENDPOINTS", &endpoints.into_iter().collect::<Urls>().to_string()),
        export("CACERT", &path(&files.authorities)),
        export("CERT", &path(&files.certificate)),
        // After `--csr`, only the application knows where its key is.
        if files.key.exists() { export("KEY", &path(&files.key)) } else { String::new() },
    ]
    .concat()
}
