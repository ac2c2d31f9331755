//! What was seen besides the member list: data, certificates, hosts, and the record of an unfinished apply.
//!
//! [`recording::Recording`] joins an observation with all of its evidence.

pub(crate) mod alarms;
pub(crate) mod certificates;
pub(crate) mod closed_listeners;
pub(crate) mod comparison;
pub(crate) mod databases;
pub(crate) mod default_ids;
pub(crate) mod discovered_route;
pub(crate) mod disks;
pub(crate) mod etcd_log;
pub(crate) mod examination;
pub(crate) mod features;
pub(crate) mod fleet_recording;
pub(crate) mod given_settings;
pub(crate) mod histogram;
pub(crate) mod hosts;
pub(crate) mod installs;
pub(crate) mod key_deletion;
pub(crate) mod keyspace;
pub(crate) mod links;
pub(crate) mod lost_members;
pub(crate) mod originals;
pub(crate) mod peer_certificates;
pub(crate) mod process;
pub(crate) mod recorded_secrets;
pub(crate) mod recording;
pub(crate) mod remains;
pub(crate) mod restored_data;
pub(crate) mod secret_values;
pub(crate) mod settings_record;
pub(crate) mod silence;
pub(crate) mod speed;
pub(crate) mod unread_keys;
pub(crate) mod v2;
pub(crate) mod versions;
