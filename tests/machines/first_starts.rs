//! A cluster that was set up by hand does not start, and `doctor` names the setting.

use support::Program;

use crate::bed::{self, address, folder, run, wait_for};
use crate::layouts::Layout;
use crate::operator::{self, Output, Run, TOPOLOGY, apply, edit, edit_member, etcdplan, plan};

const HOSTS: [usize; 3] = [1, 2, 3];

pub(crate) fn story(_: &Layout) {
    operator::install();
    HOSTS.into_iter().for_each(clear);
    for host in HOSTS {
        run(host, "journalctl --rotate --vacuum-time 1us");
    }

    println!("== all hosts have one name");
    for host in HOSTS {
        start(host, "db", &list(["db"; 3]), "");
    }
    await_failures(&HOSTS);
    blames_the_first_start(&doctor(), "the same name");
    etcdplan(&format!("adopt {} -o shared-name.yaml", from_host()), 0).mentions(&["3 members"]);

    println!("== the hosts wait for a cluster to join");
    let members = list(["h1", "h2", "h3"]);
    for host in HOSTS {
        start(host, &format!("h{host}"), &members, "ETCD_INITIAL_CLUSTER_STATE=existing");
    }
    await_failures(&HOSTS);
    blames_the_first_start(&doctor(), "no cluster to join");

    println!("== a bootstrap ignores the databases of those attempts");
    etcdplan(&format!("adopt {} --name bed -o {TOPOLOGY}", from_host()), 0);
    plan("--bootstrap", 0);

    println!("== only one member is started");
    HOSTS.into_iter().for_each(clear);
    for host in [2, 3] {
        configure(host, &format!("h{host}"), &members, "");
    }
    start(1, "h1", &members, "");
    wait_for("the advice", || doctor().all.contains("has not formed yet").then_some(()));
    blames_the_first_start(&doctor(), "start etcd on");

    println!("== two members start, and the third has a wrong name");
    for (host, name) in [(1, "h1"), (2, "h2"), (3, "localhost")] {
        start(host, name, &members, "");
    }
    await_failures(&[3]);
    await_write(1);
    blames_the_first_start(&doctor(), "`ETCD_NAME=h3`");
    start(3, "h3", &members, "");
    await_write(3);

    a_second_address();
    moved_listeners();
    a_new_peer_port_on_two_members();
    hosts_that_have_served(&members);
    a_foreign_caller_of_etcd_3_4(&members);
    an_only_member_at_localhost();
}

fn a_second_address() {
    println!("== a member gets another address of its own host");
    run(3, "ip address add 10.77.0.23/24 dev eth0");
    edit_member(3, |h3| {
        h3["peerURLs"][0] = "http://10.77.0.23:2380".into();
        h3["clientURLs"][0] = "http://10.77.0.23:2379".into();
        h3["host"]["address"] = address(3).into();
    });
    let refused = plan("", 3);
    refused.mentions(&["data: inPlace"]);
    assert!(!refused.all.contains("member.old"), "the member's own data is to be renamed");
}

fn moved_listeners() {
    let tls = ["CERT_FILE=/etc/etcd/server.crt", "KEY_FILE=/etc/etcd/server.key"];
    let tls = tls.map(|setting| format!("$aETCD_PEER_{setting}")).join("\n");
    for change in [format!("/_PEER_URLS/s/http:/https:/\n{tls}"), "s/:2380/:2390/g".to_owned()] {
        println!("== all members are restarted after `sed {change}`");
        for host in HOSTS {
            run(host, &format!("sed -i.good '{change}' /etc/default/etcd; {KILL}"));
        }
        for host in HOSTS {
            run(host, "systemctl restart --no-block etcd");
        }
        wait_for("the advice", || doctor().all.contains("its peers dial").then_some(()));
        let advice = doctor().all.replace("\n  ", " ");
        for host in HOSTS {
            let back = format!("back to `http://{}:2380`", address(host));
            assert!(advice.contains(&back), "{advice}");
            run(host, &format!("mv /etc/default/etcd.good /etc/default/etcd; {KILL}"));
            run(host, "systemctl restart --no-block etcd");
        }
        await_write(1);
    }
}

