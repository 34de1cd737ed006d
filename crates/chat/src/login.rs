//! The login: returns a token for a name, and checks whether a token is still valid. Browsers do not tell a page why a
//! WebSocket handshake failed, so the page has to check its token with an HTTP request.

use axum::extract::rejection::JsonRejection;
use axum::extract::{DefaultBodyLimit, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use axum::{Json, Router};
use serde::{Deserialize, Serialize};
use wingbeat::EndpointHandle;

use crate::character::Character;

/// The maximum size of a request body, in bytes. The longest valid one contains a token.
const MAX_BODY_BYTES: usize = 2048;

#[derive(Deserialize)]
struct Login {
    name: String,
}

#[derive(Deserialize)]
struct SessionCheck {
    token: String,
}

#[derive(Serialize)]
struct LoggedIn<'a> {
    token: String,
    character: &'a Character,
}

/// Serves `POST /login` and `POST /session`. Both accept only JSON, which protects them from pages of other origins:
/// browsers let such a page send JSON only if the server allows that (CORS).
pub(crate) fn router(endpoint: EndpointHandle) -> Router {
    Router::new()
        .route("/login", post(login))
        .route("/session", post(session))
        .layer(DefaultBodyLimit::max(MAX_BODY_BYTES))
        .with_state(endpoint)
}

/// `{"name"}` → 200 `{"token", "character": {"id", "name"}}`, or 422 with a reason.
async fn login(State(endpoint): State<EndpointHandle>, body: Result<Json<Login>, JsonRejection>) -> Response {
    let name = match body {
        Ok(Json(Login { name })) => name,
        Err(rejection) => return refuse(rejection.status(), rejection.body_text()),
    };
    let character = match Character::named(&name) {
        Ok(character) => character,
        Err(error) => return refuse(StatusCode::UNPROCESSABLE_ENTITY, error.to_string()),
    };
    match character.sign(endpoint.tokens()) {
        Ok(token) => Json(LoggedIn { token, character: &character }).into_response(),
        Err(error) => {
            tracing::error!(%error, "cannot sign a token");
            refuse(StatusCode::INTERNAL_SERVER_ERROR, "no token could be made".into())
        }
    }
}

/// `{"token"}` → 200 `{"character": {"id", "name"}}`, or 401 with a reason.
async fn session(State(endpoint): State<EndpointHandle>, body: Result<Json<SessionCheck>, JsonRejection>) -> Response {
    let token = match body {
        Ok(Json(SessionCheck { token })) => token,
        Err(rejection) => return refuse(rejection.status(), rejection.body_text()),
    };
    match Character::verify(endpoint.tokens(), &token) {
        Ok(character) => Json(serde_json::json!({ "character": character })).into_response(),
        Err(error) => refuse(StatusCode::UNAUTHORIZED, format!("the {error}")),
    }
}

fn refuse(status: StatusCode, reason: String) -> Response {
    (status, Json(serde_json::json!({ "reason": reason }))).into_response()
}
