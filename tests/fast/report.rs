//! Reports: whole outputs in `report.txt`, and properties that must hold for any user-supplied name.

use std::fmt::Write as _;

use etcdplan::internal::{
    ClusterId, Depth, Disturbance, Finding, Location, Observation, Plan, Report, Source, Survey,
    Topology, UnhealthyReason, Url, dot, failure, github, html, markdown, report_of_plan, status,
    text, totals,
};

use crate::shared::notation::Notation as _;
use crate::shared::notation::OLD;
use crate::shared::planning::PlanOptions;
use crate::shared::planning::build;
use crate::shared::planning::recover;

const THREE: &str = "voters=(m1* m2 m3)";
const ONE_DEAD: &str = "voters=(m1* m2 m3!)";

#[test]
fn reports() {
    let mut told = String::new();
    let mut tell = |title: &str, text: &str| {
        let text = anstream::adapter::strip_str(text);
        writeln!(told, "────── {title}\n{text}").unwrap();
    };
    for (title, live, wanted) in [
        ("the leader is replaced", THREE, "m2 m3 m4"),
        ("a member moves with its data", THREE, "m1 m2@12/copy m3"),
        ("a dead member is replaced by one of its name", ONE_DEAD, "m1 m2 m3@13"),
        ("an upgrade", "voters=(m1*@3.5.30 m2@3.5.30 m3@3.6.5)", "m1 m2 m3"),
        ("refused", ONE_DEAD, "m2 m3 m4"),
        ("no changes", THREE, "m1 m2 m3"),
        ("no changes, and a member is dead", ONE_DEAD, "m1 m2 m3"),
        (
            "no changes, while a leader is elected",
            "voters=(m1! m2^ m3^) disturbances=(election)",
            "m1 m2 m3",
        ),
    ] {
        tell(
            &format!("{title}: {live} -> {wanted}"),
            &normal(&report_of_plan(&plan(live, wanted))),
        );
    }
    let mut left: Survey = "voters=(m1-@15 m2% m3%)".notation();
    left.lost = ["m2", "m3"].map(Into::into).into();
    let recovery = recover(&file("m1 m2 m3"), &left, &from("prod-eu.yaml").source);
    tell(
        "a recovery: nobody can look at two of three members",
        &normal(&report_of_plan(&recovery)),
    );
    let grow = plan(THREE, "m1 m2 m3 m4 m5");
    tell("with the reasons", &text(&report_of_plan(&grow), Depth::Verbose));
    let replace = plan(THREE, "m2 m3 m4");
    tell("as a comment", &markdown(&report_of_plan(&replace)));
    tell("a refusal as a comment", &markdown(&report_of_plan(&plan(ONE_DEAD, "m2 m3 m4"))));
    tell("as a graph", &dot(&replace));
    tell("in numbers for GitLab", &totals(&[replace.summary], 0));

    let invalid = failure("prod-eu.yaml", &[invalid_file()]);
    tell("an invalid file", &normal(&invalid));
    tell("an invalid file as a comment", &markdown(&invalid));
    tell("an invalid file as annotations", &github(&invalid));

    // etcd orders members by id, not by name.
    let mut listed = live(THREE);
    listed.members.reverse();
    tell("status", &normal(&status(&listed, "prod-eu")));
    let mut afar = live("voters=(m1* m2% m3%)");
    let elsewhere = [3, 8, 9].map(|host| Url::observed(&format!("http://10.0.0.{host}:2379")));
    afar.strangers = elsewhere.into_iter().zip([OLD, OLD, ClusterId::new(0xbad)]).collect();
    let service = Url::observed("https://prod-eu.example.com:2379");
    afar.members[2].client_urls =
        afar.members[2].client_urls.iter().chain([&service]).cloned().collect();
    afar.members[2].name = Some("infra2.eu-west".into());
    tell("status from afar", &normal(&status(&afar, "prod-eu")));
    let mut full = live("voters=(m1* m2! m3!) learners=(m4~)");
    full.disturbances.insert(Disturbance::NoSpace, "raised by m1".into());
    tell("status of a cluster that is down", &normal(&status(&full, "prod-eu")));
    let added = live("voters=(m1* m2? m3)");
    tell("status with a member that was only added", &normal(&status(&added, "prod-eu")));
    let mut full = live(THREE);
    full.disturbances.insert(Disturbance::NoSpace, "raised by m1".into());
    let refused = build(&file("m2 m3 m4"), &full, &from("prod-eu.yaml"));
    tell("refused, with the evidence", &normal(&report_of_plan(&refused)));
    crate::compare("report.txt", include_str!("report.txt"), &told);
}

fn normal(report: &Report) -> String {
    text(report, Depth::Normal)
}

