//! What the unit tests and the test programs share. Each includes this file as a module.
#![allow(dead_code, unreachable_pub, reason = "each test program uses only a part")]

pub mod data;
pub mod diagnosis;
pub mod notation;
pub mod planning;
