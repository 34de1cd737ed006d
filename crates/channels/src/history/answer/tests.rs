use std::time::Duration;

use proptest::prelude::*;
use serde_json::{Value, json};

use super::*;

fn table(list: &str) -> Vec<Value> {
    let table: Value =
        serde_json::from_str(include_str!("../../../../../conformance/packages/sdk/answer-states.json")).expect("JSON");
    table[list].as_array().expect("a list").clone()
}

fn parse(payload: &Value) -> Option<Piece> {
    Piece::parse(payload.to_string().as_bytes())
}

fn state_after(pieces: impl IntoIterator<Item = Piece>) -> AnswerState {
    let mut state = AnswerState::default();
    pieces.into_iter().for_each(|piece| state.handle_piece(piece, Duration::ZERO));
    state
}

fn report(state: &AnswerState) -> Value {
    json!(state.report(Duration::ZERO))
}

/// A piece of any shape, with few different IDs.
fn any_piece() -> impl Strategy<Value = Piece> {
    let id = || prop::option::of((1..4_u8).prop_map(|id| format!("{id:020x}")));
    let end = prop::option::weighted(0.3, prop::sample::select(&["ok", "stopped", "failed"][..]));
    (0..6_u8, id(), id(), end, "[ab]").prop_filter_map("no piece", |(kind, answer, attempt, end, reason)| {
        parse(&match kind {
            0 => json!({ "answer": answer }),
            1 => json!({ "answer": answer, "end": "stopped", "reason": reason }),
            n => {
                let reason = end.map(|_| reason);
                json!({ "answer": answer, "attempt": attempt, "n": n - 2, "text": "", "end": end, "reason": reason })
            }
        })
    })
}

#[test]
fn the_state_follows_the_table_that_pages_and_fakes_share() {
    for case in table("cases") {
        let mut state = None;
        let mut now = Duration::from_secs(1_000);
        for step in case["steps"].as_array().expect("a list") {
            match step["wait_seconds"].as_u64() {
                Some(seconds) => now += Duration::from_secs(seconds),
                None => state.get_or_insert_with(AnswerState::default).handle_piece(parse(step).expect("a piece"), now),
            }
        }
        assert_eq!(json!(state.map(|state| state.report(now))), case["state"], "{}", case["name"]);
    }
}

#[test]
fn only_the_exact_shapes_are_pieces() {
    table("pieces").iter().for_each(|payload| assert!(parse(payload).is_some(), "{payload}"));
    table("not_pieces").iter().for_each(|payload| assert_eq!(parse(payload), None, "{payload}"));
    assert_eq!(Piece::parse(br#"[null,null,null,0,"a",null,null]"#), None);
}

#[test]
fn the_spelling_of_the_json_does_not_matter() {
    let plain = Piece::parse(br#"{"answer":"0000000000000000000a","n":0,"text":"","end":"ok"}"#);
    let rare =
        br#" { "end" : "\u006fk", "text" : "\ud83d", "n" : 0.0e3, "\u0061nswer" : "0000000000000000000\u0061" }"#;
    assert!(plain.is_some());
    assert_eq!(Piece::parse(rare), plain);
}

proptest! {
    #[test]
    fn the_same_answer_wins_in_any_order_and_the_same_attempt_unless_one_is_complete(
        (pieces, shuffled) in prop::collection::vec(any_piece(), 1..12).prop_flat_map(|it| (Just(it.clone()), Just(it).prop_shuffle())),
    ) {
        let [one, other] = [pieces, shuffled].map(|pieces| report(&state_after(pieces)));
        prop_assert_eq!(&one["answer"], &other["answer"]);
        if one["end"] != "ok" && other["end"] != "ok" {
            prop_assert_eq!(&one["attempt"], &other["attempt"]);
        }
    }

    #[test]
    fn only_a_higher_answer_changes_the_state_of_a_complete_one(pieces in prop::collection::vec(any_piece(), 1..12)) {
        let mut state = AnswerState::default();
        for piece in pieces {
            let before = report(&state);
            state.handle_piece(piece, Duration::ZERO);
            let after = report(&state);
            if before["end"] == "ok" && before["answer"] == after["answer"] {
                prop_assert_eq!(before, after);
            }
        }
    }

    #[test]
    fn the_pieces_of_a_state_stand_in_for_those_that_led_to_it(
        earlier in prop::collection::vec(any_piece(), 1..8),
        later in prop::collection::vec(any_piece(), 0..4),
    ) {
        let stored = state_after(earlier.clone()).to_pieces();
        let read = stored.iter().map(|piece| Piece::parse(piece.to_payload().get().as_bytes()).expect("a piece"));
        let restored = state_after(read.chain(later.clone()));
        let original = state_after(earlier.into_iter().chain(later));
        prop_assert_eq!(report(&restored), report(&original));
        prop_assert_eq!(restored.is_finished(), original.is_finished());
    }

    #[test]
    fn a_damaged_payload_is_a_piece_only_if_it_is_still_json(payload: prop::sample::Index, at: prop::sample::Index, byte: u8) {
        let mut bytes = payload.get(&table("pieces")).to_string().into_bytes();
        *at.get_mut(&mut bytes) = byte;
        prop_assert!(Piece::parse(&bytes).is_none() || serde_json::from_slice::<Value>(&bytes).is_ok());
    }
}
