//! The connection settings that come from a flag or a variable, and how an error names them.
//!
//! A rule that reports a failed connection does not know where its settings came from, and a reader assumes the
//! topology file. A variable that was exported for a different cluster is invisible, and editing the file has no
//! effect.

use std::mem;

use clap::parser::ValueSource;

use crate::base::finding::{Code, Finding, Severity};
use crate::base::help::Hint;
use crate::base::help::markup::{HintMarkup, MarkupSpan};
use crate::base::text::Text;
use crate::cli::connection::{ConnectionFlags, variable};
use crate::cli::console::Console;
use crate::cli::file::LoadedTopology;
use crate::plan::Plan;
use crate::planner::draft::with_finding;
use crate::report::code;

/// A connection setting that both the topology file and the command line can give.
struct Setting {
    /// What the setting is called in a sentence.
    noun: &'static str,
    /// The flag without its dashes, and the placeholder for its value.
    flag: &'static str,
    placeholder: &'static str,
    field: &'static str,
    /// The findings that a wrong value may cause, even if they name neither the setting nor its value.
    symptoms: &'static [Code],
}

const ENDPOINTS: Setting = Setting {
    noun: "endpoint list",
    flag: "endpoints",
    placeholder: "URL",
    field: "connect.endpoints",
    symptoms: &[Code::NoMemberResponds, Code::ClusterIdMismatch, Code::EndpointsSpanClusters],
};
const CA: Setting = Setting {
    noun: "CA file",
    flag: "cacert",
    placeholder: "FILE",
    field: "connect.caFile",
    symptoms: &[Code::TlsHandshakeFailed],
};
const CERTIFICATE: Setting = Setting {
    noun: "client certificate",
    flag: "cert",
    placeholder: "FILE",
    field: "connect.certFile",
    symptoms: &[Code::ClientCertificateRequired, Code::PermissionDenied],
};
const KEY: Setting = Setting {
    noun: "client key",
    flag: "key",
    placeholder: "FILE",
    field: "connect.keyFile",
    symptoms: &[],
};
const USER: Setting = Setting {
    noun: "user",
    flag: "user",
    placeholder: "NAME",
    field: "connect.user",
    symptoms: &[
        Code::WrongUserOrPassword,
        Code::MissingPassword,
        Code::PermissionDenied,
        Code::LockPermissionDenied,
        Code::RecordsPermissionDenied,
        Code::RecordedSettingsUnreadable,
    ],
};
const PASSWORD: Setting = Setting {
    noun: "password",
    flag: "user",
    placeholder: "NAME:PASSWORD",
    field: "connect.passwordFile",
    symptoms: &[Code::WrongUserOrPassword],
};
const SSH_USER: Setting = Setting {
    noun: "ssh user",
    flag: "ssh-user",
    placeholder: "USER",
    field: "driver.ssh.user",
    symptoms: SSH_FAILURES,
};
const SSH_CONFIG: Setting = Setting {
    noun: "ssh configuration",
    flag: "ssh-config",
    placeholder: "FILE",
    field: "driver.ssh.configFile",
    symptoms: SSH_FAILURES,
};
const SSH_FAILURES: &[Code] =
    &[Code::SshAccessFailed, Code::NoSshTunnel, Code::NoCertificateFromHost, Code::HostNotChecked];

/// The connection settings of one cluster that do not come from its topology file.
pub(in crate::cli) struct Overrides(Vec<Override>);

struct Override {
    setting: &'static Setting,
    source: OverrideSource,
    /// The values in effect. Empty for a password.
    values: Vec<String>,
    /// The field that the setting would otherwise come from, if the file has one.
    hidden_field: Option<&'static str>,
}

#[derive(Clone, PartialEq, Eq)]
enum OverrideSource {
    Flag,
    Variable(String),
    /// One of etcdctl's variables. These count only where the file has no value.
    Fallback(String),
}

