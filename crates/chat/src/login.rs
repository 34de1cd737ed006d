//! The routes that log in, renew a token, and log out.

use axum::extract::rejection::JsonRejection;
use axum::extract::{DefaultBodyLimit, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use axum::{Json, Router};
use serde::{Deserialize, Serialize};
use wingbeat::EndpointHandle;

use crate::character::Character;
use crate::session;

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
    /// The character's id, in the place where the client's `cachedToken` expects it.
    id: u64,
    character: &'a Character,
}

/// Serves `POST /login`, `/session` and `/logout`. They accept only JSON, which protects them from pages of other
/// origins: browsers let such a page send JSON only if the server allows that (CORS).
pub(crate) fn router(endpoint: EndpointHandle) -> Router {
    Router::new()
        .route("/login", post(login))
        .route("/session", post(renew))
        .route("/logout", post(logout))
        .layer(DefaultBodyLimit::max(MAX_BODY_BYTES))
        .with_state(endpoint)
}

/// `{"name"}` → 200 `{"token", "id", "character": {"id", "name"}}`, or 422 with a reason.
async fn login(State(endpoint): State<EndpointHandle>, body: Result<Json<Login>, JsonRejection>) -> Response {
    let name = match body {
        Ok(Json(Login { name })) => name,
        Err(rejection) => return refuse(rejection.status(), rejection.body_text()),
    };
    match Character::named(&name) {
        Ok(character) => issue_token(&endpoint, &character),
        Err(error) => refuse(StatusCode::UNPROCESSABLE_ENTITY, error.to_string()),
    }
}

/// `{"token"}` → 200 as for a login, with a new token for the same character. Otherwise a reason, with 410 after a
/// logout, 401 if the session has ended in another way, and 503 if the caller must try again.
async fn renew(State(endpoint): State<EndpointHandle>, body: Result<Json<Credentials>, JsonRejection>) -> Response {
    let token = match body {
        Ok(Json(Credentials { token })) => token,
        Err(rejection) => return refuse(rejection.status(), rejection.body_text()),
    };
    match session::check(&endpoint, &token).await {
        Ok(character) => issue_token(&endpoint, &character),
        Err(error) if error.is_revoked() => refuse(StatusCode::GONE, "the user has logged out".into()),
        Err(error) if error.status().is_server_error() => refuse(error.status(), error.to_string()),
        Err(error) => refuse(StatusCode::UNAUTHORIZED, format!("the {error}")),
    }
}

/// `{"token"}` → 200 `{}`, or with a reason, 401 for an invalid token and 503 if the caller must try again.
async fn logout(State(endpoint): State<EndpointHandle>, body: Result<Json<Credentials>, JsonRejection>) -> Response {
    let token = match body {
        Ok(Json(Credentials { token })) => token,
        Err(rejection) => return refuse(rejection.status(), rejection.body_text()),
    };
    let character = match session::identify(endpoint.tokens(), &token) {
        Ok(login) => login.data,
        Err(error) => return refuse(StatusCode::UNAUTHORIZED, format!("the {error}")),
    };
    match endpoint.revoke_session(&character.socket_id(), &character.session_id()).await {
        Ok(()) => Json(serde_json::json!({})).into_response(),
        Err(error) => {
            tracing::warn!(%error, "cannot log a user out");
            refuse(StatusCode::SERVICE_UNAVAILABLE, "the logout has not reached all nodes".into())
        }
    }
}

fn issue_token(endpoint: &EndpointHandle, character: &Character) -> Response {
    match character.sign(endpoint.tokens()) {
        Ok(token) => Json(LoggedIn { token, id: character.id, character }).into_response(),
        Err(error) => {
            tracing::error!(%error, "cannot sign a token");
            refuse(StatusCode::INTERNAL_SERVER_ERROR, "no token could be made".into())
        }
    }
}

fn refuse(status: StatusCode, reason: String) -> Response {
    (status, Json(serde_json::json!({ "reason": reason }))).into_response()
}
