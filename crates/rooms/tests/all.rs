//! All tests of this folder, in one program, so that their dependencies are linked only once. A file that is not named
//! here does not run.

mod access;
mod ahead;
mod app;
mod bytes;
mod calls;
mod cluster;
mod confirmed;
mod joins;
mod kicks;
mod life;
mod load;
mod renewal;
mod saves;
mod sending;
mod tasks;
mod threads;
