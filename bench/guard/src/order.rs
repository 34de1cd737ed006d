//! The payload of a large notification: an order of a shop, with strings, numbers, escapes and a list of objects.

use serde_json::{Value, json};

const PRODUCTS: [&str; 5] =
    ["Desk lamp", "Monitor 27\" with stand", "Crème brûlée set", "USB-C cable, 2 m", "Notebook A5, dotted"];
const NOTE: &str = "Please ring twice, or leave it with the neighbours on the ground floor. ";

/// An order with `size` bytes of JSON, or the shortest possible one. It has as many items as fit; its note fills the
/// rest.
pub(crate) fn order(size: usize) -> Value {
    let items = (1..).take_while(|&items| order_with(items, "").to_string().len() <= size).count();
    let rest = size.saturating_sub(order_with(items, "").to_string().len());
    order_with(items, &NOTE.chars().cycle().take(rest).collect::<String>())
}

fn order_with(items: usize, note: &str) -> Value {
    let item = |index: usize| {
        let (sku, price) = (format!("A-{}", 1000 + index * 37), (1999 + index * 310) as f64 / 100.0);
        json!({ "sku": sku, "name": PRODUCTS[index % PRODUCTS.len()], "quantity": 1 + index % 4, "price": price })
    };
    json!({
        "id": "ord_7Hq2Lx9",
        "placed_at": 1_767_000_000_123_u64,
        "state": "paid",
        "is_gift": false,
        "note": note,
        "items": (0..items).map(item).collect::<Value>(),
    })
}
