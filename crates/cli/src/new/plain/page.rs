//! The web page, and the login that returns a token. The endpoint itself serves the client library, `/wingbeat.js`.

use axum::extract::State;
use axum::http::{StatusCode, header::CONTENT_TYPE};
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodRouter, get, post};
use axum::{Json, Router};
use serde_json::json;
use wingbeat::prelude::*;

use crate::user_socket::{self, User};

const HTML: &str = "text/html; charset=utf-8";
const CSS: &str = "text/css; charset=utf-8";
const JS: &str = "text/javascript; charset=utf-8";

const MAX_NAME_CHARS: usize = 24;

pub fn router(endpoint: EndpointHandle) -> Router {
    Router::new()
        .route("/", file(HTML, include_str!("page/index.html")))
        .route("/app.css", file(CSS, include_str!("page/app.css")))
        .route("/app.js", file(JS, include_str!("page/app.js")))
        .route("/login", post(login))
        .with_state(endpoint)
}

fn file(media_type: &'static str, content: &'static str) -> MethodRouter<EndpointHandle> {
    get(async move || ([(CONTENT_TYPE, media_type)], content))
}

/// Accepts `{"name"}` and returns `{"token"}`. Your application checks a password here: this example accepts any name.
async fn login(State(endpoint): State<EndpointHandle>, Json(user): Json<User>) -> Response {
    if user.name.trim().is_empty() || user.name.chars().count() > MAX_NAME_CHARS {
        let reason = format!("Please enter a name of 1 to {MAX_NAME_CHARS} characters.");
        let refusal = json!({ "reason": reason });
        return (StatusCode::UNPROCESSABLE_ENTITY, Json(refusal)).into_response();
    }
    match user_socket::sign(endpoint.tokens(), &user) {
        Ok(token) => Json(json!({ "token": token })).into_response(),
        Err(error) => {
            let refusal = json!({ "reason": error.to_string() });
            (StatusCode::INTERNAL_SERVER_ERROR, Json(refusal)).into_response()
        }
    }
}
