//! Finds the session of a client, with a hook of the application that gets the request's cookies. Browsers send cookies
//! even if a page of another site connects. So the hook runs only if the request has a CSRF token, unless the mount
//! turns that check off.

use std::any::Any;
use std::fmt;
use std::sync::Arc;

use http::HeaderMap;
use http::header::COOKIE;

use crate::header_parts::header_parts;

/// The value that [`ConnectInfo::session`](crate::ConnectInfo::session) returns. The application chooses its type.
pub(crate) type CookieSession = Box<dyn Any + Send + Sync>;

/// The cookies and CSRF token of a request, as passed to a [session function](crate::MountOptions::with_session).
#[derive(Clone, Copy)]
pub struct SessionRequest<'a> {
    /// The `Cookie` fields, without the cookies that are not UTF-8.
    fields: &'a [String],
    csrf_token: Option<&'a str>,
}

impl<'a> SessionRequest<'a> {
    /// Returns the `Cookie` header, without any cookies that aren't UTF-8.
    ///
    /// If the request has several such headers, as HTTP/2 allows, this returns the first one.
    pub fn cookies(&self) -> Option<&'a str> {
        self.fields.first().map(String::as_str)
    }

    /// Returns the value of the named cookie, exactly as it was sent.
    ///
    /// If several cookies have this name, this returns the first one. Cookies that aren't UTF-8 are skipped.
    pub fn cookie(&self, name: &str) -> Option<&'a str> {
        let mut pairs = self.fields.iter().flat_map(|field| field.split(';')).filter_map(|pair| pair.split_once('='));
        // Trims only ASCII spaces. `trim` would also remove Unicode spaces, so a cookie whose name begins with one
        // could pose as a cookie with the protected prefix `__Host-`.
        pairs.find(|(key, _)| key.trim_ascii() == name).map(|(_, value)| value.trim_ascii().trim_matches('"'))
    }

    /// Returns the `_csrf_token` parameter. Compare it with the session's token in constant time.
    ///
    /// Returns `None` only if [the CSRF check](crate::MountOptions::with_check_csrf) is disabled.
    pub fn csrf_token(&self) -> Option<&'a str> {
        self.csrf_token
    }
}

/// Shows no cookie.
impl fmt::Debug for SessionRequest<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SessionRequest").finish_non_exhaustive()
    }
}

type SessionFinder = dyn Fn(&SessionRequest<'_>) -> Option<CookieSession> + Send + Sync;

/// The application's function that finds the session of a request.
#[derive(Clone)]
pub(crate) struct SessionHook(Arc<SessionFinder>);

impl SessionHook {
    pub(crate) fn new<T: Send + Sync + 'static>(
        hook: impl Fn(&SessionRequest<'_>) -> Option<T> + Send + Sync + 'static,
    ) -> Self {
        Self(Arc::new(move |request| Some(Box::new(hook(request)?))))
    }

    /// Calls the hook, unless a CSRF token is required and missing.
    pub(crate) fn find(
        &self,
        headers: &HeaderMap,
        csrf_token: Option<&str>,
        check_csrf: bool,
    ) -> Option<CookieSession> {
        if check_csrf && csrf_token.is_none() {
            return None;
        }
        (self.0)(&SessionRequest { fields: &cookie_fields(headers), csrf_token })
    }
}

fn cookie_fields(headers: &HeaderMap) -> Vec<String> {
    headers.get_all(COOKIE).iter().map(|field| Vec::from_iter(header_parts(field, b';')).join(";")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers(cookies: &[&'static str]) -> HeaderMap {
        let field = |cookie: &&'static str| (COOKIE, http::HeaderValue::from_static(cookie));
        cookies.iter().map(field).collect()
    }

    #[test]
    fn cookies_by_name() {
        let headers = headers(&["a=1; _key=\"x=y\" ;b", "c=3; a=2"]);
        let request = SessionRequest { fields: &cookie_fields(&headers), csrf_token: None };
        for (name, value) in [("a", Some("1")), ("_key", Some("x=y")), ("c", Some("3")), ("b", None), ("A", None)] {
            assert_eq!(request.cookie(name), value, "{name}");
        }
        assert_eq!(request.cookies(), Some("a=1; _key=\"x=y\" ;b"));
    }

    #[test]
    fn a_foreign_cookie_hides_no_other() {
        for (field, expected) in [
            ("city=Zürich; id=1".as_bytes(), "city=Zürich; id=1"),
            (b"a=2; city=Z\xFCrich; id=1", "a=2; id=1"),
            ("\u{2000}id=2; id=1".as_bytes(), "\u{2000}id=2; id=1"),
        ] {
            let headers = HeaderMap::from_iter([(COOKIE, http::HeaderValue::from_bytes(field).unwrap())]);
            let request = SessionRequest { fields: &cookie_fields(&headers), csrf_token: None };
            assert_eq!((request.cookie("id"), request.cookies()), (Some("1"), Some(expected)));
        }
    }

    #[test]
    fn ch_c30_nobody_is_asked_without_a_token() {
        let hook = SessionHook::new(|request| (request.csrf_token() != Some("wrong")).then_some(7_u8));
        let headers = headers(&["a=1"]);
        let find = |token, check| hook.find(&headers, token, check).map(|session| *session.downcast::<u8>().unwrap());
        for (token, check_csrf, expected) in [
            (Some("right"), true, Some(7)),
            (Some("wrong"), true, None),
            (None, true, None),
            (None, false, Some(7)),
            (Some("wrong"), false, None),
        ] {
            assert_eq!(find(token, check_csrf), expected, "{token:?} {check_csrf}");
        }
    }
}
