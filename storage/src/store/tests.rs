//! Tests of the store over a disk in memory.

mod commit;
mod compaction;
mod crash;
mod damage;
mod draining;
mod healing;
mod lookup;
mod lost_groups;
mod manifest_marks;
mod manifest_room;
mod many;
mod missing;
mod model;
mod open_failures;
mod readers;
mod retention;
mod segments;
mod space;
mod stall;
mod stop;
mod world;
