//! Runs a hook, and checks what the hooks need. `plan/hooks.rs` says when each runs.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::base::awaited::AwaitedGuard;
use crate::base::finding::{Code, Finding};
use crate::base::text::Say;
use crate::live::drivers::run_hook_or_exec::{run_program, variables};
use crate::live::drivers::{Machines, local};
use crate::model::topology::Hook;
use crate::plan::Plan;
use crate::plan::hooks::{HookCall, PrepareInputs};

impl Machines {
    /// Runs a hook of the plan for a member, and passes each line of its output to `say`.
    pub(crate) async fn run_hook(
        &self,
        plan: &Plan,
        HookCall { hook, version, start, prepare }: &HookCall,
        limit: Duration,
        say: &mut Say<'_>,
    ) -> Result<(), Finding> {
        let (hook, job) = (*hook, &self.revealed(start));
        let topology = &self.secrets.reveal_all(&plan.topology);
        let mut variables = variables(topology, hook.into(), job);
        if let Some(inputs) = prepare {
            // The job's own settings have their secrets.
            let own = job.settings();
            variables.retain(|name, _| !own.contains_key(name));
            variables.insert("ETCDPLAN_VERSION".to_owned(), String::new());
            variables.extend(prepare_variables(inputs));
        }
        let ssh_options = shell_words::join(self.ssh_options(&job.place().host).await);
        variables.insert("ETCDPLAN_SSH_OPTIONS".to_owned(), ssh_options);
        if let Some(version) = version {
            variables.insert("ETCDPLAN_VERSION".to_owned(), version.to_string());
        }

        let (program, member) = (plan.hooks().program(hook).unwrap_or_default(), job.name());
        self.forget_answers();
        let _awaited = AwaitedGuard::new(&format!("the {hook} hook"));
        let on_line = &mut |_, line| say(self.secrets.hide(&format!("{member}: {line}").into()));
        run_program(program, &self.folder, variables, limit, on_line).await.map_err(|problem| {
            Code::HookFailed.error(format!("the `{hook}` hook failed for {member}")).detail(problem)
        })
    }

    /// Refuses each hook whose program is not executable, so that it does not fail after a member is out of service.
    pub(super) fn missing_hooks(&self, plan: &Plan) -> Vec<Finding> {
        let mut refusals = Vec::new();
        for (hook, program) in plan.hooks().programs() {
            // The other hooks may also run for a member whose state has changed since the plan was made.
            let may_run = !matches!(hook, Hook::Prepare | Hook::Install | Hook::BeforeReboot)
                || plan.steps_with(hook).next().is_some();
            let Some(name) = program.first() else { continue };
            if may_run && !self.is_runnable(name) {
                let message =
                    format!("the `{hook}` hook cannot run: `{name}` is not an executable file");
                refusals.push(Code::HookFailed.refusal(message).detail(
                    "a path is relative to the topology file, and a bare name is looked up on `PATH`",
                ));
            }
        }

        refusals
    }

    pub(super) fn is_runnable(&self, name: &str) -> bool {
        local::is_on_path(&local::program_path(&self.folder, name))
    }
}

/// Returns the variables that only the `prepare` hook gets.
fn prepare_variables(inputs: &PrepareInputs) -> BTreeMap<String, String> {
    let PrepareInputs { hosts, departing_hosts, peer_host, unit, settings } = inputs;
    let departing: Vec<_> = departing_hosts.iter().map(String::as_str).collect();
    let own = [
        ("ETCDPLAN_HOSTS", hosts.join(",")),
        ("ETCDPLAN_DEPARTING_HOSTS", departing.join(",")),
        ("ETCDPLAN_PEER_HOST", peer_host.clone().unwrap_or_default()),
        ("ETCDPLAN_UNIT", unit.clone().unwrap_or_default()),
    ];

    // A container's image is a setting too, but has no variable. `PATH` or `LD_PRELOAD` would change the hook itself.
    let of_etcd = settings.iter().filter(|(key, _)| key.as_str().starts_with("ETCD_"));
    let of_etcd = of_etcd.map(|(key, value)| (key.as_str(), value.clone()));
    of_etcd.chain(own).map(|(name, value)| (name.to_owned(), value)).collect()
}