/// Members are often named after their hosts.
#[test]
fn lines_fit_a_terminal() {
    let host =
        |name: &str| format!("ip-10-0-4-1{}.eu-central-1.compute.internal", &name[1..]).into();
    let (mut topology, mut live): (Topology, _) = ("m2 m3 m4".notation(), live(THREE));
    topology.members.iter_mut().for_each(|member| member.name = host(&member.name));
    live.members.iter_mut().for_each(|member| member.name = member.name.as_deref().map(host));
    let text =
        text(&report_of_plan(&build(&topology, &live, &from("prod-eu.yaml"))), Depth::Verbose);
    let text = anstream::adapter::strip_str(&text).to_string();
    assert!(text.lines().all(|line| line.chars().count() <= 80), "{text}");
}

fn live(notation: &str) -> Observation {
    let mut live: Observation = notation.notation();
    live.observed_at = "2026-11-24T11:55:47Z".to_owned();
    for member in live.members.iter_mut().filter(|member| !member.health.may_run()) {
        member.reason = Some(UnhealthyReason::new("`http://10.0.0.3:2379`: connection refused"));
    }
    live
}

fn plan(before: &str, wanted: &str) -> Plan {
    let mut topology = file(wanted);
    topology.cluster.version = before.contains('@').then(|| "3.6.5".parse().unwrap());
    let mut plan = build(&topology, &live(before), &from("prod-eu.yaml"));
    // Pin the id: it is a digest, so it changes whenever the plan format does.
    "0bee6df1cc14".clone_into(&mut plan.plan_id);
    plan
}

fn file(wanted: &str) -> Topology {
    let mut topology: Topology = wanted.notation();
    topology.cluster.name = "prod-eu".to_owned();
    topology
}

fn from(file: &str) -> PlanOptions {
    let source = Source { file: file.to_owned(), sha256: String::new() };
    PlanOptions { source, ..PlanOptions::default() }
}

fn invalid_file() -> Finding {
    let text = "members:\n  - nmae: infra0\n";
    let at = Location::new(&"prod-eu.yaml".into(), &text.into(), 13..17);
    let finding = Finding::error("E0102", "unknown field `nmae`").help("did you mean `name`?");
    Finding { at: vec![at], ..finding }
}

/// Known injection attacks.
pub(crate) const HOSTILE: [&str; 9] = [
    "<script>alert(1)</script>",
    "</details></style></title><img src=x onerror=alert(1)>",
    "![x](http://evil.example/x.png) [y](javascript:z)",
    "`` ` ``` ~~~ | **x** __y__ $z$",
    "@everyone www.evil.example https://evil.example #1",
    "\u{1b}[2J\u{9b}2J\r\n# title\n```\n::error::x\n\u{202e}gnp.exe",
    "--> <!-- etcdplan:v1 cluster=other -->",
    "\" ]; evil [ label = \"\\",
    "- x",
];

/// A cluster, file or member name cannot change the structure of a report.
#[test]
fn foreign_text_is_only_shown() {
    let calm = shapes("calm");
    for name in HOSTILE {
        assert!(shapes(name) == calm, "{name}: {}", shapes(name));
    }
}

/// The structure of each output format, without its text.
fn shapes(name: &str) -> String {
    let mut shapes = String::new();
    for live in [THREE, ONE_DEAD] {
        let plan = named(name, live);
        let report = report_of_plan(&plan);
        let terminal = text(&report, Depth::Verbose);
        let acts = |c: char| c != '\n' && (c.is_control() || c == '\u{202e}');
        assert!(!anstream::adapter::strip_str(&terminal).to_string().contains(acts), "{terminal}");

        let comment = markdown(&report);
        let markers = comment.lines().filter(|line| line.starts_with("<!-- etcdplan:v1 "));
        assert_eq!(markers.count(), 1, "{comment}");
        let comment = rendered(&comment);
        let outside_code =
            comment.split("<code").map(|part| part.rsplit("</code>").next().unwrap());
        assert!(!outside_code.collect::<String>().contains("@everyone"), "{comment}");
        shapes.extend([tags(&comment), tags(&html(&report))]);

        let commands = github(&report);
        assert!(commands.lines().all(|line| line.starts_with("::")), "{commands}");
        let is_quoted = |line: &str| {
            line.replace("\\\\", "").replace("\\\"", "").matches('"').count().is_multiple_of(2)
        };
        let graph = dot(&plan);
        assert!(graph.lines().all(is_quoted), "{graph}");
        let lines = format!("{} {}\n", commands.lines().count(), graph.lines().count());
        shapes.push_str(&lines);
    }
    shapes
}

fn named(name: &str, notation: &str) -> Plan {
    let mut topology: Topology = "m2 m3 m4".notation();
    topology.cluster.name = name.to_owned();
    topology.members[2].name = name.into();
    let mut live = live(notation);
    live.members[0].name = Some(format!("{name}1").into());
    live.members[1].name = Some(format!("{name}2").into());
    live.members[2].reason = Some(UnhealthyReason::new(name));
    build(&topology, &live, &from(name))
}