/// h1 goes on leading, over the connections that it opens to h3.
fn a_new_peer_port_on_two_members() {
    println!("== the leader and one follower are restarted with another peer port");
    etcdplan(&format!("adopt {} --name bed --force -o {TOPOLOGY}", from_host()), 0);
    let change_port = |host| {
        run(host, &format!("sed -i '/_PEER_URLS/s/:2380/:2390/' /etc/default/etcd; {KILL}"));
        run(host, "systemctl restart --no-block etcd");
    };
    change_port(1);
    await_write(1);
    let id = "etcdctl member list | grep ' h1,' | cut -d , -f 1";
    let all = HOSTS.map(|host| format!("{}:2379", address(host))).join(",");
    run(1, &format!("export ETCDCTL_ENDPOINTS={all}; etcdctl move-leader $({id})"));
    change_port(2);

    wait_for("the advice", || doctor().all.contains("h1 and h2 have a different").then_some(()));
    assert!(!doctor().all.contains("firewall"));
    edit(|file| file["policy"]["minHealthyTime"] = operator::MIN_HEALTHY_TIME.into());
    for host in [1, 2] {
        edit_member(host, |member| {
            member["peerURLs"][0] = format!("http://{}:2390", address(host)).into();
            member["data"] = "inPlace".into();
        });
    }
    apply("", 0);

    for host in [1, 2] {
        edit_member(host, |member| {
            member["peerURLs"][0] = format!("http://{}:2380", address(host)).into();
        });
    }
    apply("", 0);
}

fn hosts_that_have_served(members: &str) {
    let warns_first = |sign: &str| {
        await_failures(&HOSTS);
        let report = advises_first("start nothing");
        assert!(report.contains(sign) && !report.contains("for the first time"), "{report}");
    };

    println!("== all hosts get another data directory, and cannot join");
    for host in HOSTS {
        let changes = "ETCD_DATA_DIR=/var/lib/etcd/new\nETCD_INITIAL_CLUSTER_STATE=existing";
        run(host, KILL);
        configure(host, &format!("h{host}"), members, changes);
    }
    for host in HOSTS {
        run(host, "systemctl start --no-block etcd");
    }
    await_failures(&HOSTS);
    advises_first("unless `/var/lib/etcd/default` is an old copy");
    for host in HOSTS {
        run(host, "cp -a /var/lib/etcd/default /var/lib/etcd.bak");
    }
    advises_first("which of `/var/lib/etcd.bak` and `/var/lib/etcd/default` has");
    for host in HOSTS {
        run(host, "rm -rf /var/lib/etcd/new /var/lib/etcd.bak; systemctl reset-failed");
        configure(host, &format!("h{host}"), members, "");
    }

    println!("== the data is moved away, and the settings are not changed");
    for host in HOSTS {
        run(host, &format!("{KILL}; mkdir -p /srv; mv /var/lib/etcd /srv/etcd-data"));
        run(host, "systemctl start --no-block etcd");
    }
    warns_first("`/srv/etcd-data/default/member` has the data");

    println!("== the data is deleted, and the names are wrong");
    for host in HOSTS {
        run(host, "mv /srv/etcd-data /var/lib/etcd");
        clear(host);
        start(host, "localhost", members, "");
    }
    warns_first("has served in a cluster");

    println!("== the logs are gone too, but one host cannot be read");
    for host in HOSTS {
        run(host, "journalctl --rotate --vacuum-time 1us");
        start(host, "localhost", members, "");
    }
    await_failures(&HOSTS);
    run(3, "systemctl stop ssh");
    warns_first("the host was not read");
    run(3, "systemctl start ssh");
}

/// That version logs to the journal with neither a time nor a level in its messages.
fn a_foreign_caller_of_etcd_3_4(members: &str) {
    println!("== etcd 3.4 is called by a member of another cluster");
    for host in HOSTS {
        clear(host);
        let replace = "cd /usr/bin && mv etcd etcd.good && cat >etcd && chmod 755 etcd";
        bed::run_with_input(host, replace, &Program::release("3.4.").path("etcd"));
    }
    let (first_two, _) = members.rsplit_once(',').unwrap();
    for (host, list) in [(1, first_two), (2, first_two), (3, members)] {
        start(host, &format!("h{host}"), list, "");
    }
    await_write(1);
    wait_for("the note", || doctor().all.contains("W0790").then_some(()));
    for host in HOSTS {
        clear(host);
        run(host, "mv /usr/bin/etcd.good /usr/bin/etcd");
    }
}

