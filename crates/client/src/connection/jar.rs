//! A cookie store in memory. The crate `cookie_store` finds the cookies for a URL. This module also records the order
//! in which cookies were created, which decides their order in the header, and which cookie is dropped at the limit.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::fmt;

use cookie_store::{Cookie, CookieStore, StoreAction};
use http::header::SET_COOKIE;
use http::{HeaderMap, HeaderValue, Uri};
use parking_lot::Mutex;

use super::cookies::Cookies;

/// The minimum number of cookies that a browser should store (RFC 6265 §6.1).
const MAX_COOKIES: usize = 3000;

/// An in-memory cookie store, based on the `cookie_store` crate.
///
/// It respects the `Domain`, `Path`, `Secure`, `Expires` and `Max-Age` attributes. Several connections can share one
/// jar. The jar holds up to 3,000 cookies, and after that it drops the oldest.
#[derive(Default)]
pub struct CookieJar(Mutex<Jar>);

#[derive(Default)]
struct Jar {
    store: CookieStore,
    /// The position of each cookie in the order of creation. A new value does not make a cookie newer.
    created: HashMap<CookieKey, u64>,
    count: u64,
}

/// Domain, path and name of a cookie.
type CookieKey = [String; 3];

fn key(cookie: &Cookie<'_>) -> CookieKey {
    [String::from(&cookie.domain), String::from(&cookie.path), cookie.name().to_owned()]
}

impl Jar {
    fn handle_stored(&mut self, key: CookieKey, action: &StoreAction) {
        match action {
            StoreAction::Inserted => {
                self.count += 1;
                self.created.insert(key, self.count);
            }
            StoreAction::ExpiredExisting => self.forget(&key),
            StoreAction::UpdatedExisting => {}
        }
        if self.created.len() > MAX_COOKIES
            && let Some((oldest, _)) = self.created.iter().min_by_key(|(_, created)| **created)
        {
            let oldest = oldest.clone();
            self.forget(&oldest);
        }
    }

    fn forget(&mut self, key: &CookieKey) {
        let [domain, path, name] = key;
        self.store.remove(domain, path, name);
        self.created.remove(key);
    }
}

impl Cookies for CookieJar {
    /// Longer paths come first, then older cookies (RFC 6265 §5.4).
    fn cookies(&self, url: &Uri) -> Option<HeaderValue> {
        let url = url.to_string().parse().ok()?;
        let jar = self.0.lock();
        let mut cookies = jar.store.matches(&url);
        cookies.sort_by_cached_key(|cookie| {
            let key = key(cookie);
            (Reverse(key[1].len()), jar.created.get(&key).copied())
        });
        let cookies: Vec<_> = cookies.iter().map(|cookie| format!("{}={}", cookie.name(), cookie.value())).collect();
        if cookies.is_empty() { None } else { HeaderValue::try_from(cookies.join("; ")).ok() }
    }

    fn handle_response(&self, url: &Uri, headers: &HeaderMap) {
        let Ok(url) = url.to_string().parse() else { return };
        let mut jar = self.0.lock();
        for line in headers.get_all(SET_COOKIE).into_iter().filter_map(|line| line.to_str().ok()) {
            if let Ok(cookie) = Cookie::parse(line.to_owned(), &url) {
                let key = key(&cookie);
                if let Ok(action) = jar.store.insert(cookie, &url) {
                    jar.handle_stored(key, &action);
                }
            }
        }
    }
}

/// Does not print the cookies, which are secrets.
impl fmt::Debug for CookieJar {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CookieJar").finish_non_exhaustive()
    }
}
