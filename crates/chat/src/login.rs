//! The routes that log in, log out, and check whether a token is still valid. Browsers do not tell a page why a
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
use crate::session::{self, SessionError};

/// The maximum size of a request body, in bytes. The longest valid one contains a token.
const MAX_BODY_BYTES: usize = 2048;

#[derive(Deserialize)]
struct Login {
    name: String,
}

#[derive(Deserialize)]
struct Credentials {
    token: String,
}

#[derive(Serialize)]
struct LoggedIn<'a> {
    token: String,
    character: &'a Character,
}

/// Serves `POST /login`, `/session` and `/logout`. They accept only JSON, which protects them from pages of other
/// origins: browsers let such a page send JSON only if the server allows that (CORS).
pub(crate) fn router(endpoint: EndpointHandle) -> Router {
    Router::new()
        .route("/login", post(login))
        .route("/session", post(check_session))
        .route("/logout", post(logout))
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

/// `{"token"}` → 200 `{"character": {"id", "name"}}`, or with a reason, 401 for a bad token and 410 after a logout.
async fn check_session(
    State(endpoint): State<EndpointHandle>,
    body: Result<Json<Credentials>, JsonRejection>,
) -> Response {
    let token = match body {
        Ok(Json(Credentials { token })) => token,
        Err(rejection) => return refuse(rejection.status(), rejection.body_text()),
    };
    match session::check(&endpoint, &token).await {
        Ok(character) => Json(serde_json::json!({ "character": character })).into_response(),
        Err(SessionError::LoggedOut) => refuse(StatusCode::GONE, "the user has logged out".into()),
        Err(SessionError::Other(error)) if error.status().is_server_error() => {
            refuse(error.status(), error.to_string())
        }
        Err(SessionError::Other(error)) => refuse(StatusCode::UNAUTHORIZED, format!("the {error}")),
    }
}

/// `{"token"}` → 200 `{}`, or with a reason, 401 for an invalid token and 503 if the caller must try again.
async fn logout(State(endpoint): State<EndpointHandle>, body: Result<Json<Credentials>, JsonRejection>) -> Response {
    let token = match body {
        Ok(Json(Credentials { token })) => token,
        Err(rejection) => return refuse(rejection.status(), rejection.body_text()),
    };
    let character = match Character::identify(endpoint.tokens(), &token) {
        Ok(login) => login.data,
        Err(error) => return refuse(StatusCode::UNAUTHORIZED, format!("the {error}")),
    };
    match endpoint.revoke(&character.socket_id()).await {
        Ok(()) => Json(serde_json::json!({})).into_response(),
        Err(error) => {
            tracing::warn!(%error, "cannot log a user out");
            refuse(StatusCode::SERVICE_UNAVAILABLE, "the logout has not reached all nodes".into())
        }
    }
}

fn refuse(status: StatusCode, reason: String) -> Response {
    (status, Json(serde_json::json!({ "reason": reason }))).into_response()
}
