//! Prints a finding once if it is the same for several members or hosts. JSON keeps each one, and so does a
//! plan as text with `-v`.

use std::net::IpAddr;

use crate::base::finding::{Finding, FindingSet, Severity};
use crate::base::text::Text;
use crate::report::code;

struct NameSubstitution<'f> {
    old: &'f str,
    new: &'f str,
}

/// Merges findings that are equal, or differ only in a name. The first one is kept, and lists the other names.
pub(crate) fn without_repeats(findings: &[Finding]) -> Vec<Finding> {
    let mut kept: Vec<(&Finding, Vec<NameSubstitution<'_>>)> = Vec::new();
    let mut seen = FindingSet::default();
    for finding in findings.iter().filter(|finding| seen.insert(finding)) {
        let earlier = kept.iter_mut().find_map(|(first, repeats)| {
            let renaming = renaming(first, finding)?;
            repeats
                .first()
                .is_none_or(|known| known.old == renaming.old)
                .then_some((repeats, renaming))
        });
        match earlier {
            Some((repeats, renaming)) => repeats.push(renaming),
            None => kept.push((finding, Vec::new())),
        }
    }

    let merged = kept.into_iter().map(|(first, repeats)| {
        let names: Vec<_> = repeats.iter().map(|renaming| code(renaming.new)).collect();
        let others =
            (!names.is_empty()).then(|| format!("the same applies to {}", names.join(", ")));
        first.clone().details(others)
    });
    merged.collect()
}

/// Returns the name substitution that turns `first` into `other`, if the two findings can be merged.
fn renaming<'f>(first: &'f Finding, other: &'f Finding) -> Option<NameSubstitution<'f>> {
    let shape = |finding: &Finding| (finding.severity, finding.details.len(), finding.help.len());
    if first.code != other.code || first.at != other.at || shape(first) != shape(other) {
        return None;
    }

    let mut pairs = first.message.words().zip(other.message.words());
    let (old, new) = pairs.find(|(old, new)| old != new)?;

    // The operator must follow each refusal's hints, so none of their commands may be left out.
    let has_own_help = first.help.iter().any(|help| help.text().words().any(|word| word == old));
    if has_own_help && first.severity != Severity::Warning {
        return None;
    }

    let member =
        if first.severity == Severity::Warning { member_after_host(first, other) } else { None };
    let is_renamed = |(first, other): (Text, Text)| {
        let pairs = first.words().zip(other.words());
        first.words().count() == other.words().count()
            && pairs.into_iter().all(|(one, two)| {
                one == two || (one, two) == (old, new) || Some((one, two)) == member
            })
    };

    (is_name(new, &other.message) && first.lines().zip(other.lines()).all(is_renamed))
        .then_some(NameSubstitution { old, new })
}

/// Returns the members of two messages such as "`10.0.0.1`: m1 has ...", which name a host and then its member.
fn member_after_host<'f>(first: &'f Finding, other: &'f Finding) -> Option<(&'f str, &'f str)> {
    let member = |finding: &'f Finding| {
        let (mut words, mut code) = (finding.message.words(), finding.message.code_spans());
        let begins_with_host = words.next() == code.next();
        words.next().filter(|word| begins_with_host && code.next() != Some(word))
    };
    member(first).zip(member(other))
}

/// Whether `word` is a name: the first word of the message, or marked as code. Numbers and versions do not count.
fn is_name(word: &str, message: &Text) -> bool {
    let is_named =
        message.words().next() == Some(word) || message.code_spans().any(|span| span == word);
    is_named && (word.contains(char::is_alphabetic) || word.parse::<IpAddr>().is_ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn merged(messages: &[&str]) -> Vec<String> {
        let findings: Vec<_> =
            messages.iter().map(|message| Finding::refusal("E0209", message)).collect();
        without_repeats(&findings).iter().map(ToString::to_string).collect()
    }

    #[test]
    fn only_a_name_may_differ() {
        assert_eq!(
            merged(&["m1 runs 3.6.1", "m2 runs 3.6.1", "m3 runs 3.6.2", "m4 runs 3.6.1"]),
            ["E0209: m1 runs 3.6.1\n  the same applies to `m2`, `m4`", "E0209: m3 runs 3.6.2"]
        );
        assert_eq!(merged(&["no etcd on `10.0.0.1`", "no etcd on `10.0.0.2`"]).len(), 1);
        assert_eq!(merged(&["m1 runs `3.6.1`", "m1 runs `3.6.2`"]).len(), 2);
        assert_eq!(merged(&["m1 is dead", "m1 is dead"]), ["E0209: m1 is dead"]);
        assert_eq!(merged(&["m1 is dead", "m1 is behind"]).len(), 2);
        assert_eq!(merged(&["`h1` lacks `a`", "`h2` lacks `a`", "`h1` lacks `b`"]).len(), 2);
    }

    #[test]
    fn a_warning_may_name_both_a_host_and_its_member() {
        let count = |messages: [&str; 2]| {
            without_repeats(&messages.map(|it| Finding::warning("W0526", it))).len()
        };
        assert_eq!(count(["`h1`: m1 has `A`", "`h2`: m2 has `A`"]), 1);
        assert_eq!(count(["`h1`: m1 has `A`", "`h2`: m2 has `B`"]), 2);
        assert_eq!(count(["`h1`: `a` is missing", "`h2`: `b` is missing"]), 2);
    }

    #[test]
    fn each_refusal_keeps_its_own_command() {
        let refusal = |name| {
            Finding::refusal("E0482", format!("`{name}` may run")).help(format!("`--lost {name}`"))
        };
        assert_eq!(without_repeats(&["m2", "m3"].map(refusal)).len(), 2);
    }
}
