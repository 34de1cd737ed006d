//! A page that joins a topic, sends what the user types, and lists what everybody sends.

mod events;

use std::iter;

use wasm_bindgen::prelude::*;
use web_sys::{Document, Element, Event, HtmlInputElement};
use wingbeat_channels_client::Channel;
use wingbeat_channels_client::serde_json::json;

use crate::events::{ChatEvent, Shout};

/// Runs the page until the server closes the channel.
#[wasm_bindgen]
pub async fn run(url: &str) -> Result<(), JsValue> {
    let document = web_sys::window().and_then(|window| window.document()).ok_or("there is no document")?;
    let socket = wingbeat_channels_client::connect(url).map_err(JsError::from)?;
    let channel = socket.channel("room:lobby", json!({}));
    show_status(&channel, find(&document, "status")?);
    let unconfirmed = find(&document, "unconfirmed")?;
    send_input(channel.clone(), document.clone(), unconfirmed.clone())?;

    let list = find(&document, "shouts")?;
    let mut events = channel.events::<ChatEvent>();
    channel.join();
    while let Some(event) = events.recv().await {
        let text = match event {
            Ok(ChatEvent::Shout(Shout { text })) => text,
            Err(error) => explain(error, "A message is missing here.").to_owned(),
        };
        // The broadcast of a message confirms it.
        let mut lines = iter::successors(unconfirmed.first_element_child(), Element::next_element_sibling);
        if let Some(line) = lines.find(|line| line.text_content().as_ref() == Some(&text)) {
            line.remove();
        }
        add_line(&document, &list, &text)?;
    }
    Ok(())
}

/// In a browser, callbacks may hold elements of the page.
fn show_status(channel: &Channel, status: Element) {
    let joined = status.clone();
    channel.on_join(move |result| match result {
        Ok(_) => joined.set_text_content(Some("Connected")),
        Err(error) => joined.set_text_content(Some(explain(error, "The chat is not available. Trying again"))),
    });
    channel.on_error(move |error| status.set_text_content(Some(explain(error, "Reconnecting"))));
}

/// Writes `error` to the console for developers, and returns `words` for the user.
fn explain(error: impl ToString, words: &'static str) -> &'static str {
    web_sys::console::warn_1(&error.to_string().into());
    words
}

/// A push can be lost with its connection, so its text stays in the list `unconfirmed` until it comes back.
fn send_input(channel: Channel, document: Document, unconfirmed: Element) -> Result<(), JsValue> {
    let input: HtmlInputElement = find(&document, "text")?.dyn_into()?;
    let form = find(&document, "form")?;
    let submit = Closure::<dyn FnMut(Event)>::new(move |event: Event| {
        event.prevent_default();
        add_line(&document, &unconfirmed, &input.value()).unwrap_throw();
        channel.push_event(ChatEvent::Shout(Shout { text: input.value() }));
        input.set_value("");
    });
    form.add_event_listener_with_callback("submit", submit.into_js_value().unchecked_ref())
}

fn add_line(document: &Document, list: &Element, text: &str) -> Result<(), JsValue> {
    list.append_child(&document.create_element("li")?.into())?.set_text_content(Some(text));
    Ok(())
}

fn find(document: &Document, id: &str) -> Result<Element, JsValue> {
    document.get_element_by_id(id).ok_or_else(|| format!("the page has no element #{id}").into())
}
