//! The login route, which returns a token for the socket, and the logout route, which revokes it.

use axum::extract::State;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use axum::{Json, Router};
use wingbeat::prelude::*;

use crate::user_socket::{self, User};

const MAX_NAME_CHARS: usize = 24;

pub fn router(endpoint: EndpointHandle) -> Router {
    Router::new()
        .route("/login", post(login))
        .route("/logout", post(logout))
        .with_state(endpoint)
}

/// Accepts `{"name"}` and returns `{"token"}`. This example accepts any name; check a password here in your app.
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

/// Ends the session of the token in the body, in every tab. The user's other sessions stay connected.
async fn logout(State(endpoint): State<EndpointHandle>, token: String) -> StatusCode {
    let Ok(token) = user_socket::verify(endpoint.tokens(), Some(&token)) else {
        return StatusCode::NO_CONTENT; // the server already rejects this token
    };
    let Some(session) = token.validity.session() else {
        return StatusCode::BAD_REQUEST;
    };
    let id = token.data.socket_id();
    match endpoint.revoke_session(&id, session).await {
        Ok(()) => StatusCode::NO_CONTENT,
        Err(_) => StatusCode::SERVICE_UNAVAILABLE,
    }
}
