//! Which lost members `--confirm-lost` confirms.
//!
//! A command line outlives its outage in the shell's history, and new members often get the old names. So `apply -f`
//! takes a member's id, which no later member has. A saved plan is already tied to its members, so a name is enough.

use crate::base::finding::{Code, Finding};
use crate::cli::args::ApplyArgs;
use crate::model::cluster::member::{MemberId, Name};
use crate::plan::Plan;

/// The members that a plan gives up unseen, and the values of `--confirm-lost`.
pub(super) struct LostConsent<'a> {
    members: Vec<LostMember<'a>>,
    given: &'a [String],
}

/// A member that the operator must confirm as lost.
pub(super) struct LostMember<'a> {
    pub name: &'a Name,
    /// `None` for an entry of the file that no member list has.
    id: Option<MemberId>,
    is_in_saved_plan: bool,
}

impl<'a> LostConsent<'a> {
    pub(super) fn new(plan: &'a Plan, args: &'a ApplyArgs) -> Self {
        let member = |name: &'a Name| {
            let listed = plan.base.members.iter().find(|member| plan.name(member) == *name);
            LostMember { name, id: listed.map(|it| it.id), is_in_saved_plan: args.plan.is_some() }
        };
        Self { members: plan.confirm_lost.iter().map(member).collect(), given: &args.confirm_lost }
    }

    /// Returns the members that no flag confirms.
    pub(super) fn unconfirmed(&self) -> impl Iterator<Item = &LostMember<'a>> {
        self.members.iter().filter(|member| !self.given.iter().any(|it| member.accepts(it)))
    }

    /// Fails unless the flags confirm every member. The error has the flags that do.
    pub(super) fn check_flags(&self) -> Result<(), Finding> {
        if self.unconfirmed().next().is_none() {
            return Ok(());
        }

        let is_by_name =
            |member: &LostMember<'_>| self.given.iter().any(|it| **member.name == **it);
        let is_unknown = |value: &String| {
            !self.members.iter().any(|member| member.accepts(value) || **member.name == **value)
        };
        let message = if self.given.iter().any(is_unknown) {
            "`--confirm-lost` does not match the members that this plan gives up"
        } else if self.unconfirmed().any(is_by_name) {
            "with `apply -f`, `--confirm-lost` takes a member's id instead of its name"
        } else {
            "`--yes` does not confirm that a member is lost"
        };
        let risk = (!self.given.is_empty()).then_some(
            "A command from an earlier recovery is not safe to repeat: these members may still run.",
        );

        let flags = self.members.iter().flat_map(|it| ["--confirm-lost".to_owned(), it.value()]);
        let flags = shell_words::join(flags);
        Err(Code::CannotPrompt
            .error(message)
            .details(self.unconfirmed().map(LostMember::doubt))
            .details(risk)
            .help(format!("if these members are gone permanently, pass `{flags}`")))
    }
}

impl LostMember<'_> {
    /// Says why this member must be confirmed.
    pub(super) fn doubt(&self) -> String {
        let name = self.name;
        let id = self.required_id().map(|id| id.to_string()).filter(|id| **name != **id);
        let id = id.map_or_default(|id| format!(" (id {id})"));
        format!("Could not inspect the machine of `{name}`{id}.")
    }

    /// Whether this value of `--confirm-lost` confirms the member.
    fn accepts(&self, value: &str) -> bool {
        let is_id = self.id.is_some_and(|id| value.parse() == Ok(id));
        is_id || (self.required_id().is_none() && **self.name == *value)
    }

    /// The value of `--confirm-lost` to advise.
    fn value(&self) -> String {
        self.required_id().map_or_else(|| self.name.to_string(), |id| id.to_string())
    }

    fn required_id(&self) -> Option<MemberId> {
        self.id.filter(|_| !self.is_in_saved_plan)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(id: Option<u64>, is_in_saved_plan: bool, value: &str) -> Result<(), String> {
        let name = &Name::from("m2");
        let members = vec![LostMember { name, id: id.map(MemberId), is_in_saved_plan }];
        LostConsent { members, given: &[value.to_owned()] }
            .check_flags()
            .map_err(|it| it.to_string())
    }

    #[test]
    fn a_name_confirms_only_in_a_saved_plan_or_without_a_known_id() {
        assert_eq!(check(Some(0xab), true, "m2"), Ok(()));
        assert_eq!(check(None, false, "m2"), Ok(()));
        let refusal = check(Some(0xab), false, "m2").unwrap_err();
        assert!(refusal.contains("`--confirm-lost 00000000000000ab`"), "{refusal}");
    }

    #[test]
    fn an_id_confirms_only_its_own_member() {
        for is_saved in [false, true] {
            // etcdctl prints an id without its leading zeros.
            assert_eq!(check(Some(0xab), is_saved, "ab"), Ok(()));
            assert!(check(Some(0xab), is_saved, "ac").unwrap_err().contains("does not match"));
        }
        assert!(check(None, false, "ab").unwrap_err().contains("`--confirm-lost m2`"));
    }
}
