//! A parameter of a connect or a join: a fixed value, or a function that is called each time for a new value. `Debug`
//! must not show the value, because it may be a token, and the `Debug` output of a socket's options includes this type.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use crate::callback::call_async;
use crate::error::BoxError;
use crate::system::{BoxFuture, MaybeSend, MaybeSync, Sendable, timeout};

type ParamFuture<T> = BoxFuture<'static, Result<T, BoxError>>;

#[derive(Debug, thiserror::Error)]
#[error("the function did not return within {0:?}")]
pub(crate) struct FunctionTimeout(Duration);

#[derive(Clone)]
pub(crate) enum ParamSource<T> {
    Value(T),
    /// The argument says whether the function must skip its cache of tokens.
    Function(Arc<dyn Fn(bool) -> ParamFuture<T> + Send + Sync>),
}

impl<T: Clone> ParamSource<T> {
    pub(crate) fn function<F, E>(function: impl Fn(bool) -> F + MaybeSend + MaybeSync + 'static) -> Self
    where
        F: Future<Output = Result<T, E>> + MaybeSend + 'static,
        E: Into<BoxError>,
    {
        let function = Sendable::new(function);
        Self::Function(Arc::new(move |skip_cache| {
            let future = function(skip_cache);
            Box::pin(async move { future.await.map_err(Into::into) })
        }))
    }

    pub(crate) const fn is_function(&self) -> bool {
        matches!(self, Self::Function(_))
    }

    pub(crate) async fn resolve(&self, skip_cache: bool) -> Result<T, BoxError> {
        match self {
            Self::Value(value) => Ok(value.clone()),
            Self::Function(function) => call_async(|| function(skip_cache)).await,
        }
    }

    /// The same as [`resolve`](Self::resolve), but fails after `limit`.
    pub(crate) async fn resolve_within(&self, limit: Duration, skip_cache: bool) -> Result<T, BoxError> {
        timeout(limit, self.resolve(skip_cache)).await.map_err(|_| FunctionTimeout(limit))?
    }
}

/// Does not print the value, which may be a secret.
impl<T> fmt::Debug for ParamSource<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Value(_) => "a value",
            Self::Function(_) => "a function",
        })
    }
}
