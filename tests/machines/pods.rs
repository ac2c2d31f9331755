//! What only static pods have: versions as image tags, and a folder in which every file is a manifest.

use crate::bed;
use crate::cluster::{process, status, voters};
use crate::layouts::{HostFile, Layout};
use crate::lifecycle::assert_is_like_its_peers;
use crate::operator::{self, apply, assert_no_changes};
use crate::writers::Writers;

pub(crate) fn run(layout: &Layout) {
    let writers = Writers::start();
    operator::adopt();
    let versions = bed::image_versions();
    let [old, new] = versions.each_ref().map(String::as_str);
    operator::edit(|topology| topology["cluster"]["version"] = new.into());
    a_missing_image_is_refused(layout, new);
    the_image_tag_is_raised(layout, old, new);
    for (version, flag) in [(old, "--downgrade"), (new, "")] {
        operator::edit(|topology| topology["cluster"]["version"] = version.into());
        apply(flag, 0);
        assert!((1..=3).all(|host| status(host).version == version));
    }
    a_pod_is_restarted(layout);
    a_member_is_replaced_in_place(layout);
    assert_no_changes();
    a_backup_beside_the_manifest_is_refused(layout);
    writers.verify(&[1, 2, 3]);
}

/// The kubelet would stop the old etcd first, and only then look for the image. One host lacks it, and none stops.
fn a_missing_image_is_refused(layout: &Layout, version: &str) {
    let (image, images) = (format!("localhost/bed/etcd:{version}-0"), "ctr -n k8s.io images");
    bed::run(2, &format!("{images} tag {image} localhost/bed/aside:1 && {images} rm {image}"));
    let before = state(layout);
    apply("", 3).mentions(&[&image]);
    assert_eq!(state(layout), before);
    bed::run(2, &format!("{images} tag localhost/bed/aside:1 {image}"));
}

fn the_image_tag_is_raised(layout: &Layout, old: &str, new: &str) {
    let before = state(layout);
    assert_eq!(status(1).version, old);
    apply("", 0);
    for (host, (_, file)) in (1..).zip(before) {
        assert_eq!(status(host).version, new);
        let text = file.text.replace(&format!("etcd:{old}-0"), &format!("etcd:{new}-0"));
        assert_eq!(layout.settings(host), HostFile { text, ..file });
    }
}

fn a_pod_is_restarted(layout: &Layout) {
    let (id, old_process, manifest) = (status(3).id, process(3), layout.settings(3));
    apply("--restart h3", 0);
    assert_ne!(process(3), old_process);
    assert_eq!((status(3).id, layout.settings(3)), (id, manifest));
    assert_eq!(bed::run(3, "ls /etc/kubernetes/manifests"), "etcd.yaml\n");
}

fn a_member_is_replaced_in_place(layout: &Layout) {
    let id = status(3).id;
    apply("--replace h3", 0);
    assert_ne!(status(3).id, id);
    assert_eq!(voters(3), [1, 2, 3]);
    assert_is_like_its_peers(layout, 3);
}

/// The kubelet may restart etcd from the copy at any time, so the process proves nothing.
fn a_backup_beside_the_manifest_is_refused(layout: &Layout) {
    let backup = format!("{}.bak", layout.file);
    bed::run(2, &format!("cp -p {} {backup}", layout.file));
    let folder = || bed::run(2, "stat -c '%n %i %z' /etc/kubernetes/manifests/*");
    let before = folder();
    apply("--restart h2", 3).mentions(&[&backup]);
    assert_eq!(folder(), before);
}

fn state(layout: &Layout) -> [(u32, HostFile); 3] {
    [1, 2, 3].map(|host| (process(host), layout.settings(host)))
}