fn an_only_member_at_localhost() {
    println!("== the package has started etcd before it was configured");
    run(1, ": >/etc/default/etcd; systemctl reset-failed; systemctl start etcd");
    let url = format!("http://{}:2380", address(1));
    start(1, "h1", &format!("h1={url}"), "");
    await_write(1);
    doctor().mentions(&["W0738", "data: inPlace", "--allow-outage"]);

    etcdplan(&format!("adopt {} --name bed --force -o {TOPOLOGY}", from_host()), 0);
    edit(|file| {
        file["policy"]["minHealthyTime"] = operator::MIN_HEALTHY_TIME.into();
        file["members"][0]["peerURLs"][0] = url.as_str().into();
        file["members"][0]["data"] = "inPlace".into();
    });
    apply("--allow-outage", 0);
    assert!(!doctor().all.contains("W0738"));

    println!("== that member, with the default ids, gets another data directory and a wrong name");
    run(1, KILL);
    start(1, "localhost", &format!("h1={url}"), "ETCD_DATA_DIR=/var/lib/etcd/new");
    await_failures(&[1]);
    assert!(advises_first("start nothing").contains("`/var/lib/etcd/default/member` has the data"));
}

const KILL: &str = "systemctl kill -s KILL etcd; systemctl stop etcd; systemctl reset-failed";

fn clear(host: usize) {
    run(host, &format!("{KILL}; rm -rf /var/lib/etcd/*"));
}

fn list(names: [&str; 3]) -> String {
    HOSTS.map(|host| format!("{}=http://{}:2380", names[host - 1], address(host))).join(",")
}

fn start(host: usize, name: &str, list: &str, more: &str) {
    configure(host, name, list, more);
    run(host, "systemctl reset-failed; systemctl restart --no-block etcd");
}

fn configure(host: usize, name: &str, list: &str, more: &str) {
    let url = |port| format!("http://{}:{port}", address(host));
    let (peer, client) = (url(2380), url(2379));
    let settings = format!(
        "ETCD_NAME={name}\nETCD_INITIAL_CLUSTER={list}\n\
         ETCD_LISTEN_PEER_URLS={peer}\nETCD_INITIAL_ADVERTISE_PEER_URLS={peer}\n\
         ETCD_LISTEN_CLIENT_URLS={client}\nETCD_ADVERTISE_CLIENT_URLS={client}\n{more}\n"
    );
    bed::write(host, "/etc/default/etcd", &settings);
}

fn await_failures(hosts: &[usize]) {
    for host in hosts {
        let state = || run(*host, "systemctl is-failed etcd || true");
        wait_for("a failed start", || (state().trim() == "failed").then_some(()));
    }
}

fn await_write(host: usize) {
    let put = format!("etcdctl --endpoints {}:2379 put key value 2>&1 || true", address(host));
    wait_for("a write", || run(host, &put).contains("OK").then_some(()));
}

fn from_host() -> String {
    format!("--from-host {} --ssh-config {}", address(1), folder().join("ssh/config").display())
}

fn doctor() -> Output {
    Run::start(&format!("doctor {} --window 1s -v", from_host())).finish()
}

/// Asserts that the first hint of `doctor` has these words, and returns its report without line breaks.
fn advises_first(words: &str) -> String {
    let report = doctor().all.replace("\n  ", " ");
    assert!(report.split("help: ").nth(1).is_some_and(|hint| hint.contains(words)), "{report}");
    report
}

fn blames_the_first_start(doctor: &Output, cause: &str) {
    let report = doctor.all.replace("\n  ", " ");
    assert!(report.contains("[W0737]") && report.contains(cause), "{report}");
    assert!(!report.contains("lost its data") && !report.contains("--lost"), "{report}");
}
