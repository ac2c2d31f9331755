use super::*;

fn process(command: &str, variables: &[(&str, &str)]) -> String {
    let arguments: Vec<_> = command.split(' ').map(str::to_owned).collect();
    let variables = variables.iter().map(|&(name, value)| (name.into(), value.into())).collect();
    let values = of_process(&arguments, &variables, |key| key.as_str() == "GOGC");
    values.iter().map(|(key, value)| format!("{key}={value}")).collect::<Vec<_>>().join(" ")
}

#[test]
fn flags_are_read_as_go_reads_them() {
    for (command, expected) in [
        ("etcd -name a", "ETCD_NAME=a"),
        ("etcd --name=a=b", "ETCD_NAME=a=b"),
        ("etcd --name a -name=b", "ETCD_NAME=b"),
        ("etcd --name --auto-tls", "ETCD_NAME=--auto-tls"),
        ("etcd --auto-tls --name a", "ETCD_AUTO_TLS=true ETCD_NAME=a"),
        ("etcd --auto-tls=false --", "ETCD_AUTO_TLS=false"),
        ("etcd --later-switch --later-size 5", "ETCD_LATER_SIZE=5 ETCD_LATER_SWITCH=true"),
        ("etcd --wal-dir=", ""),
    ] {
        assert_eq!(process(command, &[]), expected, "{command}");
    }
}

#[test]
fn a_process_has_its_variables_unless_it_has_a_configuration_file() {
    let all = [("ETCD_NAME", "a"), ("ETCD_VERIFY", "all"), ("GOGC", "50"), ("HOME", "/root")];
    assert_eq!(process("etcd", &all), "ETCD_NAME=a ETCD_VERIFY=all GOGC=50");
    let with_file = "ETCD_CONFIG_FILE=/c ETCD_VERIFY=all GOGC=50";
    assert_eq!(process("etcd --config-file /c --data-dir /d", &all), with_file);
    assert_eq!(process("etcd --name a", &[("ETCD_CONFIG_FILE", "/c")]), "ETCD_CONFIG_FILE=/c");
}

#[test]
fn arguments_that_etcd_refuses_are_faults() {
    for (arguments, expected) in [
        ("--auto-tls false", "argument 2 of etcd is not a flag"),
        ("--data_dir=/d", "argument 1 of etcd is not a flag"),
        ("--name", "the flag `--name` has no value"),
        ("--max-wals=", "the flag `--max-wals` has no value"),
    ] {
        let arguments: Vec<_> = arguments.split(' ').map(str::to_owned).collect();
        assert_eq!(EtcdFlags::parse(&arguments).faults, [expected]);
    }
}
