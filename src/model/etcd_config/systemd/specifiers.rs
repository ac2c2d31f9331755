//! `%H` and the other specifiers of `systemd.unit(5)`, as the system's service manager resolves them.

use crate::model::etcd_config::SystemdManager;
use crate::model::etcd_config::text::quoting::Quoting;
use crate::model::etcd_config::text::traced::{NOTHING, TracedChar, TracedText};

/// The parts of `prefix@instance.service`.
#[derive(Clone, Copy)]
pub(super) struct UnitName<'a> {
    pub prefix: &'a str,
    /// The instance name after `@`. It is empty for a template, and `None` for an ordinary unit.
    pub instance: Option<&'a str>,
}

#[derive(Clone, Copy)]
pub(super) struct Specifiers<'a> {
    pub unit: &'a str,
    pub manager: &'a SystemdManager,
}

impl<'a> UnitName<'a> {
    pub(super) fn parse(name: &'a str) -> Self {
        let stem = name.strip_suffix(".service").unwrap_or(name);
        match stem.split_once('@') {
            Some((prefix, instance)) => Self { prefix, instance: Some(instance) },
            None => Self { prefix: stem, instance: None },
        }
    }

    /// Returns the name of the template, if this unit is an instance.
    pub(super) fn template(self) -> Option<Self> {
        self.instance
            .filter(|instance| !instance.is_empty())
            .map(|_| Self { instance: Some(""), ..self })
    }

    pub(super) fn full(self) -> String {
        match self.instance {
            Some(instance) => format!("{}@{instance}.service", self.prefix),
            None => format!("{}.service", self.prefix),
        }
    }
}

impl Specifiers<'_> {
    pub(super) fn expand(self, text: &TracedText) -> TracedText {
        let mut chars = Vec::new();
        let mut at = 0;
        while let Some(c) = text.copy(at) {
            let letter =
                text.get(at + 1).filter(|&next| next == '%' || next.is_ascii_alphanumeric());
            let ('%', Some(letter)) = (c.value, letter) else {
                chars.push(c);
                at += 1;
                continue;
            };

            let whole = at..at + 2;
            match self.value(letter) {
                Some(value) if value.is_empty() => chars.push(TracedChar::new(NOTHING, whole)),
                Some(value) => {
                    chars.extend(value.chars().map(|c| TracedChar::new(c, whole.clone())));
                }
                None => chars.push(TracedChar::unknown("an unknown `%` specifier", whole)),
            }
            at += 2;
        }
        text.derive(Quoting::Specifiers, 0..text.len(), chars)
    }

    fn value(self, letter: char) -> Option<String> {
        let name = UnitName::parse(self.unit);
        let instance = name.instance.unwrap_or_default();
        let last_part = name.prefix.rsplit('-').next().unwrap_or_default();
        let host = self.manager.host_name.as_str();

        let value = match letter {
            '%' => "%",
            'H' => host,
            'l' => host.split('.').next()?,
            'm' => &self.manager.machine_id,
            'n' => self.unit,
            'N' => self.unit.strip_suffix(".service")?,
            'p' => name.prefix,
            'P' => &unescaped(name.prefix)?,
            'i' => instance,
            'I' => &unescaped(instance)?,
            'j' => last_part,
            'J' => &unescaped(last_part)?,
            'f' => &format!("/{}", unescaped(name.instance.unwrap_or(name.prefix))?),
            'd' => &format!("/run/credentials/{}", self.unit),
            'C' => "/var/cache",
            'E' => "/etc",
            'L' => "/var/log",
            'S' => "/var/lib",
            't' => "/run",
            'T' => "/tmp",
            'V' => "/var/tmp",
            // These specifiers describe the service manager, regardless of `User=`.
            'h' => "/root",
            'u' | 'g' => "root",
            'U' | 'G' => "0",
            _ => return None,
        };
        Some(value.to_owned())
    }
}

/// Undoes `systemd-escape`.
fn unescaped(name: &str) -> Option<String> {
    let name = name.replace('-', "/");
    let mut parts = name.split("\\x");
    let mut bytes = parts.next()?.as_bytes().to_vec();
    for part in parts {
        let (digits, rest) = part.split_at_checked(2)?;
        bytes.push(u8::from_str_radix(digits, 16).ok()?);
        bytes.extend(rest.bytes());
    }
    String::from_utf8(bytes).ok()
}
