//! What a command has printed.

use etcdplan::internal::{Event, Exit, Finding, Notices, Operator, Plan, Standing, Text};

/// What a command has printed, and how it has ended.
#[derive(Clone, Debug, Default)]
pub struct Output {
    /// `None`: it was killed.
    pub exit: Option<Exit>,
    pub findings: Vec<Finding>,
    /// Those of the findings that a run has ended with.
    pub at_the_end: Vec<Finding>,
    pub lines: Vec<String>,
    pub is_plan_refused: bool,
    /// It has saved a plan.
    pub is_saved: bool,
    pub has_acted: bool,
    /// No step is left.
    pub is_complete: bool,
    /// What a run that has stopped early says of the cluster.
    pub standing: Option<Standing>,
    /// The command has made its plan itself.
    pub is_from_file: bool,
    /// It was asked for upkeep, and not for the members of the file.
    pub is_upkeep: bool,
    /// The printed command that continues keeps its `--replace`.
    pub needs_replace: bool,
    /// No step was announced after the last call of the `prepare` hook.
    pub ends_at_prepare: bool,
    pub(super) done: usize,
    actions: Vec<String>,
}

impl Output {
    pub fn mentions(&self, words: &str) -> bool {
        self.findings.iter().flat_map(Finding::lines).any(|line| line.as_str().contains(words))
            || self.lines.iter().any(|line| line.contains(words))
    }

    /// Whether a finding or a line names a member together with this word.
    fn connects(&self, name: &str, word: &str) -> bool {
        let findings = self.findings.iter().map(|finding| {
            let texts = [&finding.message].into_iter().chain(&finding.details);
            texts.map(Text::as_str).collect::<Vec<_>>().join(" ")
        });
        let is_notice = |line: &String| !line.starts_with("running the ");
        findings
            .chain(self.lines.iter().filter(|line| is_notice(line)).cloned())
            .any(|text| text.contains(name) && text.contains(word))
    }

    /// Whether the run has removed a member that its plan keeps, as it may do after a failed join.
    pub fn has_undone_a_join(&self, plan: &Plan) -> bool {
        let is_step = |line: &str| plan.steps.iter().any(|step| step.action.to_string() == line);
        self.actions
            .iter()
            .map(|line| line.trim())
            .any(|line| line.starts_with("remove ") && !is_step(line))
    }

    /// A warning that the `prepare` hook has caused is a line of the run, and no finding of its plan.
    pub fn warns_with(&self, code: &str) -> bool {
        self.findings.iter().any(|finding| finding.code == code)
            || self.lines.iter().any(|line| line.starts_with("warning: ") && line.contains(code))
    }

    pub fn warns_of_install_for(&self, name: &str) -> bool {
        self.connects(name, "next start")
    }

    pub fn leaves_hooks_to_the_operator(&self) -> bool {
        self.mentions("run `afterStart` for it manually")
    }

    pub(super) fn describe(&self, plan: Option<&Plan>) -> String {
        let steps = plan.map(|plan| {
            plan.steps.iter().map(|step| step.action.to_string()).collect::<Vec<_>>().join(", ")
        });
        let findings =
            self.findings.iter().map(|finding| finding.to_string().replace('\n', "\n        "));
        let lines = steps
            .map(|steps| format!("plan: {steps}"))
            .into_iter()
            .chain(self.actions.iter().cloned())
            .chain(findings);
        let exit =
            self.exit.map_or("killed".to_owned(), |exit| format!("exit code {}", exit.code()));
        lines.chain([exit]).map(|line| format!("    {line}")).collect::<Vec<_>>().join("\n")
    }
}

impl Notices for Output {
    fn say(&mut self, line: Text) {
        self.ends_at_prepare |= line.as_str().starts_with("running the `prepare` hook");
        self.lines.push(line.as_str().to_owned());
        self.actions.push(format!("  {}", line.as_str()));
    }

    fn warn(&mut self, warnings: &[Finding]) {
        self.findings.extend_from_slice(warnings);
    }
}

impl Operator for Output {
    fn show(&mut self, event: Event<'_>) {
        match event {
            Event::Look(done, _) => self.done = done,
            Event::Act(action) => {
                self.ends_at_prepare = false;
                self.actions.push(format!("  {action}"));
            }
            Event::Output(line) => self.say(line.clone()),
            Event::Script(_) | Event::Answer(_) | Event::Wait(_) | Event::End(_) => {}
        }
    }

    async fn confirm(&mut self) -> bool {
        false
    }
}
