//! Benchmarks of several nodes that are connected by NATS, Redis or PostgreSQL.

mod app;
pub mod distance;
pub mod ledger;
pub mod postgres;
pub mod rates;
pub mod saves;

fn median(figures: Vec<f64>) -> f64 {
    crate::suite::measurements::median(figures).unwrap_or(f64::NAN)
}

/// Prints in how many rows a goal is met.
fn verdict(goal: &str, rows: &[bool]) {
    let met = rows.iter().filter(|is_met| **is_met).count();
    let word = if met > 0 && met == rows.len() { "met" } else { "NOT met" };
    println!("\nGoal: {goal}: {word} ({met} of {} rows).", rows.len());
}
