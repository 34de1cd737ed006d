//! The guards: tests that read the project's files. Each protects a promise to users, or the layers of the code.

mod cargo_commands;
mod fuzzing;
mod imports;
mod layering;
mod packages;
mod patches;
mod recipes;
mod sources;
mod troubleshooting;
