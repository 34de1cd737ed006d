//! Tests the reports of who is online.

mod nodes;
mod one_node;
mod seeded;
mod world;
