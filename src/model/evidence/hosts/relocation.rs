//! A member that runs in another directory or unit than its entry names. Only a replacement moves it there.

use crate::base::finding::{Code, Finding};
use crate::base::help::{Hint, HintFlag};
use crate::model::cluster::observation::Observation;
use crate::model::evidence::hosts::{DataState, LocationField, LocationMismatch, Relocation};

impl Relocation {
    /// Whether the data goes to another directory. The old data is then renamed instead of deleted.
    pub(crate) fn moves_data(&self) -> bool {
        self.differences.iter().any(|difference| difference.field != LocationField::Unit)
    }

    /// Builds the refusal for a member that does not run where the file says, with hints to move it or to correct the
    /// file.
    pub(crate) fn refusal(&self, member: &str, cluster: &Observation) -> Finding {
        let all = || self.differences.iter();
        let lines = all().map(|LocationMismatch { field, in_use, in_file }| {
            format!("`host.{field}`: it uses `{in_use}`, and the file says `{in_file}`")
        });
        let kept: Vec<_> = all().map(|it| format!("`{}: {}`", it.field, it.in_use)).collect();

        let finding = Code::MemberLocationDiffers
            .refusal(format!("{member} does not run where the file says"));
        let finding = if cluster.standing().voters == 1 {
            finding
                .detail("only a replacement moves it, and the only voter cannot be replaced")
                .help(Hint::grow_first())
        } else {
            finding.help(
                Hint::when("to move it there").say("replace it").run(HintFlag::replace(member)),
            )
        };

        finding
            .details(lines)
            .help(format!("to keep it where it is, write {} into its `host`", kept.join(" and ")))
    }

    /// Refuses the move if the new location already has data. That may be the real data, which somebody copied or
    /// mounted there.
    pub(crate) fn occupied(&self, host: &str, member: &str) -> Option<Finding> {
        let found = &self.destination.data;
        let moved = self.differences.iter().filter(|it| it.field != LocationField::Unit);
        let paths: Vec<_> = moved.map(|difference| format!("`{}`", difference.in_file)).collect();
        (self.moves_data() && found.state != DataState::Empty).then(|| {
            let owner = found
                .owner
                .map(|it| format!("it is that of member {} of cluster {}", it.member, it.cluster));
            Code::HostNotReady
                .refusal(format!("`{host}`: there is already etcd data in {}", paths.join(" or ")))
                .details(owner)
                .detail(format!(
                    "the new {member} needs an empty directory, and gets its data from the leader"
                ))
                .help("if nobody needs that data, move it out of that directory")
        })
    }
}
