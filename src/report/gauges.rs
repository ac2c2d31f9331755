//! Writes gauges in the Prometheus text format.

use std::collections::BTreeMap;
use std::fmt::Display;

use crate::base::text::Text;

#[derive(Default)]
pub(crate) struct Gauges {
    /// The labels that are added to each new sample, such as those of the cluster being written.
    pub(crate) common: Vec<String>,
    /// The gauge that samples are added to.
    current: &'static str,
    /// The lines of each gauge, which Prometheus requires to be together.
    lines: BTreeMap<&'static str, Vec<String>>,
    /// The gauge names, in output order.
    order: Vec<&'static str>,
}

impl Gauges {
    /// Selects the gauge that later samples belong to, and declares it on first use.
    pub(crate) fn gauge(&mut self, name: &'static str, meaning: &str) -> &mut Self {
        self.current = name;
        self.lines.entry(name).or_insert_with(|| {
            self.order.push(name);
            vec![format!("# HELP etcdplan_{name} {meaning}\n# TYPE etcdplan_{name} gauge")]
        });
        self
    }

    pub(crate) fn sample(&mut self, labels: &[String], value: impl Display) {
        let labels = [&self.common, labels].concat().join(",");
        let line = format!("etcdplan_{}{{{labels}}} {value}", self.current);
        self.lines.entry(self.current).or_default().push(line);
    }

    pub(crate) fn text(&self) -> String {
        let gauges = self.order.iter().filter_map(|name| self.lines.get(name));
        gauges.map(|lines| lines.join("\n") + "\n").collect()
    }
}

pub(crate) fn label(name: &str, value: impl Display) -> String {
    // A `Text` has no line breaks.
    let value = Text::from(value).as_str().replace('\\', r"\\").replace('"', "\\\"");
    format!("{name}=\"{value}\"")
}
