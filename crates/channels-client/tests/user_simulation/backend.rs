//! The application's token function, with its cache and its backend.

use std::future::pending;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::sleep;

use super::step::Behaviour;
use super::world::World;

pub(super) async fn fetch_params(world: World, skip_cache: bool) -> Result<Value, &'static str> {
    let (behaviour, mut user) = {
        let mut state = world.lock();
        if !skip_cache
            && state.uses_cache
            && let Some(token) = state.cache
        {
            return Ok(json!({ "token": token }));
        }
        if state.backend == Behaviour::FailsOnce {
            state.backend = Behaviour::Works;
            return Err("the backend has failed once");
        }
        (state.backend, state.logged_in)
    };
    match behaviour {
        Behaviour::Works => {}
        Behaviour::AnswersLate(millis) => sleep(Duration::from_millis(millis)).await,
        Behaviour::AsksLate(millis) => {
            sleep(Duration::from_millis(millis)).await;
            user = world.lock().logged_in;
        }
        Behaviour::Detached(millis) => {
            let world = world.clone();
            let fetch = tokio::spawn(async move {
                sleep(Duration::from_millis(millis)).await;
                let mut state = world.lock();
                state.cache = user.or(state.cache);
            });
            fetch.await.unwrap();
        }
        Behaviour::FailsOnce | Behaviour::Fails => return Err("the backend is down"),
        Behaviour::Hangs => pending().await,
    }
    let token = user.ok_or("nobody is logged in")?;
    world.lock().cache = Some(token);
    Ok(json!({ "token": token }))
}