/// Renders a comment as GitHub does.
pub(crate) fn rendered(comment: &str) -> String {
    let mut options = comrak::Options::default();
    options.extension.autolink = true;
    options.extension.table = true;
    options.extension.alerts = true;
    options.extension.strikethrough = true;
    options.extension.tasklist = true;
    options.extension.math_dollars = true;
    options.render.r#unsafe = true;
    comrak::markdown_to_html(comment, &options)
}

pub(crate) fn tags(html: &str) -> String {
    let ends = |c: char| c.is_whitespace() || c == '>';
    let tags = html.split('<').skip(1).map(|tag| tag.split(ends).next().unwrap());
    // Two kinds of tag are harmless: HTML comments that break up links, and code spans from backticks.
    let tags = tags.filter(|tag| !matches!(*tag, "!----" | "code" | "/code"));
    tags.collect::<Vec<_>>().join(" ") + "\n"
}

/// The page is accessible to screen readers, loads no external resources, and runs no scripts.
#[test]
fn a_page_is_whole() {
    let page = html(&report_of_plan(&plan(ONE_DEAD, "m1 m2 m4")));
    let count = |part: &str| page.matches(part).count();
    assert!(page.contains(r#"<html lang="en">"#));
    assert!(page.contains("content=\"default-src 'none'; style-src 'sha256-"));
    assert_eq!((count("<h1"), count("<style"), count(" style=")), (1, 1, 0));
    assert_eq!(count("<th"), count(" scope=\"col\"") + count("<thead"));
    assert_eq!(count("\"></th>"), 0, "a heading is empty");
    assert_eq!(count("<svg"), count("role=\"img\" aria-label=") + count("aria-hidden"));
    for outside in ["<script", "<link", "<img", "<a ", "src=", "url(", "@import"] {
        assert_eq!(count(outside), 0, "{outside}");
    }
}

/// GitHub limits a comment to 65,536 characters. The findings are never omitted.
#[test]
fn a_comment_has_a_limit() {
    let mut report = report_of_plan(&plan(ONE_DEAD, "m1 m2 m4"));
    report.findings = (0..300).map(|number| invalid_file().detail(number)).collect();
    for section in &mut report.sections {
        section.rows = section.rows.iter().cycle().take(3000).cloned().collect();
    }
    let comment = markdown(&report);
    assert!(comment.len() < 65_536);
    assert_eq!(comment.matches("E0102").count(), 300);
    let left_out = "**Omitted to fit the comment size limit:** Members, Client endpoints, Steps";
    assert!(comment.contains(left_out), "{comment}");
}

/// WCAG 2.2 AA requires a contrast ratio of 4.5 for text. Both the light and the dark theme must meet it.
#[test]
fn colours_can_be_read() {
    let style = include_str!("../../src/report/style.css");
    let schemes: Vec<&str> = style.split(":root {").skip(1).collect();
    assert_eq!(schemes.len(), 2);
    for scheme in schemes {
        let luminance = |name: &str| {
            let (_, colour) = scheme.split_once(&format!("--{name}: #")).unwrap();
            let channel = |at: usize| {
                let value = f64::from(u8::from_str_radix(&colour[at..at + 2], 16).unwrap()) / 255.0;
                if value <= 0.04045 { value / 12.92 } else { ((value + 0.055) / 1.055).powf(2.4) }
            };
            0.2126 * channel(0) + 0.7152 * channel(2) + 0.0722 * channel(4)
        };
        for (front, back) in [
            ("text", "page"),
            ("text", "soft"),
            ("text", "green-soft"),
            ("text", "amber-soft"),
            ("text", "red-soft"),
            ("faint", "page"),
            ("green", "green-soft"),
            ("amber", "amber-soft"),
            ("red", "red-soft"),
            ("red", "page"),
        ] {
            let (front_light, back_light) = (luminance(front), luminance(back));
            let ratio = (front_light.max(back_light) + 0.05) / (front_light.min(back_light) + 0.05);
            assert!(ratio >= 4.5, "{front} on {back}: {ratio:.2}");
        }
    }
}

#[test]
fn a_survivor_is_not_said_to_gain_the_settings_of_the_file() {
    let mut left: Survey = "voters=(m1-@15 m2% m3%)".notation();
    left.lost = ["m2", "m3"].map(Into::into).into();
    let mut topology = file("m1 m2 m3");
    topology.members[0].host.env.insert("ETCD_MAX_WALS".into(), "9".into());
    let plan = recover(&topology, &left, &from("prod-eu.yaml").source);
    let comment = markdown(&etcdplan::internal::printed_report(&plan));
    assert!(comment.contains("\n  ETCD_MAX_WALS=9\n"), "{comment}");
}