impl Overrides {
    /// Collects the overrides of this command line. Without a topology file there are none.
    pub(in crate::cli) fn new(wanted: Option<&LoadedTopology>, console: Console) -> Self {
        let Some(wanted) = wanted else { return Self(Vec::new()) };
        let (connect, ssh) = (&wanted.connect, wanted.own_driver.ssh.clone().unwrap_or_default());
        let etcdctl = ConnectionFlags::etcdctl_for(Some(wanted));

        let find = |setting: &'static Setting, is_in_file: bool, fallback: Option<String>| {
            let suffix = setting.flag.to_uppercase();
            let (source, values) = match console.invocation.values(setting.flag) {
                Some((ValueSource::CommandLine, values)) => (OverrideSource::Flag, values),
                Some((_, values)) => {
                    (OverrideSource::Variable(format!("ETCDPLAN_{suffix}")), values)
                }
                None if is_in_file => return None,
                None => (OverrideSource::Fallback(format!("ETCDCTL_{suffix}")), vec![fallback?]),
            };
            let hidden_field = is_in_file.then_some(setting.field);
            Some(Override { setting, source, values, hidden_field })
        };

        let mut files = [
            find(&CA, connect.ca_file.is_some(), etcdctl.cacert),
            find(&CERTIFICATE, connect.cert_file.is_some(), etcdctl.cert),
            find(&KEY, connect.key_file.is_some(), etcdctl.key),
        ];
        if connect.ssh_access().credentials {
            for file in files.iter_mut().flatten() {
                file.hidden_field.get_or_insert("connect.credentials");
            }
        }

        let mut user = find(&USER, connect.user.is_some(), etcdctl.user);
        let password = Override::password(user.as_mut(), wanted);
        let others = [
            find(&ENDPOINTS, !connect.endpoints.is_empty(), None),
            user,
            password,
            find(&SSH_USER, ssh.user.is_some(), None),
            find(&SSH_CONFIG, ssh.config_file.is_some(), None),
        ];
        Self(files.into_iter().chain(others).flatten().collect())
    }

    /// Names each override in the findings that it may have caused, and makes their hints refer to it. A second call
    /// changes nothing.
    pub(in crate::cli) fn name_in<'f>(&self, findings: impl IntoIterator<Item = &'f mut Finding>) {
        for finding in findings {
            let causes: Vec<_> = self.0.iter().filter(|it| it.may_cause(finding)).collect();
            for cause in causes {
                cause.name_in(finding);
            }
        }
    }

    /// Like [`Self::name_in`], for the error of a command.
    pub(in crate::cli) fn explain(&self, mut why: Vec<Finding>) -> Vec<Finding> {
        self.name_in(&mut why);
        why
    }

    /// Like [`Self::name_in`], for the findings of a plan.
    pub(in crate::cli) fn explain_plan(&self, mut plan: Plan) -> Plan {
        let mut findings = self.explain(plan.findings.clone());
        if findings != plan.findings
            && let Some(last) = findings.pop()
        {
            // The plan's id covers its findings, and adding one computes the id again.
            plan.findings = findings;
            return with_finding(plan, last);
        }
        plan
    }
}

impl Override {
    /// Finds where the password comes from, unless that is the file. Removes the password from a `user` that has the
    /// form `name:password`.
    fn password(user: Option<&mut Self>, wanted: &LoadedTopology) -> Option<Self> {
        let is_in_file = wanted.connect.password_file.is_some();
        let given = |name: &str| variable(name).map(|_| name.to_owned());

        let source = if let Some(user) = user
            && let Some((name, _)) = user.values.first().and_then(|login| login.split_once(':'))
        {
            user.values = vec![name.to_owned()];
            match user.source.clone() {
                OverrideSource::Fallback(name) => OverrideSource::Variable(name),
                source => source,
            }
        } else if let Some(name) = given("ETCDPLAN_PASSWORD") {
            OverrideSource::Variable(name)
        } else {
            OverrideSource::Fallback(given("ETCDCTL_PASSWORD").filter(|_| !is_in_file)?)
        };

        let hidden_field = is_in_file.then_some(PASSWORD.field);
        Some(Self { setting: &PASSWORD, source, values: Vec::new(), hidden_field })
    }

