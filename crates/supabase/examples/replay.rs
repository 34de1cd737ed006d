//! Private channels in which a client receives the recent broadcasts when it joins.
//!
//! ```sh
//! SUPABASE_JWT_SECRET="the secret of your project" cargo run -p wingbeat-supabase --example replay
//! ```
//!
//! Then, logged in with `supabase-js`:
//!
//! ```js
//! const since = Date.now() - 60_000;
//! const room = supabase.channel("chat:1", { config: { private: true, broadcast: { replay: { since, limit: 10 } } } });
//! room.on("broadcast", { event: "said" }, ({ payload, meta }) => console.log(payload, meta?.replayed)).subscribe();
//! ```

use wingbeat_channels::{Config, Endpoint, History, not_found};
use wingbeat_supabase::{Grants, Keys, Supabase, policy_fn};
use wingbeat_transport::Drain;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let keys = Keys::new().with_secret(std::env::var("SUPABASE_JWT_SECRET")?)?;
    let policy = policy_fn(|claims, _| if claims.role() == "authenticated" { Grants::ALL } else { Grants::NONE });
    let supabase = Supabase::new(keys).with_policy(policy).with_replay("chat:*", History::new());
    let running = supabase.mount(Endpoint::new(Config::from_env()?)).start(not_found())?;
    println!("listening on {}", running.local_addr());
    running.drain_at_signal(Drain::default())?.await;
    Ok(())
}
