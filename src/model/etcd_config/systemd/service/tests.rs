mod containers;
mod editing;
mod layouts;
mod reading;
