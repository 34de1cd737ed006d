//! Tests the reports of who is online.

mod cable;
mod nodes;
mod one_node;
mod seeded;
mod world;
