//! Tests of sequences of keys.

use crossterm::event::KeyCode;

use super::*;

/// An app with two connections and three lines. The last line is selected.
fn app() -> App {
    let mut app = App::new("", Theme::new(false));
    let row = |connection, number| Row { connection, number, at: number.unwrap_or_default() as f64, ..Row::default() };
    app.rows.extend(vec![row(1, None), row(1, Some(1)), row(2, Some(2))]);
    app.update_connections([1, 2].map(|id| Connection { id, ..Connection::default() }).into());
    app.fit(Rect::new(0, 0, 80, 24));
    app
}

fn press(app: &mut App, keys: &str) -> Option<AppRequest> {
    let code = |key| match key {
        '\n' => KeyCode::Enter,
        '\t' => KeyCode::Tab,
        '<' => KeyCode::Esc,
        key => KeyCode::Char(key),
    };
    let requests = keys.chars().map(|key| app.handle_key(code(key).into()));
    requests.last().flatten()
}

#[test]
fn each_key_returns_its_request() {
    for (keys, focus, ask) in [
        ("q", Focus::Frames, Some(AppRequest::Leave)),
        ("x", Focus::Frames, Some(AppRequest::Clear)),
        ("h", Focus::Frames, Some(AppRequest::Read)),
        ("m", Focus::Frames, Some(AppRequest::Read)),
        ("i", Focus::Frames, Some(AppRequest::OpenConnection(2))),
        ("gi", Focus::Frames, Some(AppRequest::OpenConnection(1))),
        ("t", Focus::Frames, None),
        ("<", Focus::Frames, None),
        ("?q", Focus::Frames, Some(AppRequest::Leave)),
        ("?x", Focus::Frames, None),
        ("/q", Focus::Filter, Some(AppRequest::Read)),
        ("/q\n", Focus::Frames, None),
        ("/q\n<", Focus::Frames, Some(AppRequest::Read)),
        ("/q<", Focus::Frames, Some(AppRequest::Read)),
        ("c", Focus::Connections, None),
        ("cc", Focus::Frames, None),
        ("c\n", Focus::Frames, None),
        ("cj\n", Focus::Frames, Some(AppRequest::Read)),
        ("cj\n<", Focus::Frames, Some(AppRequest::Read)),
        ("ci", Focus::Connections, None),
        ("cji", Focus::Connections, Some(AppRequest::OpenConnection(1))),
        ("c/", Focus::Filter, None),
    ] {
        let mut app = app();
        assert_eq!((press(&mut app, keys), app.focus()), (ask, focus), "{keys:?}");
    }
}

#[test]
fn the_next_and_the_previous_line_can_be_opened() {
    let mut app = app();
    let opened = |ask: Option<AppRequest>| match ask {
        Some(AppRequest::Open(row)) => row.number,
        other => panic!("expected to open a line, got {other:?}"),
    };
    assert_eq!(opened(press(&mut app, "\n")), Some(2));
    assert!(!app.rows.is_following, "what is looked at does not run away");
    app.open(Some(DetailsSubject::Connection(Box::default())));
    assert_eq!(app.focus(), Focus::Connection);
    assert_eq!(opened(press(&mut app, "p")), Some(1));
    assert_eq!(opened(press(&mut app, "n")), Some(2));
    assert_eq!((press(&mut app, "<"), app.focus()), (None, Focus::Frames));
    app.open(None);
    assert!(app.remark.is_some() && app.opened.is_none());
    press(&mut app, "j");
    assert_eq!(app.remark, None);
}