    /// Whether a finding is a symptom of this setting, advises changing it, or is an error about its file or URL.
    fn may_cause(&self, finding: &Finding) -> bool {
        let mut hints = finding.help.iter().flat_map(|hint| HintMarkup::from(hint).0);
        let is_address = ["FILE", "URL"].contains(&self.setting.placeholder);
        let is_value = |span: &str| self.values.iter().any(|value| span.ends_with(value.trim()));

        finding.is_any_of(self.setting.symptoms)
            || hints.any(|span| self.is_flag(&span) || self.is_field(&span))
            || (is_address
                && finding.severity > Severity::Warning
                && finding.message.code_spans().any(is_value))
    }

    fn name_in(&self, finding: &mut Finding) {
        let evidence = self.evidence();
        if finding.details.contains(&evidence) {
            return;
        }
        finding.details.push(evidence);
        if matches!(self.source, OverrideSource::Fallback(_)) {
            return;
        }

        let hints = mem::take(&mut finding.help).into_iter();
        finding.help = hints.filter_map(|hint| self.redirected(hint)).collect();
        if let Some(field) = self.hidden_field {
            let undo = if self.source == OverrideSource::Flag { "leave out" } else { "unset" };
            let source = self.source_in_hints();
            finding.help.push(format!("to use the file's `{field}`, {undo} `{source}`").into());
        }
    }

    /// Says where the value comes from: "the user `ci` comes from `ETCDPLAN_USER`, which overrides `connect.user`".
    fn evidence(&self) -> Text {
        let Setting { noun, flag, .. } = self.setting;
        let value = match self.values.as_slice() {
            [] => String::new(),
            values => format!(" {}", code(values.join(", "))),
        };
        let source = match &self.source {
            OverrideSource::Flag => format!("--{flag}"),
            OverrideSource::Variable(name) | OverrideSource::Fallback(name) => name.clone(),
        };
        let effect = match self.hidden_field {
            Some(field) => format!("which overrides `{field}`"),
            None => "not from the topology file".to_owned(),
        };
        format!("the {noun}{value} comes from `{source}`, {effect}").into()
    }

    /// Makes a hint name the source in place of the flag or the field. Drops a hint that offers a choice of the two.
    fn redirected(&self, hint: Hint) -> Option<Hint> {
        let HintMarkup(mut spans) = HintMarkup::from(&hint);
        match (spans.iter().any(|it| self.is_flag(it)), spans.iter().any(|it| self.is_field(it))) {
            (false, false) => Some(hint),
            (true, true) => None,
            _ => {
                for span in spans.iter_mut().filter(|it| self.is_flag(it) || self.is_field(it)) {
                    *span = MarkupSpan::Code(self.source_in_hints());
                }
                Some(HintMarkup(spans).into())
            }
        }
    }

    /// A flag gets its placeholder, because a comment would translate a bare flag back into the file's field.
    fn source_in_hints(&self) -> String {
        match &self.source {
            OverrideSource::Flag => format!("--{} {}", self.setting.flag, self.setting.placeholder),
            OverrideSource::Variable(name) | OverrideSource::Fallback(name) => name.clone(),
        }
    }

    /// A hint with `--user` means the user's name, and so not the password.
    fn is_flag(&self, span: &MarkupSpan) -> bool {
        self.setting.field != PASSWORD.field
            && matches!(span, MarkupSpan::Flag { name, rest } if name == self.setting.flag && rest.is_empty())
    }

    fn is_field(&self, span: &MarkupSpan) -> bool {
        matches!(span, MarkupSpan::Field(field) if field == self.setting.field)
    }
}
